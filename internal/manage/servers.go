package manage

import (
	"context"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RenameServer renames a server at its provider. It fails if that would rename a node or give a cluster two nodes with the same name.
func (m *Manager) RenameServer(ctx context.Context, actor, ref, name string) (fleet.Server, error) {
	if err := fleet.CheckName("server", name); err != nil {
		return fleet.Server{}, err
	}
	s, driver, err := m.serverAndDriver(ctx, ref)
	if err != nil {
		return s, err
	}

	if err := m.checkRename(ctx, s, name); err != nil {
		return s, err
	}
	renamed := s
	renamed.Name = name                                                                           // patches may use the name
	if addr, err := netip.ParseAddrPort(s.ProviderID); err == nil && s.Provider == fleet.Manual { // no provider enforces unique names
		if err := m.checkNameAndAddressFree(ctx, renamed, addr); err != nil {
			return s, err
		}
	}

	if err := m.CheckServerChange(ctx, s, renamed, "renaming server "+s.Name); err != nil {
		return s, err
	}
	if err := driver.Rename(ctx, s.ProviderID, name); err != nil {
		return s, err
	}

	old := s.Name
	if err := m.Store.SetProviderStatus(ctx, s.ID, name, s.Status, s.Power, s.Locked, m.Now()); err != nil {
		return s, err
	}
	s.Name = name
	return s, m.Store.Audit(ctx, actor, "server.rename", "server", s.ID, "renamed "+old+" to "+name)
}

func (m *Manager) checkRename(ctx context.Context, s fleet.Server, name string) error {
	if s.Provider == fleet.HetznerCloud { // names are unique in a Cloud project
		if err := rights.CheckRename(ctx, s.Name, name); err != nil {
			return err
		}
	}
	if !s.Assignment.Assigned() {
		return nil
	}
	if s.Hostname() == s.Name && s.State != fleet.Known && s.State != fleet.Broken {
		return fleet.Errorf(fleet.Refused, "server %s is a running node with that name", s.Name).
			WithHint("to rename a node, reinstall it")
	}
	renamed := s
	renamed.Name = name
	others, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: s.Assignment.ClusterID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, other := range others {
		if other.ID != s.ID && other.Hostname() == renamed.Hostname() {
			return fleet.Errorf(fleet.Conflict, "server %s: the node name %q is used by server %s (%s) in the same cluster", s.Name, renamed.Hostname(), other.Name, other.ID).
				WithHint("choose another name")
		}
	}
	return nil
}

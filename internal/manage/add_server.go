package manage

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/store"
)

// AddServer records a server by its address without contacting it (see operation.Probe). It returns fleet.Conflict, naming the
// other server, if the name or address is taken.
func (m *Manager) AddServer(ctx context.Context, actor string, n client.NewServer) (fleet.Server, error) {
	if err := fleet.CheckName("server", n.Name); err != nil {
		return fleet.Server{}, err
	}
	s, addr, err := BuildServer(n)
	if err != nil {
		return s, err
	}
	if err := m.checkNameAndAddressFree(ctx, s, addr); err != nil {
		return s, err
	}
	account, err := m.ensureManualAccount(ctx, actor, n.Account)
	if err != nil {
		return s, err
	}
	s.AccountID, s.CreatedAt = account.ID, m.Now()
	if s, err = m.Store.AddServer(ctx, s); err != nil {
		return s, err
	}
	return s, m.Store.Audit(ctx, actor, "server.add", "server", s.ID, "added "+s.Name+" at "+s.ProviderID)
}

// BuildServer builds a server from the request and validates its address, architecture and host keys.
func BuildServer(n client.NewServer) (s fleet.Server, addr netip.AddrPort, err error) {
	if addr, err = fleet.ParseSSHAddress(n.Address); err != nil {
		return s, addr, err
	}
	s = fleet.Server{Provider: fleet.Manual, Power: fleet.PowerUnknown, State: fleet.Known}
	field.Copy(&s, n)
	s.Architecture = cmp.Or(s.Architecture, fleet.AMD64)
	if s.Architecture != fleet.AMD64 && s.Architecture != fleet.ARM64 {
		return s, addr, fleet.Errorf(fleet.Invalid, "server %s: unknown architecture %q", n.Name, n.Architecture).WithHint("use %s or %s", fleet.AMD64, fleet.ARM64)
	}
	s.SetAddress(addr)
	s.HostKey, err = fleet.ParseHostKeys(n.HostKey)
	return s, addr, err
}

// checkNameAndAddressFree rejects a name or address that another server has. Loopback addresses forward ports to virtual
// machines, so only there do two ports count as two machines.
func (m *Manager) checkNameAndAddressFree(ctx context.Context, s fleet.Server, addr netip.AddrPort) error {
	all, err := m.Store.Servers(rights.Unscoped(ctx), store.ServerFilter{WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, other := range all {
		switch {
		case other.ID == s.ID:
		case !rights.ScopeOf(ctx).Contains(other.Assignment.ClusterID):
			if HasSSHAddress(other, addr) {
				return fleet.Errorf(fleet.Conflict, "a server outside your clusters already has the address %s", addr.Addr()).WithHint("check the address")
			}
		case other.Name == s.Name:
			return fleet.Errorf(fleet.Conflict, "server %s already exists, at %s", other.Name, cmp.Or(other.Address(), "no address")).WithHint("choose another name")
		case HasSSHAddress(other, addr):
			return fleet.Errorf(fleet.Conflict, "server %s already has the address %s", other.Name, addr.Addr()).
				WithHint("inspect it: %s", fleet.Command("server show", other.Ref()))
		}
	}
	return nil
}

// HasSSHAddress reports whether addr belongs to s. The port counts only for a manually added server on a loopback address.
func HasSSHAddress(s fleet.Server, addr netip.AddrPort) bool {
	if s.Provider == fleet.Manual && addr.Addr().IsLoopback() {
		return s.ProviderID == addr.String()
	}
	if net, err := netip.ParsePrefix(s.IPv6Net); err == nil && net.Contains(addr.Addr()) {
		return true
	}
	text := addr.Addr().String()
	return s.IPv4 == text || s.IPv6 == text
}

// ensureManualAccount returns the account for manually added servers, creating it if needed.
func (m *Manager) ensureManualAccount(ctx context.Context, actor, ref string) (fleet.Account, error) {
	name := cmp.Or(strings.TrimSpace(ref), fleet.ManualAccount)
	a, err := m.Store.Account(ctx, name)
	switch {
	case err == nil && a.Provider != fleet.Manual:
		return a, fleet.Errorf(fleet.Invalid, "account %s uses provider %s, which discovers servers automatically", a.Name, a.Provider).
			WithHint("specify an account with provider %s, or a new one", fleet.Manual)
	case err == nil:
		return a, nil
	case fleet.KindOf(err) != fleet.NotFound:
		return a, err
	}

	a = fleet.Account{Name: name, Provider: fleet.Manual}
	if err := a.Validate(); err != nil {
		return a, err
	}
	a, err = m.Store.CreateAccount(ctx, a)
	if fleet.KindOf(err) == fleet.Conflict { // created concurrently
		return m.Store.Account(ctx, name)
	}

	if err != nil {
		return a, err
	}
	return a, m.Store.Audit(ctx, actor, "account.add", "account", a.ID, "added "+a.Name+" ("+string(a.Provider)+")")
}

// ChangeServerAddress sets a new address for a manually added server. It fails while an operation is running on the server, or
// if the address would break its machine config. Only change.Address and change.HostKey are used.
func (m *Manager) ChangeServerAddress(ctx context.Context, actor, ref string, change client.ServerChange) (fleet.Server, error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	if s.Provider != fleet.Manual {
		return s, fleet.Errorf(fleet.Invalid, "server %s gets its address from %s", s.Name, s.Provider).
			WithHint("refresh it: %s", fleet.Command("server sync", ""))
	}

	updated := s
	if change.Address != nil {
		addr, err := fleet.ParseSSHAddress(*change.Address)
		if err != nil {
			return s, err
		}
		updated.SetAddress(addr)
		if err := m.checkNameAndAddressFree(ctx, updated, addr); err != nil {
			return s, err
		}
	}

	if change.HostKey != nil {
		if updated.HostKey, err = fleet.ParseHostKeys(*change.HostKey); err != nil {
			return s, err
		}
	}

	if err := m.CheckServerChange(ctx, s, updated, "moving server "+s.Name); err != nil {
		return s, err
	}
	if err := m.Store.SetManualAddress(ctx, updated); err != nil {
		return s, err
	}
	return updated, m.Store.Audit(ctx, actor, "server.move", "server", s.ID, "moved "+s.Name+" from "+s.ProviderID+" to "+updated.ProviderID)
}

// RemoveServer deletes the record of a server that was added manually or is no longer listed by its account. The machine is not
// touched. It fails while the server belongs to a cluster or has an unfinished operation.
func (m *Manager) RemoveServer(ctx context.Context, actor, ref string) error {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return err
	}
	order, err := cloudproject.OrderOfServer(ctx, m.Store, s)
	if err != nil {
		return err
	}
	if order.ID != "" && s.Assignment.Assigned() {
		return fleet.Errorf(fleet.Conflict, "server %s belongs to a cluster, and removing its record would not stop its billing", s.Name).
			WithHint("to delete it: %s. To remove the whole cluster: %s", fleet.Command("server destroy", s.Ref()), fleet.Command("down", "CLUSTER"))
	}
	if s.IsNode() {
		return fleet.Errorf(fleet.Conflict, "server %s is a running node of a cluster", s.Name).
			WithHint("wipe and detach it first: %s", fleet.Command("server leave", s.Ref()))
	}
	if s.Assignment.Assigned() {
		return fleet.Errorf(fleet.Conflict, "server %s belongs to a cluster", s.Name).
			WithHint("detach it from its cluster first: %s", fleet.UnassignCommand(s.Ref()))
	}
	if err := m.Store.RemoveServer(ctx, s.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "server.remove", "server", s.ID, "removed "+s.Name+" ("+s.ProviderID+")")
}

// ServerHasAddress reports whether ip is a public address of s.
func ServerHasAddress(s fleet.Server, ip netip.Addr) bool {
	return HasSSHAddress(s, netip.AddrPortFrom(ip, 22))
}

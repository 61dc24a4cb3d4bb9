package manage

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// AddServer notes a server of any make. Nothing is asked of the machine: see operation.Probe. fleet.Conflict, naming
// who has it, if the name or the address is some server's already.
func (m *Manager) AddServer(ctx context.Context, actor string, n client.NewServer) (fleet.Server, error) {
	s, at, err := newServer(n)
	if err != nil {
		return s, err
	}
	if err := m.mayAdd(ctx, s, at); err != nil {
		return s, err
	}
	account, err := m.manualAccount(ctx, actor, n.Account)
	if err != nil {
		return s, err
	}
	s.AccountID, s.CreatedAt = account.ID, m.Now()
	if s, err = m.Store.AddServer(ctx, s); err != nil {
		return s, err
	}
	return s, m.Store.Audit(ctx, actor, "server.add", "server", s.ID, "added "+s.Name+" at "+s.ProviderID)
}

// newServer checks what can be checked without the records.
func newServer(n client.NewServer) (s fleet.Server, at netip.AddrPort, err error) {
	if err := fleet.CheckName("server", n.Name); err != nil {
		return s, at, err
	}
	if at, err = fleet.ParseSSHAddress(n.Address); err != nil {
		return s, at, err
	}
	s = fleet.Server{Provider: fleet.Manual, Power: fleet.PowerUnknown, State: fleet.Known}
	field.Copy(&s, n)
	s.Architecture = cmp.Or(s.Architecture, fleet.AMD64)
	if s.Architecture != fleet.AMD64 && s.Architecture != fleet.ARM64 {
		return s, at, fleet.Errorf(fleet.Invalid, "server %s: unknown architecture %q", n.Name, n.Architecture).WithHint("use %s or %s", fleet.AMD64, fleet.ARM64)
	}
	s.SetAddress(at)
	s.HostKey, err = fleet.ParseHostKeys(n.HostKey)
	return s, at, err
}

// mayAdd refuses a name or an address that some server has. Behind a loopback address there are forwarded ports, of
// virtual machines: only there are two ports two machines.
func (m *Manager) mayAdd(ctx context.Context, s fleet.Server, at netip.AddrPort) error {
	all, err := m.Store.Servers(ctx, store.ServerFilter{WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, other := range all {
		switch {
		case other.ID == s.ID:
		case other.Name == s.Name:
			return fleet.Errorf(fleet.Conflict, "there is a server %s already, at %s", other.Name, cmp.Or(other.Address(), "no address")).WithHint("choose another name")
		case has(other, at):
			return fleet.Errorf(fleet.Conflict, "server %s has the address %s already", other.Name, at.Addr()).
				WithHint("look at it: %s", fleet.Command("server show", other.Name))
		}
	}
	return nil
}

// has says whether a server is what answers at an address.
func has(s fleet.Server, at netip.AddrPort) bool {
	if s.Provider == fleet.Manual && at.Addr().IsLoopback() {
		return s.ProviderID == at.String()
	}
	if net, err := netip.ParsePrefix(s.IPv6Net); err == nil && net.Contains(at.Addr()) {
		return true
	}
	text := at.Addr().String()
	return s.IPv4 == text || s.IPv6 == text
}

// manualAccount gives the account that holds servers added by hand.
func (m *Manager) manualAccount(ctx context.Context, actor, ref string) (fleet.Account, error) {
	name := cmp.Or(strings.TrimSpace(ref), fleet.ManualAccount)
	a, err := m.Store.Account(ctx, name)
	switch {
	case err == nil && a.Provider != fleet.Manual:
		return a, fleet.Errorf(fleet.Invalid, "account %s is at %s, which lists its servers", a.Name, a.Provider).
			WithHint("name an account of provider %s, or a new one", fleet.Manual)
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
	if fleet.KindOf(err) == fleet.Conflict { // somebody was faster
		return m.Store.Account(ctx, name)
	}

	if err != nil {
		return a, err
	}
	return a, m.Store.Audit(ctx, actor, "account.add", "account", a.ID, "added "+a.Name+" ("+string(a.Provider)+")")
}

// ChangeServerAddress tells where a server that was added by hand is now. It is refused while an operation works on it,
// and where the new address breaks its machine config. It reads only Address and HostKey of change.
func (m *Manager) ChangeServerAddress(ctx context.Context, actor, ref string, change client.ServerChange) (fleet.Server, error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	if s.Provider != fleet.Manual {
		return s, fleet.Errorf(fleet.Invalid, "server %s is at %s, which knows its address", s.Name, s.Provider).
			WithHint("read it again: %s", fleet.Command("server sync", ""))
	}

	is := s
	if change.Address != nil {
		at, err := fleet.ParseSSHAddress(*change.Address)
		if err != nil {
			return s, err
		}
		is.SetAddress(at)
		if err := m.mayAdd(ctx, is, at); err != nil {
			return s, err
		}
	}

	if change.HostKey != nil {
		if is.HostKey, err = fleet.ParseHostKeys(*change.HostKey); err != nil {
			return s, err
		}
	}

	if err := m.CheckServer(ctx, s, is, "moving server "+s.Name); err != nil {
		return s, err
	}
	if err := m.Store.SetAddress(ctx, is); err != nil {
		return s, err
	}
	return is, m.Store.Audit(ctx, actor, "server.move", "server", s.ID, "moved "+s.Name+" from "+s.ProviderID+" to "+is.ProviderID)
}

// RemoveServer forgets a server that was added by hand, or that its account does not list any more. Nothing happens to
// the machine. It is refused while the server belongs to a cluster or has an operation that is not finished.
func (m *Manager) RemoveServer(ctx context.Context, actor, ref string) error {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return err
	}
	if s.IsNode() {
		return fleet.Errorf(fleet.Conflict, "server %s belongs to a cluster, and runs as its node", s.Name).
			WithHint("have it leave the cluster first, which deletes what is on it: %s", fleet.Command("server leave", s.Name))
	}
	if s.Assignment.Assigned() {
		return fleet.Errorf(fleet.Conflict, "server %s belongs to a cluster", s.Name).
			WithHint("take it out of its cluster first: %s", fleet.UnassignCommand(s.Name))
	}
	if err := m.Store.RemoveServer(ctx, s.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "server.remove", "server", s.ID, "removed "+s.Name+" ("+s.ProviderID+")")
}

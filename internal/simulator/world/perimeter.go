package world

import (
	"context"
	"net/netip"
	"slices"
)

// Protocol is a transport protocol, named as in the providers' rules.
type Protocol string

const (
	TCP Protocol = "tcp"
	UDP Protocol = "udp"
)

// Flow is a connection as its packets show it on the wire.
type Flow struct {
	Protocol    Protocol
	From, To    netip.AddrPort
	Established bool // the handshake is over
	OneWay      bool // datagrams that get no answer, as in VXLAN
}

// Perimeter is the provider's firewall in front of a machine. It holds whatever system the machine runs.
type Perimeter interface {
	// Passes reports whether a flow and its answers pass. inbound means that the machine is the flow's target.
	Passes(f Flow, inbound bool) bool
}

// SetPerimeter installs the provider's firewall; nil removes it. The caller then calls Network.RulesChanged.
func (m *Machine) SetPerimeter(p Perimeter) { m.perimeter.Store(&p) }

// Passes reports whether the machine's perimeter lets a flow pass. A nil machine is a host outside the world, which has none.
func (m *Machine) Passes(f Flow, inbound bool) bool {
	if m == nil {
		return true
	}
	p := m.perimeter.Load()
	return p == nil || *p == nil || (*p).Passes(f, inbound)
}

// CanDialOut reports whether the machine's perimeter lets it connect to addr, and lets the answers return.
func (m *Machine) CanDialOut(protocol Protocol, addr string) bool {
	all := m.Addresses()
	if len(all) == 0 {
		return true
	}
	from := all[0]
	if resolve(addr, from).Addr().Is6() {
		from = all[len(all)-1]
	}
	return m.Passes(Flow{Protocol: protocol, From: netip.AddrPortFrom(from, m.World.Net.nextSourcePort()), To: resolve(addr, from)}, false)
}

// AwaitDialOut returns nil at once if the machine may connect to addr, which is outside the world. Otherwise it times out with ctx.
func (m *Machine) AwaitDialOut(ctx context.Context, addr string) error {
	if m.CanDialOut(TCP, addr) {
		return nil
	}
	return m.World.Net.Drop(ctx, addr)
}

// Filter reports whether a machine's system accepts a new connection. Established connections are not affected.
type Filter func(f Flow) bool

// SetFilter installs a filter for the addresses; nil removes it.
func (n *Network) SetFilter(f Filter, addrs ...netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range addrs {
		n.filters[a] = f
	}
}

// Passes reports whether a flow passes the perimeters of both ends and the filter of its target. It does not ask whether
// anything listens.
func (n *Network) Passes(f Flow) bool {
	n.mu.Lock()
	source, target, filter := n.machines[f.From.Addr()], n.machines[f.To.Addr()], n.filters[f.To.Addr()]
	n.mu.Unlock()
	if source != target && (!source.Passes(f, false) || !target.Passes(f, true)) {
		return false
	}
	return f.Established || filter == nil || filter(f)
}

// OnRulesChanged registers a function that runs after each change of a machine's firewalls or addresses has taken effect.
// Calls come from the world's goroutines, one at a time.
func (n *Network) OnRulesChanged(f func(*Machine)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hooks = append(n.hooks, f)
}

// RulesChanged stalls the machine's connections whose packets no longer pass, resumes those that pass again, and calls the
// functions of OnRulesChanged. The caller holds no lock.
func (n *Network) RulesChanged(m *Machine) {
	n.rulesMu.Lock()
	defer n.rulesMu.Unlock()
	n.rulesVersion.Add(1)
	for _, c := range n.connectionsOf(m) {
		c.setStalled(!c.passes(c.flow))
	}
	n.mu.Lock()
	hooks := slices.Clone(n.hooks)
	n.mu.Unlock()
	for _, f := range hooks {
		f(m)
	}
}

// RulesVersion returns a counter that increases with each call of RulesChanged.
func (n *Network) RulesVersion() int { return int(n.rulesVersion.Load()) }

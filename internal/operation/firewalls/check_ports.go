package firewalls

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

const (
	maxParallelDials = 1024 // most of them wait for nothing
	maxPortsPerNode  = 32
)

// checkedPort is a port of one node.
type checkedPort struct {
	service  string
	protocol fleet.Protocol
	port     uint16
	measured string
}

// portsOf returns the ports of Talos and Kubernetes, whatever the rules say, and the first port of each range in the rules.
func (c *firewallCheck) portsOf(role fleet.Role) (all []checkedPort) {
	add := func(service string, protocol fleet.Protocol, port uint16) {
		if !slices.ContainsFunc(all, func(p checkedPort) bool { return p.protocol == protocol && p.port == port }) {
			all = append(all, checkedPort{service, protocol, port, client.CheckNotTried})
		}
	}
	add(firewall.TalosAPITitle, fleet.TCP, firewall.TalosPort)
	add("kubelet", fleet.TCP, firewall.KubeletPort)
	if role == fleet.ControlPlane {
		add("Kubernetes API", fleet.TCP, c.apiPort())
		add("etcd", fleet.TCP, firewall.EtcdClientPort)
		add("etcd", fleet.TCP, firewall.EtcdPeerPort)
		add("trustd", fleet.TCP, firewall.TrustdPort)
	}
	for _, s := range c.plan.Services(role) {
		for _, r := range s.Ports {
			add(s.Title, s.Protocol, r.First)
		}
	}
	if len(all) >= maxPortsPerNode {
		all = all[:maxPortsPerNode-1]
		c.addNote("Only %d ports of each node are checked.", maxPortsPerNode)
	}
	add("SSH, all else", fleet.TCP, firewall.SSHPort) // Talos has no SSH, so an open port refuses
	return all
}

// tryPorts goes port by port, so that a lack of time costs the last ports of all nodes, not whole nodes.
func (c *firewallCheck) tryPorts(ctx context.Context) {
	type target struct {
		address netip.Addr
		*checkedPort
	}
	byRole := map[fleet.Role][]checkedPort{fleet.ControlPlane: c.portsOf(fleet.ControlPlane), fleet.Worker: c.portsOf(fleet.Worker)}
	for _, n := range c.nodes {
		n.ports = slices.Clone(byRole[n.Assignment.Role])
	}
	var targets []target
	for i := range maxPortsPerNode {
		for _, n := range c.nodes {
			if i < len(n.ports) && n.ports[i].protocol == fleet.TCP {
				targets = append(targets, target{n.public, &n.ports[i]})
			}
		}
	}
	probeAll(ctx, c.Prober.Timeouts, targets, maxParallelDials, func(ctx context.Context, t target) {
		t.measured = c.tryPort(ctx, netip.AddrPortFrom(t.address, t.port))
	})
}

// tryPort opens a connection, and sends nothing.
func (c *firewallCheck) tryPort(ctx context.Context, target netip.AddrPort) string {
	switch err := c.Prober.TCP(ctx, target.String()); {
	case err == nil:
		return client.PortOpen
	case errors.Is(err, syscall.ECONNREFUSED):
		return client.PortRefused
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENETUNREACH): // no packet has left, so silence proves nothing
		return client.CheckNotTried
	}
	return client.PortNoAnswer
}

// portResult is a row of the table without its nodes.
type portResult struct {
	checkedPort
	manager, stranger string
	fault             bool
}

// portFault is a kind of disagreement between a measurement and the rules.
type portFault struct {
	text  string // follows the names of the nodes
	ports string
}

const (
	faultSilent = "no response on any port"
	faultOpen   = "the manager can reach tcp %s, which the rules close"
	faultClosed = "no response on tcp %s, which the rules open to the manager"
)

func (c *firewallCheck) reportPortFaults() {
	var faults groups[portFault]
	for _, n := range c.nodes {
		if c.isLockedOut(n) {
			err := lockoutError(c.plan.BlockedAddress(n.Member))
			c.addFault(fleet.AdviceOf(err), "%v", err)
			continue
		}
		var open, closed []string
		isSilent := !n.answers
		for _, p := range n.ports {
			r := c.judgePort(n, p)
			isSilent = isSilent && p.measured != client.PortOpen && p.measured != client.PortRefused
			switch {
			case p.protocol == fleet.TCP && p.measured == client.CheckNotTried:
				c.addNote("Some TCP ports were not tested: the check timed out or found no route.")
			case r.fault && p.measured == client.PortNoAnswer:
				closed = append(closed, strconv.Itoa(int(p.port)))
			case r.fault:
				open = append(open, strconv.Itoa(int(p.port)))
			}
		}
		if len(open) > 0 {
			faults.add(portFault{faultOpen, strings.Join(open, ",")}, n)
		}
		if isSilent {
			faults.add(portFault{text: faultSilent}, n)
		} else if len(closed) > 0 {
			faults.add(portFault{faultClosed, strings.Join(closed, ",")}, n)
		}
		if n.IPv4 != "" && n.IPv6 != "" {
			c.addNote("Nodes with an IPv4 address were not tested over IPv6.")
		}
	}

	for _, f := range faults.keys {
		switch label := c.group(faults.nodes[f]).Label; f.text {
		case faultSilent:
			c.addFault(fleet.Advicef("check whether they are powered off or disconnected: %s", fleet.Command("cluster health", c.plan.Cluster.Name)), "%s: "+faultSilent, label)
		case faultOpen:
			c.addFault(c.repairHint(), "%s: "+faultOpen, label, f.ports)
		default:
			c.addFault(c.blockedHint(), "%s: "+faultClosed, label, f.ports)
		}
	}
}

func (c *firewallCheck) reportPorts() {
	var rows groups[portResult]
	for _, n := range c.nodes {
		for _, p := range n.ports {
			rows.add(c.judgePort(n, p), n)
		}
	}
	for _, r := range rows.keys {
		c.result.Ports = append(c.result.Ports, client.CheckedPort{
			Nodes: c.group(rows.nodes[r]), Service: r.service, Protocol: string(r.protocol), Port: int(r.port),
			Measured: r.measured, Manager: r.manager, Stranger: r.stranger, Fault: r.fault,
		})
	}
	slices.SortStableFunc(c.result.Ports, func(a, b client.CheckedPort) int {
		return cmp.Or(faultsFirst(a.Fault, b.Fault), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
}

func (c *firewallCheck) judgePort(n *checkedNode, p checkedPort) portResult {
	r := portResult{checkedPort: p, stranger: c.followsFor(n, p, strangerLike(n.public))}
	switch {
	case p.protocol == fleet.TCP && p.port == firewall.TalosPort && c.isLockedOut(n):
		return portResult{checkedPort: p, manager: client.PortClosed, stranger: client.PortClosed, fault: true}
	case n.seen.IsValid():
		r.manager = c.followsFor(n, p, n.seen)
	case r.stranger == client.PortOpen, c.plan.IsOn() && (p.port == firewall.TalosPort || n.isControlPlane() && p.port == c.apiPort()) && p.protocol == fleet.TCP:
		r.manager = client.PortOpen
	default:
		r.manager = client.CheckUnknown
	}

	switch p.measured {
	case client.PortOpen, client.PortRefused:
		r.fault = r.manager == client.PortClosed
	case client.PortNoAnswer: // without our firewall, people may have one of their own
		r.fault = r.manager == client.PortOpen && (c.plan.IsOn() || p.port == firewall.TalosPort)
	}
	return r
}

// followsFor returns what the rules say of a connection from an address outside the cluster.
func (c *firewallCheck) followsFor(n *checkedNode, p checkedPort, from netip.Addr) string {
	allows := c.plan.Allows(n.Assignment.Role, p.protocol, p.port, from)
	switch {
	case c.refused:
		return client.CheckUnknown
	case !c.plan.IsOn() && (n.Running.Blocks || n.Running.OtherRules > 0), !allows && n.Running.OtherRules > 0:
		c.addNote("Patches add custom rules to some nodes. Results that depend on them are marked as unknown.")
		return client.CheckUnknown
	case allows && c.plan.IsOn() && c.isBehindProvider(n, p, from):
		return client.CheckUnknown
	case allows:
		return client.PortOpen
	case c.plan.Misfit(n.Member) != "":
		c.addNote("Talos does not filter traffic on some nodes, so only a provider firewall can close their ports: %s.", c.plan.Misfit(n.Member))
		return client.CheckUnknown
	}
	return client.PortClosed
}

// isBehindProvider reports whether only Talos' rules are known to let an address in. That happens to a manager that runs in the
// cluster: a provider's firewall may keep the ports between nodes off the public network.
func (c *firewallCheck) isBehindProvider(n *checkedNode, p checkedPort, from netip.Addr) bool {
	return !slices.ContainsFunc(c.plan.Services(n.Assignment.Role), func(s firewall.Service) bool {
		return s.HasPort(p.protocol, p.port) && (firewall.Contains(s.Other, from) || !s.Internal && firewall.Contains(s.Nodes, from))
	})
}

// strangerLike returns a reserved address of a's family, which only rules for everywhere hold. It is never dialed.
func strangerLike(a netip.Addr) netip.Addr {
	if a.Is4() {
		return netip.MustParseAddr("240.0.0.1")
	}
	return netip.MustParseAddr("100::1")
}

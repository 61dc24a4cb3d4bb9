package talosnode

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	tcpOverhead       = 52 // IPv4, TCP and its timestamps
	wireGuardOverhead = 80
	smallestMTU       = 576
)

// loses reports whether a write of this size makes a packet that the path to another node drops. TCP fits its packets to the
// smaller of both links, and no router between says that they are too large.
func (n *node) loses(other *node, target netip.Addr, size int) bool {
	if size < smallestMTU-tcpOverhead {
		return false
	}
	local, remote := n.net.Load().effective(), other.net.Load().effective()
	source, _ := local.sourceFor(remote, target)
	sent, carried := min(local.linkMTU(source), remote.linkMTU(target)), n.world.Net.PathMTU(n.machine, other.machine, target)
	if local.kubeSpan.enabled && remote.kubeSpan.enabled {
		if endpoint := n.tunnelEndpoint(other); endpoint.IsValid() {
			sent = int(min(local.kubeSpan.mtu, remote.kubeSpan.mtu))
			carried = n.world.Net.PathMTU(n.machine, other.machine, endpoint.Addr()) - wireGuardOverhead
		}
	}
	return min(size+tcpOverhead, sent) > carried
}

// linkMTU returns the MTU of the link that has an address.
func (s *netState) linkMTU(a netip.Addr) int {
	for _, v := range s.sideLinks {
		if slices.ContainsFunc(v.addresses, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return int(cmp.Or(v.link.MTU, world.PublicMTU))
		}
	}
	return int(cmp.Or(s.nicMTU, world.PublicMTU))
}

// pathConn is a connection between two nodes. Data that needs too large a packet waits, as TCP retransmits it, until the MTU is
// mended or the connection is closed.
type pathConn struct {
	net.Conn
	from, to *node
	target   netip.Addr
	closed   atomic.Bool
}

func (c *pathConn) awaitFit(size int) error {
	for c.from != c.to && c.from.loses(c.to, c.target, size) {
		if c.closed.Load() || !c.from.sleepPollInterval(c.from.ctx, retryInterval) {
			return cmp.Or(context.Cause(c.from.ctx), net.ErrClosed)
		}
	}
	return nil
}

func (c *pathConn) Write(p []byte) (int, error) {
	if err := c.awaitFit(len(p)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *pathConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err := c.awaitFit(n); err != nil {
		return 0, err
	}
	return n, err
}

func (c *pathConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

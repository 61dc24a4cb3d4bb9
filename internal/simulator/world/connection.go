package world

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// connection is an established TCP connection with a machine at one end or both.
type connection struct {
	flow       Flow
	passes     func(Flow) bool
	setStalled func(bool)
}

// DialOver connects from an address to the listener at addr over a path that only the caller knows, such as a private network
// or a tunnel. passes decides instead of Network.Passes.
func (n *Network) DialOver(ctx context.Context, from *Machine, source netip.Addr, addr string, passes func(Flow) bool) (net.Conn, error) {
	own := netip.AddrPortFrom(source, n.nextSourcePort())
	return n.connect(ctx, own, addr, Flow{Protocol: TCP, From: own, To: resolve(addr, source)}, passes, from)
}

// connect opens a TCP connection. own is the dialer's address before any NAT; via is its machine if the flow does not tell.
func (n *Network) connect(ctx context.Context, own netip.AddrPort, addr string, f Flow, passes func(Flow) bool, via ...*Machine) (net.Conn, error) {
	n.mu.Lock()
	l, up := n.listeners[addr], n.isUp(addr)
	n.mu.Unlock()
	if l == nil && !up || !passes(f) {
		return nil, n.Drop(ctx, addr)
	}
	err := error(syscall.ECONNREFUSED)
	if l == nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: err}
	}

	clientEnd, serverEnd := newPipe(net.TCPAddrFromAddrPort(own), tcpAddr(addr))
	serverEnd.remote = net.TCPAddrFromAddrPort(f.From)
	forget := n.track(&connection{f, passes, n.stallFunc(clientEnd)}, via...)
	clientEnd.onClose, serverEnd.onClose = forget, forget
	select {
	case l.conns <- serverEnd:
		return clientEnd, nil
	case <-l.done:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	forget()
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: err}
}

// awaitTimeout ends a dial whose packets are dropped.
func awaitTimeout(ctx context.Context, addr string) error {
	<-ctx.Done()
	return &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: fmt.Errorf("i/o timeout: %w", context.Cause(ctx))}
}

// track records a connection with the machines at its ends, until forget is called.
func (n *Network) track(c *connection, via ...*Machine) (forget func()) {
	c.flow.Established = true
	n.mu.Lock()
	defer n.mu.Unlock()
	ends := append(via, n.machines[c.flow.From.Addr()], n.machines[c.flow.To.Addr()])
	ends = slices.DeleteFunc(ends, func(m *Machine) bool { return m == nil })
	for _, m := range ends {
		m.connections[c] = true
	}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, m := range ends {
			delete(m.connections, c)
		}
	}
}

func (n *Network) connectionsOf(m *Machine) []*connection {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(m.connections))
}

// Accepted returns the established connections to the machine's ports, as the machine sees them.
func (m *Machine) Accepted() (all []Flow) {
	own := m.Addresses()
	for _, c := range m.World.Net.connectionsOf(m) {
		if slices.Contains(own, c.flow.To.Addr()) {
			all = append(all, c.flow)
		}
	}
	slices.SortFunc(all, func(a, b Flow) int { return a.From.Compare(b.From) })
	return all
}

// realConn is a connection to an exposed listener.
type realConn struct {
	*net.TCPConn
	from   netip.AddrPort // after any NAT
	forget func()
}

func (c realConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.from) }

func (c realConn) Close() error {
	c.forget()
	return c.TCPConn.Close()
}

// admit returns the connection to serve for a real socket, or nil if the rules drop it. The host's kernel has already accepted
// it, so it is closed where a simulated one would hang.
func (n *Network) admit(c *net.TCPConn, addr string) net.Conn {
	remote := c.RemoteAddr().(*net.TCPAddr).AddrPort()
	f := Flow{Protocol: TCP, From: netip.AddrPortFrom(remote.Addr().Unmap(), remote.Port()), To: resolve(addr, netip.Addr{})}
	if nat := n.defaultClient.Load().NAT; nat != nil {
		f.From = netip.AddrPortFrom(nat(f.To.Addr()), f.From.Port())
	}
	if !n.Passes(f) || !n.addSocket(c, addr) {
		c.Close()
		return nil
	}
	forget := n.track(&connection{f, n.Passes, func(stalled bool) {
		if stalled {
			c.Close()
		}
	}})
	return realConn{c, f.From, func() { forget(); n.removeSocket(c) }}
}

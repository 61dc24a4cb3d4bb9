package world

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strings"
	"syscall"
)

// Client is a host that connects to the world, such as a replica of the manager or a stranger. Without addresses it has
// 192.0.2.1 and 2001:db8:ffff::1, and 127.0.0.1 towards the machines of an exposed world.
type Client struct {
	IPv4, IPv6 netip.Addr // its own; with only one, the other family is unreachable
	// NAT returns the address that a target sees instead of the client's own. The target is invalid for a service.
	NAT func(target netip.Addr) netip.Addr
}

// DialFunc has the signature of net.Dialer.DialContext. As with a real socket, network "udp" sends nothing and returns at once:
// the connection only tells the dialer's own address towards the target.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// SetDefaultClient changes the client of DialContext, as if the manager had moved. Established connections stay.
// Its NAT also applies to the real sockets of an exposed world.
func (n *Network) SetDefaultClient(c Client) { n.defaultClient.Store(&c) }

// DialContext dials as the default client.
func (n *Network) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.ClientDialer(*n.defaultClient.Load())(ctx, network, addr)
}

// Dialer returns a dial function with the given source address, for targets of both families. An invalid address means the
// default client.
func (n *Network) Dialer(from netip.Addr) DialFunc {
	if !from.IsValid() {
		return n.DialContext
	}
	return n.ClientDialer(Client{IPv4: from, IPv6: from})
}

// ClientDialer returns the dial function of a client.
func (n *Network) ClientDialer(c Client) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		target, _ := netip.ParseAddrPort(addr)
		own := netip.AddrPortFrom(c.addressTowards(target.Addr()), n.nextSourcePort())
		switch {
		case !own.IsValid():
			return nil, &net.OpError{Op: "dial", Net: network, Addr: simAddr(addr), Err: syscall.ENETUNREACH}
		case strings.HasPrefix(network, "udp"):
			return newUDPConn(own, addr), nil
		}
		seen := own
		if c.NAT != nil {
			seen = netip.AddrPortFrom(c.NAT(target.Addr()), own.Port())
		}
		f := Flow{Protocol: TCP, From: seen, To: resolve(addr, seen.Addr())}
		return n.connect(ctx, own, addr, f, n.Passes)
	}
}

func (c Client) addressTowards(target netip.Addr) netip.Addr {
	switch {
	case !c.IPv4.IsValid() && !c.IPv6.IsValid():
		return externalSourceAddr(target)
	case target.Is4():
		return c.IPv4
	case target.Is6():
		return c.IPv6
	}
	return cmp.Or(c.IPv4, c.IPv6)
}

// externalSourceAddr returns the source address of a client that was given none.
func externalSourceAddr(target netip.Addr) netip.Addr {
	switch {
	case target.Is6():
		return netip.MustParseAddr("2001:db8:ffff::1")
	case target.IsLoopback():
		return netip.MustParseAddr("127.0.0.1")
	}
	return netip.MustParseAddr("192.0.2.1")
}

// resolve returns the address that firewalls see for addr. All names have one address, in the family of the source.
func resolve(addr string, from netip.Addr) netip.AddrPort {
	if to, err := netip.ParseAddrPort(addr); err == nil {
		return to
	}
	host := "192.0.2.254"
	if from.Is6() {
		host = "[2001:db8:ffff::fe]"
	}
	to, _ := netip.ParseAddrPort(host + addr[max(0, strings.LastIndex(addr, ":")):])
	return to
}

// Linux takes source ports from this range.
const (
	firstSourcePort = 32768
	lastSourcePort  = 60999
)

func (n *Network) nextSourcePort() uint16 {
	return uint16(firstSourcePort + n.dials.Add(1)%(lastSourcePort-firstSourcePort+1))
}

// udpConn is a connected UDP socket whose datagrams are lost.
type udpConn struct{ net.Conn }

func (udpConn) Write(p []byte) (int, error) { return len(p), nil }

func newUDPConn(own netip.AddrPort, addr string) net.Conn {
	c, _ := newPipe(net.UDPAddrFromAddrPort(own), net.UDPAddrFromAddrPort(resolve(addr, own.Addr())))
	return udpConn{c}
}

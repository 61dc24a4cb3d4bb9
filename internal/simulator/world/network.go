package world

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
)

// Network connects everything in the world without sockets. Addresses look like "203.0.113.10:22" for machines and
// "robot.sim:80" for services. A dial to a closed port is refused if the machine is up; otherwise it blocks until the dialer's
// context ends.
type Network struct {
	expose, unprivileged bool

	mu        sync.Mutex
	listeners map[string]*listener
	upCount   map[netip.Addr]int // machine addresses; positive while the system's network is up
	filters   map[netip.Addr]Filter
	realAddrs map[string]string // exposed listeners: simulated address -> real address
}

func newNetwork(expose, unprivileged bool) *Network {
	return &Network{
		expose: expose, unprivileged: unprivileged,
		listeners: map[string]*listener{}, upCount: map[netip.Addr]int{}, filters: map[netip.Addr]Filter{}, realAddrs: map[string]string{},
	}
}

// SetUp marks addresses as reachable, so that a closed port refuses instead of timing out. SetDown undoes it.
func (n *Network) SetUp(addrs ...netip.Addr)   { n.addUpCount(1, addrs) }
func (n *Network) SetDown(addrs ...netip.Addr) { n.addUpCount(-1, addrs) }

func (n *Network) addUpCount(delta int, addrs []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range addrs {
		n.upCount[a] += delta
	}
}

// Filter reports whether a machine accepts a new connection. If it does not, the dial times out. Established connections are not affected.
type Filter func(from netip.Addr, to netip.AddrPort) bool

// SetFilter installs a filter for the addresses; nil removes it.
func (n *Network) SetFilter(f Filter, addrs ...netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range addrs {
		n.filters[a] = f
	}
}

// isFiltered reports whether a filter drops a new connection to addr.
func (n *Network) isFiltered(from netip.Addr, addr string) bool {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return false
	}
	n.mu.Lock()
	filter := n.filters[to.Addr()]
	n.mu.Unlock()
	return filter != nil && !filter(from, to)
}

func (n *Network) removeAddrs(addrs []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range addrs {
		delete(n.upCount, a)
		delete(n.filters, a)
	}
}

// Listen listens on a simulated address. An exposed world also opens a real socket: on the address itself if it is a loopback
// address, or on a free port of 127.0.0.1 for a service name (see RealAddr).
func (n *Network) Listen(addr string) (net.Listener, error) {
	l := &listener{net: n, addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
	n.mu.Lock()
	if n.listeners[addr] != nil {
		n.mu.Unlock()
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: syscall.EADDRINUSE}
	}
	n.listeners[addr] = l
	n.mu.Unlock()
	if n.expose {
		if err := l.openRealSocket(); err != nil {
			l.Close()
			return nil, err
		}
	}
	return l, nil
}

// RealAddr returns the real address of an exposed listener, or "".
func (n *Network) RealAddr(addr string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.realAddrs[addr]
}

// Dialer returns a dial function with the given source address. An invalid address means a client outside the world.
func (n *Network) Dialer(from netip.Addr) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return n.dial(ctx, from, addr) }
}

// DialContext dials as a client outside the world.
func (n *Network) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return n.dial(ctx, netip.Addr{}, addr)
}

// Contains reports whether addr belongs to this world, as the address of a service or of a machine.
func (n *Network) Contains(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil || strings.HasSuffix(host, ".sim") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	_, known := n.upCount[ip]
	return err == nil && known
}

func (n *Network) dial(ctx context.Context, from netip.Addr, addr string) (net.Conn, error) {
	n.mu.Lock()
	l, up := n.listeners[addr], n.isUp(addr)
	n.mu.Unlock()
	if !from.IsValid() {
		from = externalSourceAddr(addr)
	}
	if l == nil && !up || n.isFiltered(from, addr) {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: fmt.Errorf("i/o timeout: %w", context.Cause(ctx))}
	}
	if l == nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: syscall.ECONNREFUSED}
	}
	clientEnd, serverEnd := newPipe(net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 40000)), tcpAddr(addr))
	select {
	case l.conns <- serverEnd:
		return clientEnd, nil
	case <-l.done:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: syscall.ECONNREFUSED}
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: context.Cause(ctx)}
	}
}

// isUp reports whether a closed port on addr refuses at once, which is always true for service names.
func (n *Network) isUp(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err != nil || n.upCount[ip] > 0
}

func (n *Network) close() {
	n.mu.Lock()
	all := make([]*listener, 0, len(n.listeners))
	for _, l := range n.listeners {
		all = append(all, l)
	}
	n.mu.Unlock()
	for _, l := range all {
		l.Close()
	}
}

type listener struct {
	net   *Network
	addr  string
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
	sock  net.Listener
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() {
		close(l.done)
		l.net.mu.Lock()
		if l.net.listeners[l.addr] == l {
			delete(l.net.listeners, l.addr)
		}
		l.net.mu.Unlock()
		if l.sock != nil {
			l.sock.Close()
		}
	})
	return nil
}

func (l *listener) Addr() net.Addr { return tcpAddr(l.addr) }

// openRealSocket opens a host socket and forwards its connections to Accept.
func (l *listener) openRealSocket() error {
	bindAddr := "127.0.0.1:0"
	if ap, err := netip.ParseAddrPort(l.addr); err == nil {
		if !ap.Addr().IsLoopback() || ap.Addr().Is6() {
			return nil // only IPv4 loopback addresses can be bound without configuring the host
		}
		if ap.Port() == 22 && l.net.unprivileged {
			ap = netip.AddrPortFrom(ap.Addr(), 2222)
		}
		bindAddr = ap.String()
	}

	sock, err := net.Listen("tcp", bindAddr)
	if err != nil {
		return err
	}
	l.sock = sock
	l.net.mu.Lock()
	l.net.realAddrs[l.addr] = sock.Addr().String()
	l.net.mu.Unlock()

	go func() {
		for {
			c, err := sock.Accept()
			if err != nil {
				return
			}
			if l.net.isFiltered(externalSourceAddr(l.addr), l.addr) { // the host's kernel has already accepted it
				c.Close()
				continue
			}
			select {
			case l.conns <- c:
			case <-l.done:
				c.Close()
				return
			}
		}
	}()

	return nil
}

type simAddr string

func (simAddr) Network() string  { return "tcp" }
func (a simAddr) String() string { return string(a) }

// tcpAddr returns a *net.TCPAddr if addr is numeric, so that code that inspects addresses works.
func tcpAddr(addr string) net.Addr {
	if ap, err := netip.ParseAddrPort(addr); err == nil {
		return net.TCPAddrFromAddrPort(ap)
	}
	return simAddr(addr)
}

// externalSourceAddr returns the source address for connections to addr from outside the world, such as the manager's.
func externalSourceAddr(addr string) netip.Addr {
	to, _ := netip.ParseAddrPort(addr)
	switch {
	case to.Addr().Is6():
		return netip.MustParseAddr("2001:db8:ffff::1")
	case to.Addr().IsLoopback():
		return netip.MustParseAddr("127.0.0.1")
	}
	return netip.MustParseAddr("192.0.2.1")
}

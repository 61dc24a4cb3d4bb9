package world

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// Network connects everything in the world without sockets. Addresses look like "203.0.113.10:22" for machines and
// "robot.sim:80" for services. A dial to a closed port is refused if the machine is up; otherwise it blocks until the dialer's
// context ends, unless Options.WallClock is set.
type Network struct {
	expose, unprivileged bool
	wallClock            bool // see Options

	defaultClient atomic.Pointer[Client]
	dials         atomic.Uint32
	rulesVersion  atomic.Int64
	rulesMu       sync.Mutex // serializes RulesChanged; taken before mu

	mu        sync.Mutex
	listeners map[string]*listener
	upCount   map[netip.Addr]int // machine addresses; positive while the system's network is up
	filters   map[netip.Addr]Filter
	machines  map[netip.Addr]*Machine // by public address
	pathMTUs  map[[2]*Machine]int
	hooks     []func(*Machine)
	realAddrs map[string]string       // exposed listeners: simulated address -> real address
	sockets   map[*net.TCPConn]string // established real connections, with their simulated targets
	isCutOff  func(addr string) bool  // see CutOff; may be nil
}

func newNetwork(expose, unprivileged bool) *Network {
	n := &Network{
		expose: expose, unprivileged: unprivileged,
		listeners: map[string]*listener{}, upCount: map[netip.Addr]int{}, filters: map[netip.Addr]Filter{}, realAddrs: map[string]string{},
		machines: map[netip.Addr]*Machine{}, pathMTUs: map[[2]*Machine]int{}, sockets: map[*net.TCPConn]string{},
	}
	n.SetDefaultClient(Client{})
	return n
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

// addMachine makes a machine's addresses known.
func (n *Network) addMachine(m *Machine) {
	n.addUpCount(0, m.Addresses())
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range m.Addresses() {
		n.machines[a] = m
	}
}

func (n *Network) removeAddrs(addrs []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range addrs {
		delete(n.upCount, a)
		delete(n.filters, a)
		delete(n.machines, a)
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
		if ap.Port() < 1024 && l.net.unprivileged {
			return nil // such as a load balancer's port 80, which is then reachable only inside the world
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
			accepted, err := sock.Accept()
			if err != nil {
				return
			}
			c := l.net.admit(accepted.(*net.TCPConn), l.addr)
			if c == nil {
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

package talosnode

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/apid"
)

// minShutdownGrace is the minimum real time that calls in flight get to deliver their responses, however fast the world runs.
const minShutdownGrace = 500 * time.Millisecond

// apiEndpoint manages port 50000. It serves maintenance mode without client certificates, and later uses the cluster's
// certificates. Switching restarts the server, which a client's open stream delays.
type apiEndpoint struct {
	node   *node
	server *machineServer

	mu          sync.Mutex
	apidServer  *apid.Server
	modeChanged chan struct{} // closed and replaced on each change
	serving     bool
	closed      bool
	down        chan struct{} // closed when the node goes down; ends streams
}

func newAPIEndpoint(n *node) *apiEndpoint {
	return &apiEndpoint{node: n, modeChanged: make(chan struct{}), down: make(chan struct{})}
}

func (a *apiEndpoint) notifyModeChange() {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.modeChanged)
	a.modeChanged = make(chan struct{})
}

func (a *apiEndpoint) isListening() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.serving
}

// serveMode is how port 50000 is served.
type serveMode int

const (
	modeClosed serveMode = iota
	modeMaintenance
	modeCluster // with the cluster's certificates
)

// currentMode returns the mode to serve in. A worker needs a control plane to issue its certificate first.
func (a *apiEndpoint) currentMode() serveMode {
	n := a.node
	n.mu.Lock()
	inMaintenance := n.inMaintenance
	n.mu.Unlock()
	if n.net.Load().bootHangs {
		return modeClosed
	}
	if inMaintenance {
		return modeMaintenance
	}
	select {
	case <-n.configReady:
	default:
		return modeClosed
	}
	ca := n.config().Machine().Security().IssuingCA()
	if ca != nil && len(ca.Key) > 0 || n.env.Clusters.findTrustdCA(n) != nil && n.env.Clusters.canReachTrustd(n) {
		return modeCluster
	}
	return modeClosed
}

func (a *apiEndpoint) waitUntilServable(ctx context.Context) bool {
	for a.currentMode() == modeClosed {
		if !a.node.sleep(ctx, retryInterval) {
			return false
		}
	}
	return true
}

// run serves in the node's current mode until ctx ends.
func (a *apiEndpoint) run(ctx context.Context) {
	for a.waitUntilServable(ctx) && !a.isShutDown() {
		if err := a.serve(ctx, a.currentMode()); err != nil {
			a.node.log("apid", "%v", err)
		}
		if !a.node.sleep(ctx, apiStartTime) {
			return
		}
	}
}

// serve serves in one mode until the mode changes.
func (a *apiEndpoint) serve(ctx context.Context, mode serveMode) error {
	server, err := a.newServer(mode)
	if err != nil {
		return err
	}
	l, err := a.listen()
	if err != nil {
		return err
	}

	if a.setServer(server); a.isShutDown() {
		return l.Close()
	}
	ended := make(chan struct{})
	a.node.spawn(func() { defer close(ended); _ = server.Serve(l) })
	a.waitForModeChange(ctx, mode, ended)
	a.setServer(nil)
	l.Close() // accept no new connections
	grace := time.Duration(0)

	if ctx.Err() == nil { // open streams delay the next mode
		grace = max(a.node.world.RealDuration(apiGraceTime), minShutdownGrace)
	}
	server.Stop(grace)
	<-ended
	return nil
}

// waitForModeChange blocks until the mode changes, the server stops, or ctx ends.
func (a *apiEndpoint) waitForModeChange(ctx context.Context, mode serveMode, ended <-chan struct{}) {
	for {
		a.mu.Lock()
		changed := a.modeChanged
		a.mu.Unlock()
		if a.currentMode() != mode {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ended:
			return
		case <-changed:
		}
	}
}

func (a *apiEndpoint) setServer(server *apid.Server) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.apidServer, a.serving = server, server != nil
}

func (a *apiEndpoint) newServer(mode serveMode) (*apid.Server, error) {
	n := a.node
	o := apid.Options{Register: a.registerServices, IsLocal: n.isOwnAddress, Dial: n.dial, RealDuration: n.world.RealDuration}
	o.ConnectTimeout = n.world.RealTimeout(apid.ConnectTimeout)
	o.Delay = func() time.Duration { return n.machine.CurrentFaults().TalosDelay }
	if mode == modeCluster {
		o.Certificate, o.ClientCAs, o.RemoteTLS, o.CanForward = a.serverCertFunc(), n.machineCAs, n.proxyClientTLS, n.isControlPlane()
		return apid.New(o), nil
	}
	certificate, err := n.newMaintenanceCert()
	if err != nil {
		return nil, err
	}
	o.Maintenance, o.LegacyMaintenance = true, minorVersion(n.bootInfo.Version) < 13
	o.Certificate = func() (*tls.Certificate, error) { return certificate, nil }
	return apid.New(o), nil
}

// serverCertFunc returns a function that caches the server certificate, and reissues it when its SANs or its CA change.
func (a *apiEndpoint) serverCertFunc() func() (*tls.Certificate, error) {
	var mu sync.Mutex
	var cachedNames []string
	var cached *tls.Certificate
	return func() (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		names, ips := a.node.certSANs()
		for _, ip := range ips {
			names = append(names, ip.String())
		}
		if ca := a.node.apiIssuerCA(); ca != nil {
			names = append(names, fingerprint(ca.Crt))
		}
		if cached != nil && slices.Equal(names, cachedNames) {
			return cached, nil
		}
		pair, err := a.node.issueAPICert()
		if err != nil {
			return nil, err
		}
		cached, cachedNames = pair.Certificate, names
		return cached, nil
	}
}

func (a *apiEndpoint) registerServices(r grpc.ServiceRegistrar) { a.server.registerServices(r) }

// isShutDown reports whether the API has been shut down for the rest of this boot.
func (a *apiEndpoint) isShutDown() bool {
	select {
	case <-a.down:
		return true
	default:
		return false
	}
}

// shutDown stops the API. Streams end with EOF; other calls end with their connection.
func (a *apiEndpoint) shutDown() {
	a.mu.Lock()
	if !a.closed {
		a.closed = true
		close(a.down)
	}
	server := a.apidServer
	a.apidServer, a.serving = nil, false
	a.mu.Unlock()
	if server != nil {
		if a.node.ctx.Err() == nil {
			server.Stop(minShutdownGrace)
			return
		}
		server.Stop(0)
	}
}

func (n *node) isOwnAddress(target string) bool {
	ip, err := netip.ParseAddr(target)
	return err == nil && slices.Contains(n.addresses(), ip)
}

// listen opens port 50000 on every address of the machine.
func (a *apiEndpoint) listen() (net.Listener, error) { return a.node.listenAll(apid.Port) }

func (n *node) listenAll(port string) (net.Listener, error) {
	all := &multiListener{conns: make(chan net.Conn), done: make(chan struct{})}
	for _, addr := range n.machine.Addresses() {
		l, err := n.world.Net.Listen(net.JoinHostPort(addr.String(), port))
		if err != nil {
			all.Close()
			return nil, err
		}
		all.listeners = append(all.listeners, l)
	}
	for _, l := range all.listeners {
		n.spawn(func() { all.acceptLoop(l) })
	}
	return all, nil
}

// multiListener merges several listeners into one.
type multiListener struct {
	listeners []net.Listener
	conns     chan net.Conn
	done      chan struct{}
	once      sync.Once
}

func (l *multiListener) acceptLoop(inner net.Listener) {
	for {
		c, err := inner.Accept()
		if err != nil {
			return
		}
		select {
		case l.conns <- c:
		case <-l.done:
			c.Close()
			return
		}
	}
}

func (l *multiListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *multiListener) Close() error {
	l.once.Do(func() {
		close(l.done)
		for _, inner := range l.listeners {
			inner.Close()
		}
	})
	return nil
}

func (l *multiListener) Addr() net.Addr {
	if len(l.listeners) == 0 {
		return &net.TCPAddr{}
	}
	return l.listeners[0].Addr()
}

package hetzner

import (
	"context"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// backend connects to a healthy target.
type backend func(context.Context) (net.Conn, error)

// check returns the health of a server or an IP for a service, and the way to it if it is healthy.
func (b *loadBalancer) check(t *balancerTarget, s schema.LoadBalancerService) (status string, dial backend) {
	w, to := b.cloud.world, netip.AddrPortFrom(b.addressOf(t), uint16(s.DestinationPort))
	switch {
	case time.Since(t.addedWall) < w.RealDuration(healthInterval):
		return "unknown", nil
	case t.usePrivateIP || t.ip.IsPrivate():
		from := b.privateIP
		for _, m := range w.Machines() {
			isCandidate := t.server == nil && m.Kind == world.Dedicated || t.server != nil && m == t.server.Machine
			if isCandidate && b.network != nil && m.AcceptsPrivate(from, to) {
				return "healthy", func(ctx context.Context) (net.Conn, error) { return m.DialPrivate(ctx, from, to) }
			}
		}
	case w.Net.Accepts(b.ipv4, to):
		return "healthy", func(ctx context.Context) (net.Conn, error) { return w.Net.Dialer(b.ipv4)(ctx, "tcp", to.String()) }
	}
	return "unhealthy", nil
}

// nextBackend takes the healthy targets in turn. It returns nil if there is none.
func (b *loadBalancer) nextBackend(port int) backend {
	b.cloud.mu.Lock()
	defer b.cloud.mu.Unlock()
	i := b.serviceAt(port)
	if i < 0 {
		return nil
	}
	var healthy []backend
	for _, t := range b.expand(b.targets...) {
		if _, dial := b.check(t, b.services[i]); dial != nil {
			healthy = append(healthy, dial)
		}
	}
	if b.turn++; len(healthy) == 0 {
		return nil
	}
	return healthy[b.turn%len(healthy)]
}

func (b *loadBalancer) listen(port int) {
	w := b.cloud.world
	l, err := w.Net.Listen(netip.AddrPortFrom(b.ipv4, uint16(port)).String())
	if err != nil {
		w.Log.Error("the load balancer cannot listen", "name", b.Name, "error", err)
		return
	}
	b.listeners[port] = l
	w.Go(func(context.Context) {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			w.Go(func(ctx context.Context) { b.forward(ctx, conn, port) })
		}
	})
}

// forward serves one connection until either side ends it. Without a healthy target it closes it, as the real one does.
func (b *loadBalancer) forward(ctx context.Context, client net.Conn, port int) {
	defer client.Close()
	dial := b.nextBackend(port)
	if dial == nil {
		return
	}
	dialCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
	target, err := dial(dialCtx)
	if cancel(); err != nil {
		return
	}
	defer target.Close()

	ctx, end := context.WithCancel(ctx)
	defer end()
	for _, pair := range [][2]net.Conn{{client, target}, {target, client}} {
		b.cloud.world.Go(func(context.Context) {
			defer end()
			io.Copy(pair[0], pair[1])
		})
	}
	<-ctx.Done()
}

func (b *loadBalancer) close() {
	for _, l := range b.listeners {
		l.Close()
	}
	b.cloud.world.Net.SetDown(b.ipv4)
}

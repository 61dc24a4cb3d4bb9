package world

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"
)

// MinTimeout is how far the speed of a world with Options.WallClock shortens a timeout. A manager needs the same
// minimum for its waits, so that both sides agree on how long try mode lasts.
const MinTimeout = 30 * time.Second

// maxHang is how long a call hangs on the wall clock, if it waits for something that is not running.
const maxHang = time.Second

// RealTimeout is RealDuration for a timeout that covers real work, such as a TLS handshake or a manager's reaction.
func (w *World) RealTimeout(d time.Duration) time.Duration {
	if !w.Net.wallClock {
		return w.RealDuration(d)
	}
	return max(w.RealDuration(d), min(d, MinTimeout))
}

// HangContext returns the context for a call that hangs until its client gives up. On the wall clock it ends sooner.
func (w *World) HangContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if !w.Net.wallClock {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, maxHang)
}

// The networks and domains for documentation, benchmarks and tests (RFC 5737, 3849, 2544 and 2606).
var (
	reservedPrefixes = []netip.Prefix{
		netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24"),
		netip.MustParsePrefix("203.0.113.0/24"), netip.MustParsePrefix("198.18.0.0/15"),
		netip.MustParsePrefix("2001:db8::/32"),
	}
	reservedDomains = []string{".example.com", ".example.net", ".example.org", ".example", ".test", ".invalid"}
)

// IsReserved reports whether no real host has an address. Simulated machines use such addresses.
func IsReserved(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return slices.ContainsFunc(reservedPrefixes, func(p netip.Prefix) bool { return p.Contains(ip.Unmap()) })
	}
	return slices.ContainsFunc(reservedDomains, func(suffix string) bool { return strings.HasSuffix("."+host, suffix) })
}

// Drop ends a dial whose packets do not arrive.
func (n *Network) Drop(ctx context.Context, addr string) error {
	if n.wallClock {
		return &net.OpError{Op: "dial", Net: "tcp", Addr: simAddr(addr), Err: syscall.EHOSTUNREACH}
	}
	return awaitTimeout(ctx, addr)
}

// stallFunc returns what happens to an established connection whose packets stop or start to pass.
func (n *Network) stallFunc(c *conn) func(stalled bool) {
	if !n.wallClock {
		return c.setStalled
	}
	return func(stalled bool) {
		if stalled {
			c.r.close()
			c.w.close()
		}
	}
}

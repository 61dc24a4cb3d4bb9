package simulator

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// reservedPrefixes are the networks for documentation and benchmarks (RFC 5737, 3849, 2544). Simulated machines use them, and no
// real host does.
var reservedPrefixes = []netip.Prefix{
	netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("203.0.113.0/24"),
	netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("2001:db8::/32"),
}

// reservedDomains are the domains for examples and tests (RFC 2606).
var reservedDomains = []string{".example.com", ".example.net", ".example.org", ".example", ".test", ".invalid"}

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// blackholeReserved wraps the dialer for addresses outside the world. Dials to reserved addresses time out without reaching it.
func blackholeReserved(dial dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !isReservedAddr(addr) {
			return dial(ctx, network, addr)
		}
		<-ctx.Done()
		return nil, fmt.Errorf("dial %s: i/o timeout: %w", addr, context.Cause(ctx))
	}
}

func isReservedAddr(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return slices.ContainsFunc(reservedPrefixes, func(p netip.Prefix) bool { return p.Contains(ip.Unmap()) })
	}
	return slices.ContainsFunc(reservedDomains, func(suffix string) bool { return strings.HasSuffix("."+host, suffix) })
}

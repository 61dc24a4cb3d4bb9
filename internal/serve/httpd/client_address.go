package httpd

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// ClientAddress returns the request's peer address or, behind a trusted proxy, the forwarded address. It ignores X-Forwarded-For
// entries before the first untrusted hop, because anyone can forge them.
func ClientAddress(r *http.Request, proxies []netip.Prefix) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		addr, err := netip.ParseAddr(host)
		if err != nil {
			return host
		}
		host = addr.Unmap().String()
		hop = strings.TrimSpace(hop)
		trusted := slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(addr.Unmap()) })
		if !trusted || hop == "" {
			return host
		}
		host = hop
	}
	return host
}

package rollout

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// answerTime is how long an address has to answer.
const answerTime = 10 * time.Second

// notPublic are networks that look public to package netip, and lead to others: shared ones of carriers, and IPv4 inside of IPv6.
var notPublic = []netip.Prefix{netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("64:ff9b:1::/48"), netip.MustParsePrefix("2002::/16")}

// answers says whether an address answers with the status that a gate wants. Who sets gates reaches what this program reaches: so nothing is kept
// but status and time, no redirect is followed, and nothing is asked in networks that only this program sees.
func (c *Controller) answers(ctx context.Context, cluster fleet.Cluster, g fleet.Gate) (bool, string, error) {
	nodes, err := c.ops.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return false, "", err
	}
	var own []string
	for _, s := range nodes {
		own = append(own, s.Assignment.PrivateIP, s.Address())
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.URL, nil)
	if err != nil {
		return false, "", err
	}
	request.Header.Set("User-Agent", "talos-manager")
	client := http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return c.dialPublic(ctx, network, addr, own)
		}},
	}
	begun := time.Now()
	answer, err := client.Do(request)
	if asked, is := errors.AsType[*url.Error](err); is {
		return false, asked.Err.Error(), nil // without the address, which the gate says already
	}
	if err != nil {
		return false, "", err
	}
	defer answer.Body.Close()
	return answer.StatusCode == g.Status, fmt.Sprintf("%d after %d ms", answer.StatusCode, time.Since(begun).Milliseconds()), nil
}

// dialPublic connects to an address that anybody can reach, or to one of own. It looks at what a name leads to, and connects to that: a name may
// lead elsewhere a moment later.
func (c *Controller) dialPublic(ctx context.Context, network, addr string, own []string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	found := []netip.Addr{}
	if ip, err := netip.ParseAddr(host); err == nil {
		found = append(found, ip)
	} else if found, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
		return nil, err
	}
	dial := c.ops.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	err = fleet.Errorf(fleet.Refused, "%s is in a network of its own: a gate asks public addresses, and those of the cluster's nodes", host)
	for _, ip := range found {
		if ip = ip.Unmap(); !isPublic(ip) && !(ip.IsPrivate() && slices.Contains(own, ip.String())) {
			continue
		}
		var c net.Conn
		if c, err = dial(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			return c, nil
		}
	}
	return nil, err
}

// isPublic says whether an address leads to the same computer from everywhere. Our own one does not: a firewall may protect it from others.
func isPublic(ip netip.Addr) bool {
	inside := func(p netip.Prefix) bool { return p.Contains(ip) }
	if !ip.IsGlobalUnicast() || ip.IsPrivate() || ip.Zone() != "" || slices.ContainsFunc(notPublic, inside) {
		return false
	}
	ours, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(ours, func(a net.Addr) bool {
		own, err := netip.ParsePrefix(a.String())
		return err == nil && own.Addr().Unmap() == ip
	})
}

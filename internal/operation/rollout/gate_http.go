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

const httpGateTimeout = 10 * time.Second

// nonPublicPrefixes look public to package netip but lead to other networks: carrier-grade NAT, and IPv4 embedded in IPv6.
var nonPublicPrefixes = []netip.Prefix{netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("64:ff9b:1::/48"), netip.MustParsePrefix("2002::/16")}

// checkHTTPGate reports whether the gate's URL answers with the wanted status. Anyone who can set gates could reach what the
// manager reaches. So it keeps only the status and the time, follows no redirect, and avoids networks that only the manager can
// see.
func (c *Controller) checkHTTPGate(ctx context.Context, cluster fleet.Cluster, g fleet.Gate) (bool, string, error) {
	nodes, err := c.ops.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return false, "", err
	}
	var nodeAddrs []string
	for _, s := range nodes {
		nodeAddrs = append(nodeAddrs, s.Assignment.PrivateIP, s.Address())
	}
	ctx, cancel := context.WithTimeout(ctx, httpGateTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.URL, nil)
	if err != nil {
		return false, "", err
	}
	request.Header.Set("User-Agent", "talos-manager")
	client := http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return c.dialPublic(ctx, network, addr, nodeAddrs)
		}},
	}
	start := time.Now()
	response, err := client.Do(request)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return false, urlErr.Err.Error(), nil // without the URL, which the gate already shows
	}
	if err != nil {
		return false, "", err
	}
	defer response.Body.Close()
	return response.StatusCode == g.Status, fmt.Sprintf("%d after %d ms", response.StatusCode, time.Since(start).Milliseconds()), nil
}

// dialPublic connects to a public address or to one of nodeAddrs. It resolves the name once and dials the checked address,
// because the name may resolve differently a moment later.
func (c *Controller) dialPublic(ctx context.Context, network, addr string, nodeAddrs []string) (net.Conn, error) {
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
	err = fleet.Errorf(fleet.Refused, "%s is in a private network: a gate can only call public addresses and the cluster's nodes", host)
	for _, ip := range found {
		if ip = ip.Unmap(); !isPublic(ip) && !(ip.IsPrivate() && slices.Contains(nodeAddrs, ip.String())) {
			continue
		}
		var conn net.Conn
		if conn, err = c.ops.Dial(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, err
}

// isPublic reports whether an address leads to the same computer from everywhere. The manager's own addresses do not count,
// because a firewall may protect them from others.
func isPublic(ip netip.Addr) bool {
	inside := func(p netip.Prefix) bool { return p.Contains(ip) }
	if !ip.IsGlobalUnicast() || ip.IsPrivate() || ip.Zone() != "" || slices.ContainsFunc(nonPublicPrefixes, inside) {
		return false
	}
	ours, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(ours, func(a net.Addr) bool {
		own, err := netip.ParsePrefix(a.String())
		return err == nil && own.Addr().Unmap() == ip
	})
}

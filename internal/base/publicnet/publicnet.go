// Package publicnet connects to hosts that users name, without exposing the networks that only the manager can reach.
package publicnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
)

// ErrPrivate means that a host has no public address.
var ErrPrivate = errors.New("the host is in a private network")

// nonPublicPrefixes look public to package netip but lead to other networks: carrier-grade NAT, and IPv4 in IPv6.
var nonPublicPrefixes = []netip.Prefix{
	netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("64:ff9b::/96"),
	netip.MustParsePrefix("64:ff9b:1::/48"), netip.MustParsePrefix("2002::/16"),
}

// Dialer connects only to public addresses.
type Dialer struct {
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	Allowed []string // private IP addresses that it connects to as well
}

// DialContext resolves the name once and dials a checked address, because a second lookup may give another answer.
func (d Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	var found []netip.Addr
	if ip, err := netip.ParseAddr(host); err == nil {
		found = append(found, ip)
	} else if found, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
		return nil, err
	}

	err = ErrPrivate
	for _, ip := range found {
		ip = ip.Unmap()
		isAllowed := isPublic(ip) || ip.IsPrivate() && slices.Contains(d.Allowed, ip.String())
		if !isAllowed {
			continue
		}
		var conn net.Conn
		if conn, err = d.Dial(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, err
}

// isPublic reports whether an address leads to the same computer from everywhere. The manager's own addresses
// do not count, because a firewall may protect them from others.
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

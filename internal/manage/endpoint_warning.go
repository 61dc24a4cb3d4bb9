package manage

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// EndpointWarning compares a cluster's endpoint with the addresses of known servers and returns a warning, or "". An address
// that no server has may belong to a load balancer, or be a typo.
func (m *Manager) EndpointWarning(ctx context.Context, c fleet.Cluster) (string, error) {
	if c.Endpoint == c.Cloud.Balancer.Endpoint {
		return "", nil
	}
	u, err := url.Parse(c.Endpoint)
	if err != nil {
		return "", err
	}
	ip, err := netip.ParseAddr(u.Hostname())
	if err != nil {
		return "", nil //nolint:nilerr // a name: who is behind it shows when the cluster runs
	}

	filter := store.ServerFilter{IncludeMissing: true, WithoutFacts: true}
	if ip.Is4() { // an IPv6 address may be anywhere in a server's network
		filter.Search = ip.String()
	}
	servers, err := m.Store.Servers(ctx, filter)
	if err != nil {
		return "", err
	}
	for _, s := range servers {
		if !hasPublicOrPrivateIP(s, ip) {
			continue
		}
		a := s.Assignment
		switch {
		case a.ClusterID == c.ID && a.Role != fleet.ControlPlane:
			return fmt.Sprintf("%s is the address of %s, which is a worker: the Kubernetes API runs on control planes", ip, s.Name), nil
		case a.Assigned() && a.ClusterID != c.ID:
			return fmt.Sprintf("%s is the address of %s, which belongs to another cluster", ip, s.Name), nil
		}
		return "", nil
	}

	return fmt.Sprintf("no known server has the address %s. kubectl works only if the address routes to the control planes, such as through a load balancer", ip), nil
}

func hasPublicOrPrivateIP(s fleet.Server, ip netip.Addr) bool {
	for _, text := range []string{s.IPv4, s.IPv6, s.Assignment.PrivateIP} {
		if own, err := netip.ParseAddr(text); err == nil && own == ip {
			return true
		}
	}
	net, err := netip.ParsePrefix(s.IPv6Net)
	return err == nil && net.Contains(ip)
}

package fleet

import (
	"net"
	"net/url"
	"slices"
)

// EndpointAt returns the URL of the Kubernetes API on the control plane with this address.
func EndpointAt(address string) string { return "https://" + net.JoinHostPort(address, "6443") }

// HasSingleEndpoint reports whether the endpoint is the address of one of the control planes, or will become that of
// the first one.
func (c *Cluster) HasSingleEndpoint(controlPlanes []Server) bool {
	if c.Endpoint == PendingEndpoint {
		return c.Cloud.Balancer.Endpoint == "" && !c.AwaitsBalancer()
	}
	u, err := url.Parse(c.Endpoint)
	return err == nil && slices.ContainsFunc(controlPlanes, func(s Server) bool { return s.HasAddress(u.Hostname()) })
}

// SingleEndpointWarning is for a cluster that gets three or more control planes behind the address of one.
func SingleEndpointWarning(cluster string) string {
	return "The endpoint is a single point of failure: it is the address of one control plane, so kubectl cannot " +
		"connect while that server is down. Once the cluster is up, point a load balancer (TCP 6443) or a DNS name at " +
		"all control planes, and run: " + Command("cluster endpoint", cluster, "https://HOST:6443").Command +
		". To create the load balancer at Hetzner, replace the URL with --create-load-balancer."
}

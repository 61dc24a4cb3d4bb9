package firewalls

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ObserveClusterNetwork asks Kubernetes for the facts that a cluster's firewall depends on. It records nothing.
func (o *Operations) ObserveClusterNetwork(ctx context.Context, c fleet.Cluster, record fleet.Firewall) (fleet.ClusterNetwork, error) {
	members, err := o.firewallMembers(ctx, c)
	if err != nil {
		return fleet.ClusterNetwork{}, err
	}
	isRebuilding, err := o.Store.IsRebuilding(ctx, c)
	if err != nil {
		return fleet.ClusterNetwork{}, err
	}
	if isUnknown := isRebuilding && record.Ingress.ControlPlanes.Hash == ""; isUnknown || c.BootstrappedAt.IsZero() {
		balancer, err := o.isBehindBalancer(ctx, c, record, members)
		return fleet.ClusterNetwork{Balancer: balancer}, err
	}
	gone, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, Problem: fleet.ProblemGone, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return fleet.ClusterNetwork{}, err
	}
	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return fleet.ClusterNetwork{}, err
	}
	defer k.Close()
	found, err := k.Network(ctx)
	if err != nil {
		return fleet.ClusterNetwork{}, err
	}

	n := fleet.ClusterNetwork{CNIs: found.CNIs, Pods: found.Pods, Private: isAllPrivate(c, found.Nodes)}
	names := map[string]bool{}
	for _, m := range members {
		names[m.Hostname()] = true
	}
	for _, s := range gone {
		names[s.Hostname()] = true
	}
	for _, node := range found.Nodes {
		if !names[node.Name] {
			n.Strangers = append(n.Strangers, node)
		}
	}
	record.Network.Strangers = n.Strangers
	n.Balancer, err = o.isBehindBalancer(ctx, c, record, members)
	return n, err
}

// isBehindBalancer reports whether the Kubernetes API is limited to some networks, and its endpoint is no server of the cluster. A
// server that is dead, has left or is not installed yet is no balancer: the firewall must go on while it is replaced.
func (o *Operations) isBehindBalancer(ctx context.Context, c fleet.Cluster, record fleet.Firewall, members []Member) (bool, error) {
	if !record.Settings.On || len(record.Settings.Kubernetes) == 0 {
		return false, nil
	}
	var addresses []netip.Prefix
	for _, m := range members {
		addresses = append(addresses, m.Addresses...)
	}
	for _, node := range record.Network.Strangers {
		addresses = append(addresses, routableAddresses(node.Addresses)...)
	}
	if !o.leadsElsewhere(ctx, c.Endpoint, addresses, record.Network.Balancer) {
		return false, nil
	}

	servers, err := o.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	for _, s := range servers {
		if s.Assignment.ClusterID == c.ID || s.Installed.ClusterID == c.ID {
			addresses = append(addresses, (&Member{Server: s}).collectAddresses()...)
		}
	}
	return len(addresses) > 0 && o.leadsElsewhere(ctx, c.Endpoint, addresses, record.Network.Balancer), err
}

// CheckAllowsEndpoint refuses a new endpoint that the cluster's firewall would shut out.
func (o *Operations) CheckAllowsEndpoint(ctx context.Context, c fleet.Cluster, endpoint string) error {
	record, err := o.Store.Firewall(ctx, c.ID)
	if err != nil || !record.Settings.On {
		return err
	}
	members, err := o.firewallMembers(ctx, c)
	if err != nil {
		return err
	}
	c.Endpoint, record.Network.Balancer = endpoint, false
	if record.Network.Balancer, err = o.isBehindBalancer(ctx, c, record, members); err != nil {
		return err
	}
	return firewall.CheckBalancer(record.Settings, firewall.Facts{Cluster: c.Name, Network: record.Network})
}

// publishedPorts returns the ports of the nodes that services and pods listen on. That is too costly to keep in the records.
func (o *Operations) publishedPorts(ctx context.Context, c fleet.Cluster) ([]fleet.PublishedPort, error) {
	if c.BootstrappedAt.IsZero() {
		return nil, nil
	}
	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return k.PublishedPorts(ctx)
}

// isAllPrivate reports whether kubelets, tunnels and etcd use only the cluster's private network.
func isAllPrivate(c fleet.Cluster, nodes []fleet.KubernetesNode) bool {
	private, err := netip.ParsePrefix(c.PrivateNetwork)
	if err != nil || len(nodes) == 0 {
		return false
	}
	for _, n := range nodes {
		if len(n.InUse) == 0 || slices.ContainsFunc(n.InUse, func(a netip.Addr) bool { return !private.Contains(a) }) {
			return false
		}
	}
	return !slices.ContainsFunc(c.Health.Members, func(m fleet.EtcdMember) bool {
		a, err := netip.ParseAddr(m.Address)
		return err == nil && !private.Contains(a)
	})
}

// leadsElsewhere reports whether an endpoint has an address outside the networks. It returns known if DNS does not answer.
func (o *Operations) leadsElsewhere(ctx context.Context, endpoint string, networks []netip.Prefix, known bool) bool {
	u, err := url.Parse(endpoint)
	if err != nil {
		return known
	}
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Query)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
	if err != nil {
		return known
	}
	return slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !firewall.Contains(networks, a) })
}

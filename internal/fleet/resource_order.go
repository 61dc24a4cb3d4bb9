package fleet

import (
	"cmp"
	"time"
)

// Ranges of a network that the manager creates. The addresses after the subnet are free for a vSwitch.
const (
	NewNetworkRange  = "10.0.0.0/16"
	NewNetworkSubnet = "10.0.0.0/20"
)

// BalancerNote belongs in every prompt that offers an API load balancer.
const BalancerNote = "The load balancer is public and hides client addresses, " +
	"so the firewall cannot restrict the Kubernetes API by CIDR."

// Kinds of a ResourceOrder.
const (
	NetworkOrder  = "network"
	BalancerOrder = "load-balancer"
)

// ResourceOrder records a network or an API load balancer that the manager creates. It is stored before the provider is
// asked. A cluster has at most one of each kind.
type ResourceOrder struct {
	ClusterID, AccountID string
	Kind, Name           string
	Location, Zone       string
	Agreed               Price     // the maximum monthly cost
	SentAt               time.Time // of the last request that may have created it
	ProviderID           string    // "" until it is known to exist
}

// AwaitsNetwork reports whether the cluster's network is ordered, but not created yet. Its link lacks only the ID.
func (c *Cluster) AwaitsNetwork() bool { return c.CloudNetwork != "" && c.Cloud.Network.ID == "" }

// AwaitsBalancer reports whether the cluster's load balancer is ordered, but not created yet.
func (c *Cluster) AwaitsBalancer() bool { return c.LoadBalancer != "" && c.Cloud.Balancer.ID == "" }

// Awaits reports whether the cluster still needs the resource of an order.
func (c *Cluster) Awaits(o ResourceOrder) bool {
	if o.Kind == NetworkOrder {
		return c.AwaitsNetwork()
	}
	return c.AwaitsBalancer()
}

// LinkedID returns the provider's ID of the cluster's network or load balancer, or "".
func (c *Cluster) LinkedID(kind string) string {
	if kind == NetworkOrder {
		return c.Cloud.Network.ID
	}
	return c.Cloud.Balancer.ID
}

// Link makes the cluster use the resource of an order, which need not exist yet.
func (c *Cluster) Link(o ResourceOrder) {
	link := CloudLink{AccountID: o.AccountID, ID: o.ProviderID, Zone: o.Zone}
	if o.Kind == BalancerOrder {
		c.LoadBalancer, c.Cloud.Balancer = o.Name, link
		return
	}
	link.Range = NewNetworkRange
	c.CloudNetwork, c.Cloud.Network = o.Name, link
	if o.ProviderID == "" { // an order of an earlier release may be completed when nodes exist
		c.PrivateNetwork = cmp.Or(c.PrivateNetwork, NewNetworkRange) // so firewalls keep node traffic off public addresses
	}
}

// Unlink undoes Link, unless the cluster has been linked to another resource since.
func (c *Cluster) Unlink(o ResourceOrder) {
	switch {
	case o.Kind == BalancerOrder && c.Cloud.Balancer.ID == o.ProviderID:
		c.LoadBalancer, c.Cloud.Balancer = "", CloudLink{}
	case o.Kind == NetworkOrder && c.Cloud.Network.ID == o.ProviderID:
		c.CloudNetwork, c.Cloud.Network = "", CloudLink{}
		if c.PrivateNetwork == NewNetworkRange && c.VSwitchID == "" {
			c.PrivateNetwork = ""
		}
	}
}

package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// LinkCloud sets the load balancer and the network of c. A nil reference changes nothing, and "" means none. It asks the provider
// only about a reference that is new, because forms and files repeat the old ones.
func (m *Manager) LinkCloud(ctx context.Context, c *fleet.Cluster, balancer, network *string) (err error) {
	l := Linker{Manager: m}
	if l.Accounts, err = m.Store.Accounts(ctx); err != nil {
		return err
	}
	if l.Clusters, err = m.Store.Clusters(ctx); err != nil {
		return err
	}
	return l.Link(ctx, c, balancer, network)
}

// Linker finds load balancers and networks for records that need not be stored yet.
type Linker struct {
	Manager  *Manager
	Accounts []fleet.Account
	Clusters []fleet.Cluster
	IsPlan   bool // saving checks the permissions, so a global reader may look names up
}

// Link is like Manager.LinkCloud.
func (l Linker) Link(ctx context.Context, c *fleet.Cluster, balancer, network *string) error {
	if balancer != nil && (!isLinked(*balancer, c.LoadBalancer, c.Cloud.Balancer) || c.BalancerStatus().Gone) {
		name, link, err := l.findBalancer(ctx, c, strings.TrimSpace(*balancer))
		if err == nil {
			c.LoadBalancer, c.Cloud.Balancer = name, link
		} else if !isLinked(*balancer, c.LoadBalancer, c.Cloud.Balancer) { // one that is still gone blocks no other change
			return err
		}
	}
	if network == nil || isLinked(*network, c.CloudNetwork, c.Cloud.Network) {
		return nil
	}
	name, link, err := l.findNetwork(ctx, strings.TrimSpace(*network))
	if err == nil {
		c.CloudNetwork, c.Cloud.Network = name, link
	}
	return err
}

func isLinked(ref, name string, link fleet.CloudLink) bool {
	return ref == name || ref != "" && ref == link.ID
}

// lookUpLinks returns a function that gives a cluster the load balancer and the network that a change names. It may call the
// provider, so it runs before locks are taken.
func (m *Manager) lookUpLinks(ctx context.Context, ref string, change client.ClusterChange) (set func(*fleet.Cluster), err error) {
	if change.LoadBalancer == nil && change.CloudNetwork == nil {
		return func(*fleet.Cluster) {}, nil
	}
	found, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	err = m.LinkCloud(ctx, &found, change.LoadBalancer, change.CloudNetwork)
	return func(c *fleet.Cluster) {
		if change.LoadBalancer != nil {
			c.LoadBalancer, c.Cloud.Balancer = found.LoadBalancer, found.Cloud.Balancer
		}
		if change.CloudNetwork != nil {
			c.CloudNetwork, c.Cloud.Network = found.CloudNetwork, found.Cloud.Network
		}
	}, err
}

func (l Linker) findBalancer(ctx context.Context, c *fleet.Cluster, ref string) (name string, link fleet.CloudLink, err error) {
	if ref == "" {
		return "", link, nil
	}
	found, err := findInCloud(ctx, l, "load balancer", ref, provider.NetworkDriver.LoadBalancers, func(b provider.LoadBalancer) (string, string) { return b.ID, b.Name })
	if err != nil {
		return "", link, err
	}
	b := found.object
	port, err := b.KubernetesService()
	if err != nil {
		return "", link, err
	}
	link = fleet.CloudLink{AccountID: found.accountID, ID: b.ID, Zone: b.Zone, Endpoint: fmt.Sprintf("https://%s:%d", b.Address, port)}
	return found.name, link, l.checkBalancerFits(ctx, c, b)
}

func (l Linker) checkBalancerFits(ctx context.Context, c *fleet.Cluster, b provider.LoadBalancer) error {
	for _, other := range l.Clusters {
		if other.ID != c.ID && other.Cloud.Balancer.ID == b.ID {
			return fleet.Errorf(fleet.Refused, "load balancer %s serves cluster %s, and would send its requests to both clusters", b.Name, other.Name).
				WithHint("each cluster needs its own")
		}
	}
	return cloudproject.CheckFirewallAllowsBalancer(ctx, l.Manager.Store, c, b.Name)
}

func (l Linker) findNetwork(ctx context.Context, ref string) (name string, link fleet.CloudLink, err error) {
	if ref == "" {
		return "", link, nil
	}
	found, err := findInCloud(ctx, l, "Cloud network", ref, provider.NetworkDriver.Networks, func(n provider.Network) (string, string) { return n.ID, n.Name })
	if err != nil {
		return "", link, err
	}
	n := found.object
	if n.Zone == "" {
		return "", link, fleet.Errorf(fleet.Refused, "Cloud network %s has no subnet for Cloud servers", n.Name).WithHint("add a subnet of type cloud at Hetzner")
	}
	return found.name, fleet.CloudLink{AccountID: found.accountID, ID: n.ID, Zone: n.Zone, Range: n.Range.String()}, nil
}

// cloudObject is a load balancer or a network with its account.
type cloudObject[T any] struct {
	object    T
	accountID string
	name      string // ACCOUNT/NAME if several accounts have the name
}

// findInCloud finds a load balancer or a network in all Cloud accounts, by ID, name or ACCOUNT/NAME.
func findInCloud[T any](
	ctx context.Context, l Linker, kind, ref string, list func(provider.NetworkDriver, context.Context) ([]T, error), identify func(T) (id, name string),
) (found cloudObject[T], err error) {
	need := rights.Level{Role: rights.Administrator} // they belong to the account, not to a cluster
	if l.IsPlan {
		need.Role = rights.Reader
	}
	if err := rights.Check(ctx, need); err != nil {
		return found, err
	}

	var matches []cloudObject[T]
	var names, qualified []string
	var listErr error
	for _, a := range l.Accounts {
		if a.Provider != fleet.HetznerCloud {
			continue
		}
		var all []T
		driver, err := l.driver(ctx, a)
		if err == nil {
			all, err = list(driver, ctx)
		}
		listErr = cmp.Or(listErr, err)
		for _, object := range all {
			id, name := identify(object)
			if names = append(names, name); ref == id || ref == name || ref == a.Name+"/"+name {
				matches, qualified = append(matches, cloudObject[T]{object, a.ID, name}), append(qualified, a.Name+"/"+name)
			}
		}
	}

	switch {
	case len(matches) == 1:
		if ref == qualified[0] {
			matches[0].name = ref
		}
		return matches[0], nil
	case len(matches) > 1:
		return found, fleet.Errorf(fleet.Invalid, "several accounts have a %s %q", kind, ref).WithHint("use %s", strings.Join(qualified, " or "))
	case listErr != nil:
		return found, listErr
	case len(names) == 0:
		return found, fleet.Errorf(fleet.Invalid, "no %s %q", kind, ref).WithHint("the Cloud accounts have none: create it at https://console.hetzner.cloud")
	}
	return found, fleet.Errorf(fleet.Invalid, "no %s %q", kind, ref).WithHint("the Cloud accounts have %s", fleet.JoinTruncated(slices.Sorted(slices.Values(names)), 10))
}

func (l Linker) driver(ctx context.Context, a fleet.Account) (provider.NetworkDriver, error) {
	driver, err := DriverOf(ctx, l.Manager.Drivers, a)
	if err != nil {
		return nil, err
	}
	return provider.AsNetworkDriver(driver)
}

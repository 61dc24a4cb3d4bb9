package hcloud

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// ResourceNamed implements provider.ResourceDriver.
func (d *Driver) ResourceNamed(ctx context.Context, kind provider.ResourceKind, name string) (provider.Resource, error) {
	r := provider.Resource{Kind: kind, Name: name}
	notFound := func(err error) error {
		return cmp.Or[error](d.wrapError(ctx, err, "look up %s", r.Title()),
			fleet.Errorf(fleet.NotFound, "hcloud: the project has no %s", r.Title()))
	}
	if kind == provider.CloudNetwork {
		n, _, err := d.api.Network.GetByName(ctx, name)
		if n == nil {
			return r, notFound(err)
		}
		return networkResource(n), nil
	}
	b, _, err := d.api.LoadBalancer.GetByName(ctx, name)
	if b == nil {
		return r, notFound(err)
	}
	return balancerResource(b), nil
}

// CreateResource implements provider.ResourceDriver.
func (d *Driver) CreateResource(ctx context.Context, o fleet.ResourceOrder, manager, networkID string) error {
	labels := provider.ClusterLabels(manager, o.ClusterID)
	if o.Kind == fleet.NetworkOrder {
		_, _, err := d.api.Network.Create(ctx, networkOptions(o, labels))
		return markNotCreated(d.wrapError(ctx, err, "create network %s", o.Name))
	}
	accepted, err := d.runAction(ctx, "create load balancer "+o.Name, func() (*hcloud.Action, error) {
		result, _, err := d.api.LoadBalancer.Create(ctx, balancerOptions(o, labels, networkID))
		return result.Action, err
	})
	if accepted {
		return err
	}
	return markNotCreated(err)
}

func markNotCreated(err error) error {
	if e, ok := errors.AsType[hcloud.Error](err); ok && isRejection(e) || !provider.ExhaustedUntil(err).IsZero() {
		return &provider.NotCreatedError{Reason: provider.Rejected, Err: err}
	}
	return err
}

func networkOptions(o fleet.ResourceOrder, labels map[string]string) hcloud.NetworkCreateOpts {
	_, ipRange, _ := net.ParseCIDR(fleet.NewNetworkRange)
	_, subnet, _ := net.ParseCIDR(fleet.NewNetworkSubnet)
	return hcloud.NetworkCreateOpts{
		Name: o.Name, Labels: labels, IPRange: ipRange,
		Subnets: []hcloud.NetworkSubnet{
			{Type: hcloud.NetworkSubnetTypeCloud, IPRange: subnet, NetworkZone: hcloud.NetworkZone(o.Zone)},
		},
	}
}

// apiCheck fails for an API server without etcd, which still accepts connections and reports its version. Before Talos 1.14,
// anonymous requests get 401 in any state, so there only the manager's own probe notices. 403 comes during the start.
func apiCheck() *hcloud.LoadBalancerCreateOptsServiceHealthCheck {
	return &hcloud.LoadBalancerCreateOptsServiceHealthCheck{
		Protocol: hcloud.LoadBalancerServiceProtocolHTTP, Port: new(provider.KubernetesPort),
		Interval: new(5 * time.Second), Timeout: new(3 * time.Second), Retries: new(2),
		HTTP: &hcloud.LoadBalancerCreateOptsServiceHealthCheckHTTP{
			TLS: new(true), Path: new("/readyz"), StatusCodes: []string{"200", "401"},
		},
	}
}

func balancerOptions(o fleet.ResourceOrder, labels map[string]string, networkID string) hcloud.LoadBalancerCreateOpts {
	port := new(provider.KubernetesPort)
	opts := hcloud.LoadBalancerCreateOpts{
		Name: o.Name, Labels: labels, Location: &hcloud.Location{Name: o.Location},
		LoadBalancerType: &hcloud.LoadBalancerType{Name: provider.BalancerType},
		Services: []hcloud.LoadBalancerCreateOptsService{{
			Protocol: hcloud.LoadBalancerServiceProtocolTCP, ListenPort: port, DestinationPort: port,
			Proxyprotocol: new(false), HealthCheck: apiCheck(),
		}},
	}
	if networkID != "" {
		opts.Network = &hcloud.Network{ID: numericID(networkID)}
	}
	return opts
}

// DeleteResource implements provider.ResourceDriver.
func (d *Driver) DeleteResource(ctx context.Context, r provider.Resource) (err error) {
	switch id := numericID(r.ID); r.Kind {
	case provider.Balancer:
		_, err = d.runAction(ctx, "delete "+r.Title(), func() (*hcloud.Action, error) {
			result, _, err := d.api.LoadBalancer.DeleteWithResult(ctx, &hcloud.LoadBalancer{ID: id})
			if hcloud.IsError(err, hcloud.ErrorCodeNotFound) {
				return nil, nil // there is no action to wait for
			}
			return result.Action, err
		})
		return err
	case provider.Volume:
		_, err = d.api.Volume.Delete(ctx, &hcloud.Volume{ID: id})
	case provider.CloudNetwork:
		_, err = d.api.Network.Delete(ctx, &hcloud.Network{ID: id})
	default:
		return fleet.Errorf(fleet.Invalid, "hcloud: the manager does not delete %s", r.Title())
	}
	if hcloud.IsError(err, hcloud.ErrorCodeNotFound) {
		return nil
	}
	return d.wrapError(ctx, err, "delete %s", r.Title())
}

// SetLabels implements provider.ResourceDriver.
func (d *Driver) SetLabels(ctx context.Context, r provider.Resource, labels map[string]string) error {
	all := map[string]string{} // an update replaces all of them
	maps.Copy(all, r.Labels)
	maps.Copy(all, labels)
	return d.retryWhileLocked(ctx, func() (err error) {
		switch id := numericID(r.ID); r.Kind {
		case provider.Balancer:
			_, _, err = d.api.LoadBalancer.Update(ctx, &hcloud.LoadBalancer{ID: id}, hcloud.LoadBalancerUpdateOpts{Labels: all})
		case provider.Volume:
			_, _, err = d.api.Volume.Update(ctx, &hcloud.Volume{ID: id}, hcloud.VolumeUpdateOpts{Labels: all})
		case provider.CloudNetwork:
			_, _, err = d.api.Network.Update(ctx, &hcloud.Network{ID: id}, hcloud.NetworkUpdateOpts{Labels: all})
		default:
			return fleet.Errorf(fleet.Invalid, "hcloud: the manager does not label %s", r.Title())
		}
		return d.wrapError(ctx, err, "label %s", r.Title())
	})
}

// DetachVolume implements provider.ResourceDriver.
func (d *Driver) DetachVolume(ctx context.Context, r provider.Resource) error {
	_, err := d.runAction(ctx, "detach "+r.Title(), func() (*hcloud.Action, error) {
		action, _, err := d.api.Volume.Detach(ctx, &hcloud.Volume{ID: numericID(r.ID)})
		return action, err
	})
	return err
}

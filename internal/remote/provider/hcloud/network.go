package hcloud

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

var _ provider.NetworkDriver = (*Driver)(nil)

// Networks implements provider.NetworkDriver.
func (d *Driver) Networks(ctx context.Context) (all []provider.Network, err error) {
	networks, err := d.api.Network.All(ctx)
	if err != nil {
		return nil, d.wrapError(ctx, err, "list networks")
	}
	for _, n := range networks {
		network := provider.Network{ID: strconv.FormatInt(n.ID, 10), Name: n.Name}
		if network.Range, err = netip.ParsePrefix(n.IPRange.String()); err != nil {
			return nil, fleet.Errorf(fleet.Unavailable, "hcloud: list networks: %s has no range", n.Name)
		}
		for _, s := range n.Subnets {
			if s.Type != hcloud.NetworkSubnetTypeVSwitch {
				network.Zone = string(s.NetworkZone) // all subnets of a network are in one zone
				network.ServerSubnet, _ = netip.ParsePrefix(s.IPRange.String())
			}
		}
		all = append(all, network)
	}
	return all, nil
}

// Attachments implements provider.NetworkDriver.
func (d *Driver) Attachments(ctx context.Context, serverID string) (all []provider.Attachment, err error) {
	s, err := d.getServer(ctx, serverID)
	if err != nil {
		return nil, err
	}
	for _, n := range s.PrivateNet {
		all = append(all, provider.Attachment{NetworkID: strconv.FormatInt(n.Network.ID, 10), IP: n.IP.String(), MAC: n.MACAddress})
	}
	return all, nil
}

// LoadBalancers implements provider.NetworkDriver.
func (d *Driver) LoadBalancers(ctx context.Context) (all []provider.LoadBalancer, err error) {
	balancers, err := d.api.LoadBalancer.All(ctx)
	for _, b := range balancers {
		all = append(all, convertBalancer(b))
	}
	return all, d.wrapError(ctx, err, "list load balancers")
}

// LoadBalancer implements provider.NetworkDriver.
func (d *Driver) LoadBalancer(ctx context.Context, id string) (provider.LoadBalancer, error) {
	b, _, err := d.api.LoadBalancer.GetByID(ctx, numericID(id))
	if err != nil {
		return provider.LoadBalancer{}, d.wrapError(ctx, err, "read load balancer %s", id)
	}
	if b == nil {
		return provider.LoadBalancer{}, fleet.Errorf(fleet.NotFound, "hcloud: the project has no load balancer %s", id)
	}
	return convertBalancer(b), nil
}

// numericID parses an ID that came from the API. Anything else becomes 0, which nothing has.
func numericID(id string) int64 {
	n, _ := strconv.ParseInt(id, 10, 64)
	return n
}

func convertBalancer(b *hcloud.LoadBalancer) provider.LoadBalancer {
	out := provider.LoadBalancer{ID: strconv.FormatInt(b.ID, 10), Name: b.Name}
	if b.Location != nil {
		out.Zone = string(b.Location.NetworkZone)
	}
	for _, n := range b.PrivateNet {
		out.Networks = append(out.Networks, provider.Attachment{NetworkID: strconv.FormatInt(n.Network.ID, 10), IP: n.IP.String()})
	}
	if b.PublicNet.Enabled && b.PublicNet.IPv4.IP != nil {
		out.Address = b.PublicNet.IPv4.IP.String()
	} else if len(out.Networks) > 0 {
		out.Address = out.Networks[0].IP
	}

	for _, s := range b.Services {
		out.Services = append(out.Services, provider.BalancerService{
			ListenPort: s.ListenPort, TargetPort: s.DestinationPort, PlainTCP: s.Protocol == hcloud.LoadBalancerServiceProtocolTCP && !s.Proxyprotocol,
			HasOldCheck: s.HealthCheck.HTTP != nil && s.HealthCheck.HTTP.Path == "/version",
		})
	}
	for _, t := range b.Targets {
		out.Targets = append(out.Targets, convertTarget(t))
	}
	return out
}

func convertTarget(t hcloud.LoadBalancerTarget) provider.Target {
	target := provider.Target{Health: map[int]fleet.TargetHealth{}, Reason: map[int]string{}}
	switch {
	case t.Type == hcloud.LoadBalancerTargetTypeServer && t.Server != nil:
		target.ProviderID = strconv.FormatInt(t.Server.Server.ID, 10)
	case t.Type == hcloud.LoadBalancerTargetTypeIP && t.IP != nil:
		target.IP = t.IP.IP
	case t.LabelSelector != nil:
		target.Selector = t.LabelSelector.Selector
	}
	for _, h := range t.HealthStatus {
		target.Health[h.ListenPort] = fleet.TargetHealth(h.Status)
		switch {
		case h.HTTPStatusCode != nil:
			target.Reason[h.ListenPort] = "HTTP status " + strconv.Itoa(*h.HTTPStatusCode)
		case h.Detail != nil:
			target.Reason[h.ListenPort] = strings.ReplaceAll(string(*h.Detail), "_", " ")
		}
	}
	return target
}

// AddTarget implements provider.NetworkDriver.
func (d *Driver) AddTarget(ctx context.Context, balancerID string, t fleet.TargetAddress, private bool) error {
	b := &hcloud.LoadBalancer{ID: numericID(balancerID)}
	_, err := d.runAction(ctx, "add a target to load balancer "+balancerID, func() (a *hcloud.Action, err error) {
		if t.IP != "" {
			a, _, err = d.api.LoadBalancer.AddIPTarget(ctx, b, hcloud.LoadBalancerAddIPTargetOpts{IP: net.ParseIP(t.IP)})
			return a, err
		}
		server := &hcloud.Server{ID: numericID(t.ProviderID)}
		a, _, err = d.api.LoadBalancer.AddServerTarget(ctx, b, hcloud.LoadBalancerAddServerTargetOpts{Server: server, UsePrivateIP: &private})
		return a, err
	})
	if hcloud.IsError(err, hcloud.ErrorCodeTargetAlreadyDefined) {
		return nil
	}
	return err
}

// RemoveTarget implements provider.NetworkDriver.
func (d *Driver) RemoveTarget(ctx context.Context, balancerID string, t fleet.TargetAddress) error {
	b := &hcloud.LoadBalancer{ID: numericID(balancerID)}
	_, err := d.runAction(ctx, "remove a target from load balancer "+balancerID, func() (a *hcloud.Action, err error) {
		if t.IP != "" {
			a, _, err = d.api.LoadBalancer.RemoveIPTarget(ctx, b, net.ParseIP(t.IP))
			return a, err
		}
		a, _, err = d.api.LoadBalancer.RemoveServerTarget(ctx, b, &hcloud.Server{ID: numericID(t.ProviderID)})
		return a, err
	})
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	return err
}

// UpdateAPICheck implements provider.NetworkDriver.
func (d *Driver) UpdateAPICheck(ctx context.Context, balancerID string, listenPort int) error {
	check := apiCheck()
	options := hcloud.LoadBalancerUpdateServiceOpts{HealthCheck: &hcloud.LoadBalancerUpdateServiceOptsHealthCheck{
		Protocol: check.Protocol, Port: check.Port, Interval: check.Interval, Timeout: check.Timeout, Retries: check.Retries,
		HTTP: (*hcloud.LoadBalancerUpdateServiceOptsHealthCheckHTTP)(check.HTTP),
	}}
	_, err := d.runAction(ctx, "update the health check of load balancer "+balancerID, func() (*hcloud.Action, error) {
		a, _, err := d.api.LoadBalancer.UpdateService(ctx, &hcloud.LoadBalancer{ID: numericID(balancerID)}, listenPort, options)
		return a, err
	})
	return err
}

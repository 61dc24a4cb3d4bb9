package hetzner

import (
	"net/netip"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// healthInterval is the time until a new target is first checked. After that its health follows it at once.
const healthInterval = 15 * time.Second

// targetRequest is the body of add_target and remove_target.
type targetRequest = schema.LoadBalancerActionAddTargetRequest

// targetKey names a target. One field is set.
type targetKey struct {
	server   *cloudServer
	ip       netip.Addr
	selector string
}

type balancerTarget struct {
	targetKey
	usePrivateIP bool
	addedWall    time.Time
}

// parseTarget returns the target that a request names, or an error response.
func (b *loadBalancer) parseTarget(in targetRequest) (targetKey, response) {
	switch {
	case in.Type == "server" && in.Server != nil:
		for _, v := range b.servers() {
			if v.Number == in.Server.ID {
				return targetKey{server: v}, response{}
			}
		}
		return targetKey{}, notFound("server")
	case in.Type == "ip" && in.IP != nil:
		if ip, err := netip.ParseAddr(in.IP.IP); err == nil {
			return targetKey{ip: ip}, response{}
		}
	case in.Type == "label_selector" && in.LabelSelector != nil:
		if _, problem := parseSelector(in.LabelSelector.Selector); problem == "" && in.LabelSelector.Selector != "" {
			return targetKey{selector: in.LabelSelector.Selector}, response{}
		}
	}
	return targetKey{}, invalidField("type", "must be server, ip or label_selector, with a valid field of that name")
}

func (b *loadBalancer) servers() []*cloudServer {
	return b.cloud.projectServers(&cloudCall{project: b.project, now: b.cloud.o.Now()})
}

func (b *loadBalancer) has(key targetKey) bool {
	return slices.ContainsFunc(b.targets, func(t *balancerTarget) bool { return t.targetKey == key })
}

func (b *loadBalancer) drop(key targetKey) {
	b.targets = slices.DeleteFunc(b.targets, func(t *balancerTarget) bool { return t.targetKey == key })
}

func (b *loadBalancer) addTarget(in targetRequest) (func(), response) {
	key, errResp := b.parseTarget(in)
	t := &balancerTarget{targetKey: key, usePrivateIP: in.UsePrivateIP != nil && *in.UsePrivateIP, addedWall: time.Now()}
	switch {
	case errResp.status != 0:
	case b.has(key):
		errResp = unprocessable("target_already_defined", "the target is already defined")
	case len(b.targets) >= lb11.MaxTargets:
		errResp = limitExceeded("targets per load balancer")
	case key.ip.IsValid() && t.usePrivateIP:
		errResp = invalidField("use_private_ip", "is only for servers and label selectors")
	case (t.usePrivateIP || key.ip.IsPrivate()) && b.network == nil:
		errResp = unprocessable("load_balancer_not_attached_to_network", "the load balancer is not attached to a network")
	case key.ip.IsValid():
		errResp = b.checkTargetIP(key.ip)
	case key.server == nil:
	case key.server.location.NetworkZone != b.location.NetworkZone:
		errResp = unprocessable("network_zone_mismatch", "the server is in another network zone")
	case b.addressOf(t).IsValid():
	case t.usePrivateIP:
		errResp = unprocessable("server_not_attached_to_network", "the server is not attached to the load balancer's network")
	default:
		errResp = unprocessable("missing_ipv4", "the server has no public IPv4 address")
	}
	if errResp.status != 0 {
		return nil, errResp
	}
	return func() { b.targets = append(b.targets, t) }, response{}
}

// checkTargetIP allows only addresses of dedicated servers: public ones, and those on a vSwitch in the balancer's network.
func (b *loadBalancer) checkTargetIP(ip netip.Addr) response {
	if ip.IsPrivate() {
		if !slices.ContainsFunc(b.network.Subnets, func(s subnet) bool { return s.Type == "vswitch" && netip.MustParsePrefix(s.IPRange).Contains(ip) }) {
			return unprocessable("ip_not_in_vswitch_subnet", "the IP is not in a vSwitch subnet of the network")
		}
		return response{}
	}
	machines := b.cloud.world.Machines()
	switch i := slices.IndexFunc(machines, func(m *world.Machine) bool { return slices.Contains(m.Addresses(), ip) }); {
	case i < 0:
		return unprocessable("ip_not_owned", "the IP is not owned by the project's owner")
	case machines[i].Kind == world.Cloud:
		return unprocessable("cloud_resource_ip_not_allowed", "the IP belongs to a Cloud resource")
	}
	return response{}
}

func (b *loadBalancer) removeTarget(in targetRequest) (func(), response) {
	key, errResp := b.parseTarget(in)
	switch {
	case errResp.status != 0:
		return nil, errResp
	case !b.has(key):
		return nil, unprocessable("load_balancer_target_not_found", "target not found")
	}
	return func() { b.drop(key) }, response{}
}

// expand returns the targets for the servers that a selector matches, or the target itself.
func (b *loadBalancer) expand(targets ...*balancerTarget) (all []*balancerTarget) {
	for _, t := range targets {
		if t.selector == "" {
			all = append(all, t)
			continue
		}
		for _, v := range b.servers() {
			if selects(t.selector, v) {
				all = append(all, &balancerTarget{targetKey{server: v}, t.usePrivateIP, t.addedWall})
			}
		}
	}
	return all
}

func (b *loadBalancer) sendsTo(v *cloudServer) bool {
	return slices.ContainsFunc(b.expand(b.targets...), func(t *balancerTarget) bool { return t.server == v })
}

// addressOf returns the address at which the balancer reaches a server or an IP, or an invalid one.
func (b *loadBalancer) addressOf(t *balancerTarget) netip.Addr {
	switch {
	case t.server == nil:
		return t.ip
	case !t.usePrivateIP:
		return t.server.IPv4
	}
	for _, a := range t.server.networks {
		if b.network != nil && a.Network == b.network.ID {
			return netip.MustParseAddr(a.IP)
		}
	}
	return netip.Addr{}
}

func (b *loadBalancer) viewTarget(t *balancerTarget) schema.LoadBalancerTarget {
	v := schema.LoadBalancerTarget{UsePrivateIP: t.usePrivateIP}
	switch {
	case t.server != nil:
		v.Type, v.Server = "server", &schema.LoadBalancerTargetServer{ID: t.server.Number}
	case t.ip.IsValid():
		v.Type, v.IP = "ip", &schema.LoadBalancerTargetIP{IP: t.ip.String()}
	default:
		v.Type, v.LabelSelector = "label_selector", &schema.LoadBalancerTargetLabelSelector{Selector: t.selector}
		for _, match := range b.expand(t) {
			v.Targets = append(v.Targets, b.viewTarget(match))
		}
		return v
	}
	v.HealthStatus = []schema.LoadBalancerTargetHealthStatus{}
	for _, s := range b.services {
		status, _ := b.check(t, s)
		health := schema.LoadBalancerTargetHealthStatus{ListenPort: s.ListenPort, Status: status}
		if status == "unhealthy" {
			health.Detail = new("layer4_no_connection")
		}
		v.HealthStatus = append(v.HealthStatus, health)
	}
	return v
}

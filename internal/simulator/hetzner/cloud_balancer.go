package hetzner

import (
	"net"
	"net/http"
	"net/netip"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// lb11 is the only type of load balancer. Cloud.balancerType adds its prices.
var lb11 = schema.LoadBalancerType{
	ID: 1, Name: "lb11", Description: "LB11", MaxConnections: 10000, MaxServices: 5, MaxTargets: 25, MaxAssignedCertificates: 10,
}

func (cl *Cloud) balancerType() schema.LoadBalancerType {
	t := lb11
	for _, l := range cl.catalog.locations {
		t.Prices = append(t.Prices, schema.PricingLoadBalancerTypePrice(typePrice(l, balancerCents)))
	}
	return t
}

// loadBalancer forwards TCP from its public IPv4 address. It speaks neither HTTP nor the proxy protocol.
type loadBalancer struct {
	resourceMeta
	cloud      *Cloud
	project    *project
	location   schema.Location
	ipv4, ipv6 netip.Addr
	network    *network // nil if it is in none
	privateIP  netip.Addr
	services   []schema.LoadBalancerService
	targets    []*balancerTarget
	listeners  map[int]net.Listener // by port
	lastAction *action
	turn       int // of the round robin
}

func (cl *Cloud) balancerRoutes() []cloudRoute {
	const act = "/load_balancers/{id}/actions/"
	types := func() []listItem {
		return []listItem{{id: lb11.ID, name: lb11.Name, view: staticView(cl.balancerType())}}
	}
	return []cloudRoute{
		{"GET", "/load_balancer_types", listHandler("load_balancer_types", types)},
		{"GET", "/load_balancer_types/{id}", getHandler("load_balancer_type", types)},
		{"GET", "/load_balancers/actions", cl.listActionsByType("load_balancer")},
		{"GET", act + "{action}", cl.getAction},
		{"POST", act + "add_target", balancerAction(cl, "add_target", (*loadBalancer).addTarget)},
		{"POST", act + "remove_target", balancerAction(cl, "remove_target", (*loadBalancer).removeTarget)},
		{"POST", act + "add_service", balancerAction(cl, "add_service", (*loadBalancer).addService)},
		{"POST", act + "update_service", balancerAction(cl, "update_service", (*loadBalancer).updateService)},
		{"POST", act + "delete_service", balancerAction(cl, "delete_service", (*loadBalancer).deleteService)},
		{"POST", act + "attach_to_network", balancerAction(cl, "attach_to_network", (*loadBalancer).attach)},
		{"POST", act + "detach_from_network", balancerAction(cl, "detach_from_network", (*loadBalancer).detach)},
	}
}

// balancerAction returns the handler of an action. check returns the change to make, or nil and an error response.
func balancerAction[T any](cl *Cloud, command string, check func(*loadBalancer, T) (func(), response)) func(*cloudCall) response {
	return func(c *cloudCall) response {
		b, known := c.findResource("load_balancers", parseID(c.args[0])).(*loadBalancer)
		in, errResp, ok := decodeBody[T](c)
		switch {
		case !known:
			return notFound("load balancer")
		case !ok:
			return errResp
		case c.caller == Console: // as if it had waited for the last action
		case b.lastAction != nil && b.lastAction.finished.IsZero() && !cl.cloudFaults.QueuesActions:
			return cloudError(http.StatusLocked, "locked", "cannot perform operation because load balancer is locked")
		}
		change, errResp := check(b, in)
		if change == nil {
			return errResp
		}
		if b.lastAction = cl.startResourceAction(c, command, "load_balancer", b); b.lastAction.errorCode == "" {
			change()
		}
		return actionCreated(b.lastAction, nil)
	}
}

// balancerRequest is the part of POST /load_balancers that the simulator reads.
type balancerRequest struct {
	Name     string                                       `json:"name"`
	Type     schema.IDOrName                              `json:"load_balancer_type"`
	Location string                                       `json:"location"`
	Network  int64                                        `json:"network"`
	Services []schema.LoadBalancerActionAddServiceRequest `json:"services"`
	Targets  []targetRequest                              `json:"targets"`
}

func (cl *Cloud) newLoadBalancer(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[balancerRequest](c)
	loc, known := cl.catalog.findLocation(in.Location)
	switch {
	case !ok:
		return nil, errResp
	case !known:
		return nil, invalidField("location", "unknown location")
	case !refersTo(in.Type, lb11.ID, lb11.Name):
		return nil, invalidField("load_balancer_type", "unknown load balancer type")
	case c.limits.LoadBalancers != 0 && len(c.balancers()) >= c.limits.LoadBalancers:
		return nil, projectLimitExceeded("load_balancer_limit", "load balancer limit reached")
	}
	ipv4, ipv6 := cl.o.Addresses(meta.ID)
	b := &loadBalancer{resourceMeta: meta, cloud: cl, project: c.project, location: loc, ipv4: ipv4, ipv6: ipv6.Addr().Next()}
	b.listeners = map[int]net.Listener{}
	cl.world.Net.SetUp(ipv4)
	apply := func(change func(), refusal response) {
		if change == nil && errResp.status == 0 {
			errResp = refusal
		}
		if errResp.status == 0 {
			change()
		}
	}
	if in.Network != 0 {
		apply(b.attach(schema.LoadBalancerActionAttachToNetworkRequest{Network: in.Network}))
	}
	for _, s := range in.Services {
		apply(b.addService(s))
	}
	for _, t := range in.Targets {
		apply(b.addTarget(t))
	}
	if errResp.status != 0 {
		b.close()
		return nil, errResp
	}
	return b, response{}
}

func (b *loadBalancer) attach(in schema.LoadBalancerActionAttachToNetworkRequest) (func(), response) {
	n, known := b.project.findResource("networks", in.Network).(*network)
	switch {
	case !known:
		return nil, notFound("network")
	case b.network != nil:
		return nil, unprocessable("load_balancer_already_attached", "the load balancer is already attached to a network")
	case len(n.Subnets) > 0 && n.Subnets[0].NetworkZone != b.location.NetworkZone:
		return nil, unprocessable("no_subnet_available", "no subnet in the load balancer's network zone")
	}
	ip, found := n.findFreeIP(in.IP, b.project.usedIPs(n))
	if !found {
		return nil, unprocessable("no_subnet_available", "no free address in the network")
	}
	return func() { b.network, b.privateIP = n, netip.MustParseAddr(ip) }, response{}
}

func (b *loadBalancer) detach(in schema.LoadBalancerActionDetachFromNetworkRequest) (func(), response) {
	if b.network == nil || b.network.ID != in.Network {
		return nil, unprocessable("load_balancer_not_attached_to_network", "the load balancer is not in this network")
	}
	return func() { b.network = nil }, response{}
}

func (b *loadBalancer) view([]*cloudServer) any {
	v := schema.LoadBalancer{
		ID: b.ID, Name: b.Name, Labels: b.Labels, Created: b.Created, Location: b.location, IncludedTraffic: 20 << 40,
		LoadBalancerType: b.cloud.balancerType(), Protection: schema.LoadBalancerProtection{Delete: b.protected},
		Algorithm: schema.LoadBalancerAlgorithm{Type: "round_robin"}, PrivateNet: []schema.LoadBalancerPrivateNet{},
		Services: append([]schema.LoadBalancerService{}, b.services...), Targets: []schema.LoadBalancerTarget{},
		PublicNet: schema.LoadBalancerPublicNet{
			Enabled: true, IPv4: schema.LoadBalancerPublicNetIPv4{IP: b.ipv4.String()}, IPv6: schema.LoadBalancerPublicNetIPv6{IP: b.ipv6.String()},
		},
	}
	if b.network != nil {
		v.PrivateNet = append(v.PrivateNet, schema.LoadBalancerPrivateNet{Network: b.network.ID, IP: b.privateIP.String()})
	}
	for _, t := range b.targets {
		v.Targets = append(v.Targets, b.viewTarget(t))
	}
	return v
}

func (p *project) balancers() (all []*loadBalancer) {
	for _, res := range p.resources["load_balancers"] {
		all = append(all, res.(*loadBalancer))
	}
	return all
}

// balancerIDs never returns nil, which would be sent as null.
func (p *project) balancerIDs(matches func(*loadBalancer) bool) []int64 {
	ids := []int64{}
	for _, b := range p.balancers() {
		if matches(b) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func unprocessable(code, message string) response {
	return cloudError(http.StatusUnprocessableEntity, code, message)
}

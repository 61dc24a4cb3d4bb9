package hetzner

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The methods in this file do what a person does at Hetzner's web console. They use no calls of the project's budget and meet no
// injected Fault. They set the stage for tests and demos, and panic if Hetzner refuses.

// atConsole calls f under the lock.
func (cl *Cloud) atConsole(token string, f func(*cloudCall)) {
	cl.WithLock(func() { f(&cloudCall{project: cl.projects[token], now: cl.o.Now(), caller: Console}) })
}

func (cl *Cloud) atConsoleOf(m *world.Machine, f func(*cloudCall, *cloudServer)) {
	cl.atConsole(m.Project, func(c *cloudCall) { f(c, cl.serverFor(c, m)) })
}

// submit passes a request to a handler.
func (c *cloudCall) submit(handle func(*cloudCall) response, request any) {
	c.body, _ = json.Marshal(request) // the library's types
	if resp := handle(c); resp.status >= http.StatusBadRequest {
		panic(fmt.Sprintf("the console refuses %s: %s", c.body, resp.encode()))
	}
}

// OrderServer creates a cx23 in fsn1 that starts with a stock system. Labels may be nil.
func (cl *Cloud) OrderServer(token, name string, labels map[string]string) (m *world.Machine) {
	cl.atConsole(token, func(c *cloudCall) {
		c.submit(cl.createServer, schema.ServerCreateRequest{
			Name: name, ServerType: schema.IDOrName{Name: "cx23"}, Image: schema.IDOrName{Name: DefaultImage}, Location: "fsn1", Labels: &labels,
		})
		m = c.ledger[len(c.ledger)-1].server.Machine
	})
	return m
}

// DeleteServer deletes a server, even one that is busy or protected.
func (cl *Cloud) DeleteServer(m *world.Machine) {
	cl.atConsoleOf(m, func(c *cloudCall, v *cloudServer) {
		v.protected, v.runningAction = false, nil
		cl.deleteServer(c, v)
	})
}

// Protect sets or lifts a server's protection against delete and rebuild.
func (cl *Cloud) Protect(m *world.Machine, protected bool) {
	cl.atConsoleOf(m, func(_ *cloudCall, v *cloudServer) { v.protected = protected })
}

// SetLabels replaces all labels of a server.
func (cl *Cloud) SetLabels(m *world.Machine, labels map[string]string) {
	cl.atConsoleOf(m, func(c *cloudCall, v *cloudServer) {
		v.labels = cloneLabels(labels)
		cl.enforceLater(v, c.firewallsOf(v)...)
	})
}

// KeepPrimaryIPv4 clears auto_delete of a server's IPv4 address, which then outlives it.
func (cl *Cloud) KeepPrimaryIPv4(m *world.Machine) {
	cl.atConsoleOf(m, func(_ *cloudCall, v *cloudServer) { v.keepsIPv4 = true })
}

// AddVolume attaches a new volume to a server. The machine gets no disk for it.
func (cl *Cloud) AddVolume(m *world.Machine, name string, gb int) (id int64) {
	cl.atConsoleOf(m, func(c *cloudCall, v *cloudServer) {
		id = cl.submitResource(c, "volumes", schema.VolumeCreateRequest{Name: name, Size: gb, Server: &v.Number})
	})
	return id
}

// AddFloatingIP assigns a new floating IPv4 address to a server. Nothing answers at it.
func (cl *Cloud) AddFloatingIP(m *world.Machine, name string) (id int64) {
	cl.atConsoleOf(m, func(c *cloudCall, v *cloudServer) {
		id = cl.newID()
		ip, _ := cl.o.Addresses(id)
		c.floatingIPs = append(c.floatingIPs, schema.FloatingIP{
			ID: id, Name: name, IP: ip.String(), Type: "ipv4", Server: new(v.Number), HomeLocation: v.location,
			DNSPtr: []schema.FloatingIPDNSPtr{}, Labels: map[string]string{}, Created: apiTime(c.now),
		})
	})
	return id
}

// AddSnapshot takes a snapshot of a server that compresses to the given size. No server can be created from it.
func (cl *Cloud) AddSnapshot(m *world.Machine, description string, gb float32) (id int64) {
	cl.atConsoleOf(m, func(c *cloudCall, v *cloudServer) {
		id = cl.newID()
		c.snapshots = append(c.snapshots, schema.Image{
			ID: id, Type: "snapshot", Status: "available", Description: description, ImageSize: &gb, DiskSize: float32(v.serverType.Disk),
			Created: new(apiTime(c.now)), CreatedFrom: &schema.ImageCreatedFrom{ID: v.Number, Name: v.name}, OSFlavor: "unknown",
			Architecture: v.serverType.Architecture, Labels: map[string]string{},
		})
	})
	return id
}

// AddNetwork creates the network 10.0.0.0/16 with the subnet 10.0.1.0/24 in a zone, such as eu-central.
func (cl *Cloud) AddNetwork(token, name, zone string) (id int64) {
	cl.atConsole(token, func(c *cloudCall) {
		id = cl.submitResource(c, "networks", schema.NetworkCreateRequest{
			Name: name, IPRange: "10.0.0.0/16", Subnets: []schema.NetworkSubnet{{Type: "cloud", IPRange: "10.0.1.0/24", NetworkZone: zone}},
		})
	})
	return id
}

// submitResource creates a resource and returns its ID.
func (cl *Cloud) submitResource(c *cloudCall, plural string, request any) int64 {
	c.submit(cl.createResourceHandler(cl.resourceKind(plural)), request)
	return c.resources[plural][len(c.resources[plural])-1].meta().ID
}

func (cl *Cloud) resourceKind(plural string) resourceKind {
	kinds := cl.resourceKinds()
	return kinds[slices.IndexFunc(kinds, func(k resourceKind) bool { return k.plural == plural })]
}

// AddVSwitchSubnet couples a vSwitch to a network in eu-central, with a range such as 10.0.2.0/24.
func (cl *Cloud) AddVSwitchSubnet(token string, networkID, vSwitchID int64, ipRange string) {
	cl.atConsole(token, func(c *cloudCall) {
		c.args = []string{fmt.Sprint(networkID)}
		c.submit(cl.addSubnet, schema.NetworkSubnet{Type: "vswitch", IPRange: ipRange, NetworkZone: europe, VSwitchID: vSwitchID})
	})
}

// AttachToNetwork attaches a server to a network at once, and returns its address there.
func (cl *Cloud) AttachToNetwork(m *world.Machine, networkID int64) (ip netip.Addr) {
	cl.atConsoleOf(m, func(c *cloudCall, v *cloudServer) {
		c.submit(func(c *cloudCall) response {
			resp, _ := cl.tryAttachNetwork(c, v, networkID, nil)
			return resp
		}, networkID)
		ip = netip.MustParseAddr(v.networks[len(v.networks)-1].IP)
	})
	return ip
}

// AddLoadBalancer creates a load balancer in fsn1 without targets, with a TCP service for each port. networkID may be 0.
func (cl *Cloud) AddLoadBalancer(token, name string, networkID int64, ports ...int) (id int64, ipv4 netip.Addr) {
	in := balancerRequest{Name: name, Type: schema.IDOrName{Name: lb11.Name}, Location: "fsn1", Network: networkID}
	for _, port := range ports {
		in.Services = append(in.Services, schema.LoadBalancerActionAddServiceRequest{Protocol: "tcp", ListenPort: &port, DestinationPort: &port})
	}
	cl.atConsole(token, func(c *cloudCall) {
		id = cl.submitResource(c, "load_balancers", in)
		ipv4 = c.findResource("load_balancers", id).(*loadBalancer).ipv4
	})
	return id, ipv4
}

// Targets returns the health of a load balancer's targets in its first service, by server name or IP: healthy, unhealthy or unknown.
func (cl *Cloud) Targets(token string, balancerID int64) map[string]string {
	all := map[string]string{}
	cl.atConsole(token, func(c *cloudCall) {
		b := c.findResource("load_balancers", balancerID).(*loadBalancer)
		for _, t := range b.expand(b.targets...) {
			name := t.ip.String()
			if t.server != nil {
				name = t.server.name
			}
			if all[name] = "unknown"; len(b.services) > 0 {
				all[name], _ = b.check(t, b.services[0])
			}
		}
	})
	return all
}

// Submit does what an API request does, such as "POST /volumes/7/actions/detach". The body may be nil.
func (cl *Cloud) Submit(token, method, path string, body any) {
	if err := cl.Call(token, method, path, body, nil); err != nil {
		panic(err)
	}
}

// Call is like Submit, but returns a refusal, and decodes the response into out unless that is nil.
func (cl *Cloud) Call(token, method, path string, body, out any) error {
	u, err := url.Parse("/v1" + path)
	if err != nil {
		return err
	}
	_, route, args := cl.findRoute(&http.Request{Method: method, URL: u})
	cl.atConsole(token, func(c *cloudCall) {
		if c.project == nil || c.Token != token && method != http.MethodGet {
			err = fmt.Errorf("%s %s: unauthorized", method, path)
			return
		}
		c.args, c.query = args, u.Query()
		c.body, _ = json.Marshal(body) // the library's types
		if resp := route.handle(c); resp.status >= http.StatusBadRequest {
			err = fmt.Errorf("%s %s: %s", method, path, resp.encode())
		} else if out != nil {
			err = json.Unmarshal(resp.encode(), out)
		}
	})
	return err
}

// LoadBalancers returns a project's load balancers.
func (cl *Cloud) LoadBalancers(token string) []schema.LoadBalancer {
	return viewAll[schema.LoadBalancer](cl, token, "load_balancers")
}

// Volumes returns a project's volumes.
func (cl *Cloud) Volumes(token string) []schema.Volume {
	return viewAll[schema.Volume](cl, token, "volumes")
}

// Networks returns a project's networks.
func (cl *Cloud) Networks(token string) []schema.Network {
	return viewAll[schema.Network](cl, token, "networks")
}

// viewAll copies the views through JSON, because they point into the state.
func viewAll[T any](cl *Cloud, token, plural string) (all []T) {
	cl.atConsole(token, func(c *cloudCall) {
		var views []any
		for _, res := range c.resources[plural] {
			views = append(views, res.view(cl.projectServers(c)))
		}
		if err := json.Unmarshal(okResponse(views).encode(), &all); err != nil {
			panic(err)
		}
	})
	return all
}

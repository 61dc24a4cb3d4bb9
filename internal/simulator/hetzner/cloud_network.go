package hetzner

import (
	"net/netip"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// usedIPs returns the addresses of the servers and load balancers in a network.
func (p *project) usedIPs(n *network) map[string]bool {
	used := map[string]bool{}
	for _, v := range p.servers {
		for _, a := range v.networks {
			used[a.IP] = used[a.IP] || a.Network == n.ID
		}
	}
	for _, b := range p.balancers() {
		if b.network == n {
			used[b.privateIP.String()] = true
		}
	}
	return used
}

// plugNICs gives the machine a network card for each of the server's networks.
func (p *project) plugNICs(v *cloudServer) {
	var all []world.PrivateNIC
	for _, a := range v.networks {
		n := p.findResource("networks", a.Network).(*network)
		nic := world.PrivateNIC{MAC: a.MACAddress, Address: netip.MustParseAddr(a.IP), Network: n.ipRange, NetworkID: n.ID}
		nic.VSwitchID, nic.VSwitchSubnet = n.coupling()
		all = append(all, nic)
	}
	v.SetPrivateNICs(all)
}

const (
	attachCommand = "attach_to_network"
	attachTime    = 7 * time.Second // measured: 1.8 to 7.6 s
)

// startAttachAction completes an attachment whose address is reserved. As at Hetzner, only the network lists the action, and the
// server shows the address only afterwards.
func (cl *Cloud) startAttachAction(c *cloudCall, v *cloudServer, networkID int64) (a *action) {
	v.attaching = append(v.attaching, networkID)
	targets := []schema.ActionResourceReference{v.actionResource(), {ID: networkID, Type: "network"}}
	return cl.startActionAfter(v.lastAction, c, attachCommand, attachTime, targets, func() {}, func() {
		v.attaching = slices.DeleteFunc(v.attaching, func(id int64) bool { return id == networkID })
		if a.errorCode != "" {
			c.leaveNetwork(v, networkID)
		}
	})
}

func (s *cloudServer) attachedNetworks() []schema.ServerPrivateNet {
	isPending := func(n schema.ServerPrivateNet) bool { return slices.Contains(s.attaching, n.Network) }
	return slices.DeleteFunc(append([]schema.ServerPrivateNet{}, s.networks...), isPending)
}

func (cl *Cloud) listNetworkActions(c *cloudCall) response {
	target := schema.ActionResourceReference{ID: parseID(c.args[0]), Type: "network"}
	if c.findResource("networks", target.ID) == nil {
		return notFound("network")
	}
	return listResponse(c, "actions", c.actionItems(func(a *action) bool { return slices.Contains(a.targets, target) }))
}

func (p *project) leaveNetwork(v *cloudServer, id int64) {
	v.networks = slices.DeleteFunc(v.networks, func(a schema.ServerPrivateNet) bool { return a.Network == id })
	p.plugNICs(v)
}

// tryAddSubnet returns an error response and true if the subnet does not fit.
func (n *network) tryAddSubnet(s schema.NetworkSubnet) (response, bool) {
	r, err := netip.ParsePrefix(s.IPRange)
	switch {
	case err != nil || !n.ipRange.Contains(r.Addr()):
		return invalidField("subnets", "is not inside of the network"), true
	case slices.ContainsFunc(n.Subnets, func(o subnet) bool { return netip.MustParsePrefix(o.IPRange).Overlaps(r) }):
		return invalidField("subnets", "overlaps another subnet"), true
	case len(n.Subnets) > 0 && n.Subnets[0].NetworkZone != s.NetworkZone:
		return invalidField("network_zone", "all subnets must be in one network zone"), true
	}
	if problem := n.couplingProblem(s); problem != "" {
		return invalidField("vswitch_id", problem), true
	}
	s.Gateway = n.ipRange.Addr().Next().String() // the whole network's gateway
	next := subnet{NetworkSubnet: s}
	if s.VSwitchID != 0 {
		next.VSwitchID = &s.VSwitchID
	}
	n.Subnets = append(n.Subnets, next)
	return response{}, false
}

func (cl *Cloud) addSubnet(c *cloudCall) response {
	n, known := c.findResource("networks", parseID(c.args[0])).(*network)
	in, errResp, ok := decodeBody[schema.NetworkSubnet](c)
	switch {
	case !known:
		return notFound("network")
	case !ok:
		return errResp
	}
	if resp, refused := n.tryAddSubnet(in); refused {
		return resp
	}
	for _, v := range c.servers {
		c.plugNICs(v)
	}
	return actionCreated(cl.startAction(c, "add_subnet", time.Second, []schema.ActionResourceReference{{ID: n.ID, Type: "network"}}, func() {}, func() {}), nil)
}

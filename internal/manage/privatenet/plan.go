package privatenet

import (
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Plan describes how a server reaches the Cloud network of its cluster.
type Plan struct {
	Address string        // "" if the server stays outside
	VSwitch fleet.VSwitch // zero unless the manager configures a VLAN
	Subnet  netip.Prefix  // of VSwitch

	cluster cluster
	mac     string // of a Cloud server's private interface
	couples bool   // Subnet does not exist yet
}

// Plan changes nothing. It refuses a server that could not reach the other nodes. s need not be saved.
func (j Joiner) Plan(ctx context.Context, s fleet.Server) (p Plan, err error) {
	if p.cluster, err = j.loadCluster(ctx, s.Assignment.ClusterID, s); err != nil || !p.cluster.required {
		return p, err
	}
	configured, err := j.configuredNetwork(ctx, s)
	switch c := p.cluster; {
	case err != nil:
	case c.AwaitsNetwork():
		err = p.refuse(s, "the network does not exist yet").
			WithHint("create the cluster's Cloud servers first: %s", fleet.Command("up", c.Name))
	case s.Provider == fleet.HetznerCloud:
		err = j.planCloudServer(ctx, &p, s)
	default:
		err = j.planDedicatedServer(ctx, &p, s, configured.Addresses)
	}
	if fleet.KindOf(err) == fleet.Refused && j.allUseKubeSpan(ctx, p.cluster) {
		return Plan{cluster: p.cluster}, nil
	}
	return p, err
}

// allUseKubeSpan reports whether a tunnel leads to the private addresses of all members.
func (j Joiner) allUseKubeSpan(ctx context.Context, c cluster) bool {
	return !slices.ContainsFunc(c.members, func(s fleet.Server) bool {
		n, err := j.configuredNetwork(ctx, s)
		return err != nil || !n.KubeSpan
	})
}

func (p *Plan) refuse(s fleet.Server, reason fleet.Message) *fleet.Error {
	return fleet.Errorf(fleet.Refused, "server %s cannot reach Cloud network %s, which the nodes of cluster %s use: %s",
		s.Name, p.cluster.CloudNetwork, p.cluster.Name, reason)
}

// refuseForGood is refuse for a server that no setting can connect.
func (p *Plan) refuseForGood(s fleet.Server, reason fleet.Message) error {
	return p.refuse(s, reason).WithHint("order a Cloud server for the cluster instead: %s",
		fleet.Command("server create", "", "--cluster", p.cluster.Name, "--type", "TYPE", "--location", "LOCATION"))
}

func (j Joiner) planCloudServer(ctx context.Context, p *Plan, s fleet.Server) error {
	link := p.cluster.Cloud.Network
	if s.AccountID != link.AccountID {
		return p.refuseForGood(s, "it is in another project")
	}
	driver, err := j.driver(ctx, p.cluster)
	if err != nil {
		return err
	}
	attachments, err := driver.Attachments(ctx, s.ProviderID)
	if err != nil {
		return err
	}
	for _, a := range attachments {
		if a.NetworkID == link.ID {
			p.Address, p.mac = a.IP, a.MAC
			return nil
		}
	}
	return p.refuse(s, "it is not attached").WithHint("if it is in zone %s, attach it in the Hetzner Console, or run: "+
		"hcloud server attach-to-network %s --network %s", link.Zone, s.ProviderID, link.ID)
}

func (j Joiner) planDedicatedServer(ctx context.Context, p *Plan, s fleet.Server, static []netip.Addr) error {
	c := p.cluster
	subnets, err := j.subnets(ctx, c)
	if err != nil {
		return err
	}
	own := slices.IndexFunc(static, subnets.VSwitch.Contains)
	if own >= 0 {
		s.Assignment.PrivateIP = static[own].String()
	}
	hasOwnVLAN := own >= 0 && (s.Provider == fleet.Manual || s.VSwitchID != "" && c.VSwitchID == "")

	switch {
	case hasOwnVLAN:
		p.Address = s.Assignment.PrivateIP
		return nil
	case s.Provider != fleet.HetznerRobot:
		return p.refuseForGood(s, "it is not in a Hetzner account")
	case c.Cloud.Network.Zone != provider.VSwitchZone:
		return p.refuseForGood(s, "only networks in "+provider.VSwitchZone+" can be coupled with a vSwitch")
	case c.VSwitchID == "":
		return p.refuse(s, "the cluster has no vSwitch").
			WithHint("create one at https://robot.hetzner.com/vswitch, and run `%s`. Then %s",
				fleet.Command("server sync", ""), p.setVSwitchHint())
	case c.saved.IsValid() && c.PrivateMTU > firewall.VSwitchMTU:
		return p.refuse(s, "the cluster's MTU is too large for a vSwitch").
			WithHint("run `%s`, then apply the change and reboot the nodes",
				fleet.Command("cluster update", c.Name, "--private-mtu", "1400"))
	}

	if p.VSwitch, err = j.Store.VSwitch(ctx, c.VSwitchID); err != nil {
		return err
	}
	if err := p.checkVSwitch(s); err != nil {
		return err
	}
	if err := p.chooseSubnet(s, subnets); err != nil {
		return err
	}
	return p.chooseAddress(s)
}

func (p *Plan) setVSwitchHint() fleet.Advice {
	return fleet.Advicef("find its ID with `%s`, and set it: %s",
		fleet.Command("vswitch list", ""), fleet.Command("cluster update", p.cluster.Name, "--vswitch", "ID"))
}

func (p *Plan) checkVSwitch(s fleet.Server) error {
	switch v := p.VSwitch; {
	case !v.MissingAt.IsZero():
		return p.refuse(s, "the cluster's vSwitch no longer exists").WithHint("choose another: %s", p.setVSwitchHint())
	case v.AccountID != s.AccountID:
		return p.refuseForGood(s, "the cluster's vSwitch is in another account")
	case s.VSwitchID != "" && s.VSwitchID != v.ID:
		return p.refuse(s, "it is in another vSwitch").
			WithHint("move it: %s", fleet.Command("server vswitch", s.Ref(), v.ID))
	}
	return nil
}

func (p *Plan) chooseSubnet(s fleet.Server, subnets provider.Subnets) error {
	c, free := p.cluster, freeSubnet(p.cluster.network, subnets.All)
	switch {
	case subnets.VSwitchID == p.VSwitch.ProviderID:
		p.Subnet = subnets.VSwitch
	case subnets.VSwitchID != "":
		return p.refuse(s, fleet.Messagef("the network is coupled with another vSwitch, number %s", subnets.VSwitchID)).
			WithHint("%s", p.setVSwitchHint())
	case !free.IsValid():
		return p.refuse(s, "the network has no free /24 for a vSwitch").
			WithHint("in the Hetzner Console, add a smaller subnet for vSwitch %s", p.VSwitch.Name)
	case subnets.ClusterID != c.ID: // the user's network may serve other systems, which a coupling would expose
		return p.refuse(s, fleet.Messagef("the network is not coupled with vSwitch %s", p.VSwitch.Name)).
			WithHint("hcloud network add-subnet %s --type vswitch --vswitch-id %s --network-zone %s --ip-range %s",
				c.Cloud.Network.ID, p.VSwitch.ProviderID, provider.VSwitchZone, free)
	default:
		p.Subnet, p.couples = free, true
	}
	return nil
}

// freeSubnet returns an unused /24, or an invalid prefix. It skips the first, which has the network's gateway.
func freeSubnet(network netip.Prefix, used []netip.Prefix) netip.Prefix {
	for ip := network.Addr().As4(); ip[2] < 255; {
		ip[2]++
		subnet := netip.PrefixFrom(netip.AddrFrom4(ip), 24)
		if network.Contains(subnet.Addr()) && !slices.ContainsFunc(used, subnet.Overlaps) {
			return subnet
		}
	}
	return netip.Prefix{}
}

func (p *Plan) chooseAddress(s fleet.Server) error {
	if p.Address = s.Assignment.PrivateIP; p.Accepts(p.Address) {
		return nil
	}
	free := p.gateway().Next()
	for slices.ContainsFunc(p.cluster.members, func(m fleet.Server) bool { return usesAddress(m, free) }) {
		free = free.Next()
	}
	switch {
	case !p.Accepts(free.String()):
		return p.refuseForGood(s, fleet.Messagef("the vSwitch subnet %s is full", p.Subnet))
	case p.Address != "":
		return p.refuse(s, fleet.Messagef("%s is not a host address in the vSwitch subnet %s", p.Address, p.Subnet)).
			WithHint("%s", fleet.Command("server assign", s.Ref(),
				"--cluster", p.cluster.Name, "--role", string(s.Assignment.Role), "--private-ip", free.String()))
	}
	p.Address = free.String()
	return nil
}

func usesAddress(s fleet.Server, a netip.Addr) bool {
	isObserved := s.Observed != nil && s.Observed.Network != nil && slices.Contains(s.Observed.Network.Addresses, a)
	return isObserved || s.HasAddress(a.String())
}

// Accepts reports whether an address is a host address in the vSwitch subnet.
func (p *Plan) Accepts(address string) bool {
	a, err := netip.ParseAddr(address)
	return err == nil && p.gateway().Less(a) && p.Subnet.Contains(a.Next())
}

func (p *Plan) gateway() netip.Addr { return p.Subnet.Addr().Next() }

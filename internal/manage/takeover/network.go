package takeover

import (
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
)

// detectPrivateNetwork finds the private network that all nodes share, each node's address in it, and its vSwitch. New nodes get an
// address from it, and a replacement gets the old server's address. If the network is ambiguous, nothing is recorded.
func (ad *adoption) detectPrivateNetwork(ctx context.Context) error {
	configured, vips := make([][]extract.Network, len(ad.nodes)), []netip.Addr{}
	for i, n := range ad.nodes {
		var err error
		if configured[i], err = extract.Networks(n.Config); err != nil {
			return err
		}
		shared, err := extract.VIPs(n.Config)
		if err != nil {
			return err
		}
		vips = append(vips, shared...)
	}

	for _, network := range configured[0] {
		addresses, vlan := ad.addressesIn(network.Prefix, configured, vips)
		if addresses == nil {
			continue
		}
		ad.Cluster.PrivateNetwork = network.Prefix.String()
		for i, ip := range addresses {
			ad.Servers[i].Assignment.PrivateIP = ip.String()
		}
		return ad.detectVSwitch(ctx, vlan)
	}
	return nil
}

// addressesIn returns each node's address in a network, and the VLAN. It returns nil unless every node has exactly one address there.
func (ad *adoption) addressesIn(network netip.Prefix, configured [][]extract.Network, vips []netip.Addr) (addresses []netip.Addr, vlan int) {
	for i, n := range ad.nodes {
		candidates := slices.Clone(n.Addresses)
		for _, nodeNetwork := range configured[i] {
			if nodeNetwork.Address.IsValid() && network.Contains(nodeNetwork.Address) {
				candidates, vlan = append(candidates, nodeNetwork.Address), max(vlan, nodeNetwork.VLAN)
			}
		}
		candidates = slices.DeleteFunc(candidates, func(ip netip.Addr) bool { return !network.Contains(ip) || slices.Contains(vips, ip) })
		slices.SortFunc(candidates, netip.Addr.Compare)
		if candidates = slices.Compact(candidates); len(candidates) != 1 || slices.Contains(addresses, candidates[0]) {
			return nil, 0
		}
		addresses = append(addresses, candidates[0])
	}
	return addresses, vlan
}

func (ad *adoption) detectVSwitch(ctx context.Context, vlan int) error {
	if vlan == 0 {
		return nil
	}
	all, err := ad.m.Store.VSwitches(ctx, "")
	if err != nil {
		return err
	}
	for _, v := range all {
		switch {
		case v.VLAN != vlan || !v.MissingAt.IsZero():
		case ad.Cluster.VSwitchID != "": // ambiguous: two accounts use this VLAN
			ad.Cluster.VSwitchID = ""
			return nil
		default:
			ad.Cluster.VSwitchID = v.ID
		}
	}
	return nil
}

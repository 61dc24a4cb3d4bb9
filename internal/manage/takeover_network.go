package manage

import (
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
)

// readNetwork finds the private network that all nodes share, each node's address in it, and its vSwitch. New nodes get an
// address from it, and a replacement gets the old server's address. If the network is ambiguous, nothing is recorded.
func (w *adoption) readNetwork(ctx context.Context) error {
	named, vips := make([][]takeover.Network, len(w.nodes)), []netip.Addr{}
	for i, n := range w.nodes {
		var err error
		if named[i], err = takeover.Networks(n.Config); err != nil {
			return err
		}
		shared, err := takeover.VIPs(n.Config)
		if err != nil {
			return err
		}
		vips = append(vips, shared...)
	}

	for _, of := range named[0] {
		addresses, vlan := w.addressesIn(of.Prefix, named, vips)
		if addresses == nil {
			continue
		}
		w.Cluster.PrivateNetwork = of.Prefix.String()
		for i, at := range addresses {
			w.Servers[i].Assignment.PrivateIP = at.String()
		}
		return w.readVSwitch(ctx, vlan)
	}
	return nil
}

// addressesIn returns each node's address in a network, and the VLAN. It returns nil unless every node has exactly one address there.
func (w *adoption) addressesIn(network netip.Prefix, named [][]takeover.Network, vips []netip.Addr) (addresses []netip.Addr, vlan int) {
	for i, n := range w.nodes {
		has := slices.Clone(n.Addresses)
		for _, of := range named[i] {
			if of.Address.IsValid() && network.Contains(of.Address) {
				has, vlan = append(has, of.Address), max(vlan, of.VLAN)
			}
		}
		has = slices.DeleteFunc(has, func(at netip.Addr) bool { return !network.Contains(at) || slices.Contains(vips, at) })
		slices.SortFunc(has, netip.Addr.Compare)
		if has = slices.Compact(has); len(has) != 1 || slices.Contains(addresses, has[0]) {
			return nil, 0
		}
		addresses = append(addresses, has[0])
	}
	return addresses, vlan
}

func (w *adoption) readVSwitch(ctx context.Context, vlan int) error {
	if vlan == 0 {
		return nil
	}
	all, err := w.m.Store.VSwitches(ctx, "")
	if err != nil {
		return err
	}
	for _, v := range all {
		switch {
		case v.VLAN != vlan || !v.MissingAt.IsZero():
		case w.Cluster.VSwitchID != "": // ambiguous: two accounts use this VLAN
			w.Cluster.VSwitchID = ""
			return nil
		default:
			w.Cluster.VSwitchID = v.ID
		}
	}
	return nil
}

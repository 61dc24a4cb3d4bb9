package hcloud

import (
	"context"
	"net"
	"net/netip"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

var _ provider.SubnetDriver = (*Driver)(nil)

// Subnets implements provider.SubnetDriver.
func (d *Driver) Subnets(ctx context.Context, networkID string) (out provider.Subnets, err error) {
	n, _, err := d.api.Network.GetByID(ctx, numericID(networkID))
	if err != nil {
		return out, d.wrapError(ctx, err, "read network %s", networkID)
	}
	if n == nil {
		return out, fleet.Errorf(fleet.NotFound, "hcloud: the project has no network %s", networkID)
	}

	out.ClusterID = n.Labels[provider.ClusterLabel]
	for _, s := range n.Subnets {
		subnet, err := netip.ParsePrefix(s.IPRange.String())
		if err != nil {
			return out, fleet.Errorf(fleet.Unavailable, "hcloud: a subnet of network %s has no range", n.Name)
		}
		out.All = append(out.All, subnet)
		if s.Type == hcloud.NetworkSubnetTypeVSwitch {
			out.VSwitch, out.VSwitchID = subnet, strconv.FormatInt(s.VSwitchID, 10)
		}
	}
	return out, nil
}

// AddVSwitchSubnet implements provider.SubnetDriver.
func (d *Driver) AddVSwitchSubnet(ctx context.Context, networkID, vswitchID string, subnet netip.Prefix) error {
	opts := hcloud.NetworkAddSubnetOpts{Subnet: hcloud.NetworkSubnet{
		Type: hcloud.NetworkSubnetTypeVSwitch, NetworkZone: provider.VSwitchZone, VSwitchID: numericID(vswitchID),
		IPRange: &net.IPNet{IP: subnet.Addr().AsSlice(), Mask: net.CIDRMask(subnet.Bits(), subnet.Addr().BitLen())},
	}}
	_, err := d.runAction(ctx, "couple network "+networkID+" with vSwitch "+vswitchID, func() (*hcloud.Action, error) {
		action, _, err := d.api.Network.AddSubnet(ctx, &hcloud.Network{ID: numericID(networkID)}, opts)
		return action, err
	})
	return err
}

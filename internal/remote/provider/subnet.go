package provider

import (
	"context"
	"net/netip"
)

// VSwitchZone is the only network zone in which a network can be coupled with a vSwitch.
const VSwitchZone = "eu-central"

// SubnetDriver is a NetworkDriver that can couple its networks with vSwitches.
type SubnetDriver interface {
	NetworkDriver
	Subnets(ctx context.Context, networkID string) (Subnets, error)
	AddVSwitchSubnet(ctx context.Context, networkID, vswitchID string, subnet netip.Prefix) error
}

// Subnets describes how a network is divided.
type Subnets struct {
	All       []netip.Prefix
	VSwitch   netip.Prefix // a network has at most one vSwitch subnet
	VSwitchID string       // at the provider; "" if the network is not coupled
	ClusterID string       // the cluster for which a manager created the network, or ""
}

package machineconfig

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos waits forever for an address in the subnets that a config names for etcd or the kubelet (etcd/spec.go and k8s/nodeip.go
// of its controllers). A running service keeps running, so the fault appears only after the next boot.

// subnetFilter is a list of subnets from which Talos picks the address of a service.
type subnetFilter struct {
	setting     fleet.Message // such as "validSubnets of the kubelet"
	subnets     []string      // a "!" prefix excludes a subnet
	consequence fleet.Message // what happens if no address matches
}

const (
	defaultKubeletFilter = "Talos' default for the kubelet"

	noKubeletConsequence = "after its next boot, the node would have no kubelet"
	noEtcdConsequence    = "after its next boot, etcd would not start"
)

// checkSubnets reports subnet filters that match none of the node's addresses. The result is only a warning if the node may
// still get such an address.
func (n *Node) checkSubnets(c config.Provider) (outcome checkOutcome) {
	if n.Address == "" {
		return outcome
	}

	addresses, reserved := n.knownAddresses(c), kubernetesSubnets(c)
	for _, filter := range n.subnetFilters(c) {
		matching, err := net.FilterIPs(addresses, filter.subnets)
		if err != nil || slices.ContainsFunc(matching, func(a netip.Addr) bool { return !inAnySubnet(a, reserved) }) {
			continue
		}
		subnets := strings.Join(filter.subnets, ", ")
		switch {
		case len(matching) > 0:
			outcome.refusals = append(outcome.refusals, problem{
				fleet.Messagef("the node's addresses in %s (%s) are in the pod or service subnets, where Talos ignores them: %s",
					subnets, filter.setting, filter.consequence),
				"use pod and service subnets that do not overlap the node network",
			})
		case filter.setting == defaultKubeletFilter:
			if n.Observed != nil || n.Provider != fleet.HetznerCloud { // Cloud DHCP may assign a private IPv4 address
				outcome.warnings = append(outcome.warnings, problem{
					"Talos picks the kubelet's address from the IP family of the service subnets, in which the node has no known address: " + noKubeletConsequence,
					"use pod and service subnets in the node's IP family, or add a node address in theirs",
				})
			}
		case n.allAddressesKnown(c):
			outcome.refusals = append(outcome.refusals, problem{
				fleet.Messagef("the node has no address in %s (%s): %s", subnets, filter.setting, filter.consequence), addAddressHint,
			})
		default:
			outcome.warnings = append(outcome.warnings, problem{
				fleet.Messagef("the node has no known address in %s (%s): without one, %s", subnets, filter.setting, filter.consequence),
				addAddressHint,
			})
		}
	}
	return outcome
}

const addAddressHint = "first assign the node an address there (for a vSwitch, use the vswitch-vlan recipe), or use a subnet that it is in"

// subnetFilters returns the filters that a config sets, or Talos' defaults for them.
func (n *Node) subnetFilters(c config.Provider) (all []subnetFilter) {
	var fixed, valid []string
	if kubelet := c.K8sKubeletConfig(); kubelet != nil {
		fixed = kubelet.ExtraArgs()["node-ip"]
	}
	if node := c.K8sNodeConfig(); node != nil && node.NodeIP() != nil {
		valid = node.NodeIP().ValidSubnets()
	}
	switch {
	case len(fixed) > 0:
		for address := range strings.SplitSeq(fixed[len(fixed)-1], ",") {
			if a, err := netip.ParseAddr(strings.TrimSpace(address)); err == nil && !a.IsUnspecified() {
				all = append(all, subnetFilter{"argument node-ip of the kubelet", []string{a.String()}, "Kubernetes would not reach its kubelet"})
			}
		}
	case len(valid) > 0:
		all = append(all, subnetFilter{"validSubnets of the kubelet", valid, noKubeletConsequence})
	case c.K8sNetworkConfig() != nil:
		all = append(all, subnetFilter{defaultKubeletFilter, wildcardSubnets(c.K8sNetworkConfig().ServiceCIDRs()), noKubeletConsequence})
	}

	if !c.Machine().Type().IsControlPlane() || c.Cluster() == nil || c.Cluster().Etcd() == nil {
		return all
	}
	advertised, listen := c.Cluster().Etcd().AdvertisedSubnets(), c.Cluster().Etcd().ListenSubnets()
	if len(advertised) > 0 {
		all = append(all, subnetFilter{"advertisedSubnets of etcd", advertised, noEtcdConsequence})
	}
	if len(listen) > 0 && !slices.Equal(listen, advertised) { // they default to the advertised subnets
		all = append(all, subnetFilter{"listenSubnets of etcd", listen, noEtcdConsequence})
	}
	return all
}

func wildcardSubnets(subnets []netip.Prefix) (all []string) {
	for _, s := range subnets {
		if s.Addr().Is6() {
			all = append(all, "::/0")
		} else {
			all = append(all, "0.0.0.0/0")
		}
	}
	return all
}

// kubernetesSubnets returns the pod and service subnets.
func kubernetesSubnets(c config.Provider) []netip.Prefix {
	if c.K8sNetworkConfig() == nil {
		return nil
	}
	return slices.Concat(c.K8sNetworkConfig().PodCIDRs(), c.K8sNetworkConfig().ServiceCIDRs())
}

// CIDRs are the address ranges of a cluster.
type CIDRs struct{ Pods, Services []netip.Prefix }

// KubernetesCIDRs returns those of a machine config.
func KubernetesCIDRs(machineConfig []byte) (CIDRs, error) {
	c, err := loadConfig(machineConfig)
	if err != nil || c.K8sNetworkConfig() == nil {
		return CIDRs{}, err
	}
	return CIDRs{c.K8sNetworkConfig().PodCIDRs(), c.K8sNetworkConfig().ServiceCIDRs()}, nil
}

// CheckNoOverlap refuses a machine config whose pod or service subnets overlap the private network.
func CheckNoOverlap(machineConfig []byte, network netip.Prefix) error {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return err
	}
	subnets := kubernetesSubnets(c)
	if i := slices.IndexFunc(subnets, network.Overlaps); i >= 0 {
		return fleet.Errorf(fleet.Invalid, "the pod or service subnet %s overlaps the private network %s", subnets[i], network).
			WithHint("use subnets outside that range")
	}
	return nil
}

func inAnySubnet(a netip.Addr, subnets []netip.Prefix) bool {
	return slices.ContainsFunc(subnets, func(s netip.Prefix) bool { return s.Contains(a) })
}

// knownAddresses returns the addresses that the node is known to have with config c.
func (n *Node) knownAddresses(c config.Provider) []netip.Addr {
	known := []string{n.Address, n.IPv4, n.IPv6}
	if n.Observed != nil {
		known = append(known, n.Observed.Addresses...)
	} else if n.Provider != fleet.HetznerRobot {
		known = append(known, n.PrivateIP) // assigned by DHCP, except in a vSwitch
	}

	all := staticAddresses(c)
	for _, text := range known {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// allAddressesKnown reports whether knownAddresses is complete for config c. Robot's DHCP assigns only the public address; a
// Cloud server gets an address from each attached network. A running node is queried before a rejection becomes final.
func (n *Node) allAddressesKnown(c config.Provider) bool {
	sources := addressSources(c)
	if n.Observed == nil {
		return len(sources) == 0 && (n.Joined || n.Provider == fleet.HetznerRobot)
	}
	return !slices.ContainsFunc(sources, func(s string) bool { return !slices.Contains(n.Observed.AddressSources, s) })
}

package machineconfig

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NetworkOf returns what the config for in means for the firewall, apart from the firewall's own rules.
func (c *Cache) NetworkOf(ctx context.Context, in Input) (fleet.NodeNetwork, error) {
	in.Ingress, in.SkipValidation = fleet.Ingress{}, true
	key := in.Key()
	if n, ok := c.networks.get(key); ok {
		return n, nil
	}
	text, err := c.RenderContext(ctx, in)
	if err != nil {
		return fleet.NodeNetwork{}, err
	}
	parsed, err := loadConfig(text)
	if err != nil {
		return fleet.NodeNetwork{}, err
	}
	n := networkOf(parsed)
	c.networks.put(key, n, 1)
	return n, nil
}

func networkOf(c config.Provider) fleet.NodeNetwork {
	ingress, others := readIngress(c)
	n := fleet.NodeNetwork{Ingress: ingress.Hash, OtherRules: others, Blocks: c.NetworkRules().DefaultAction() == nethelpers.DefaultActionBlock}
	if c.Machine() == nil {
		return n
	}
	n.Addresses, n.Listeners, n.TalosFrom = staticAddresses(c), listenersOf(c), talosSources(ingress)
	if dns := c.NetworkHostDNSConfig(); dns != nil {
		n.HostDNS = dns.HostDNSEnabled() && dns.ForwardKubeDNSToHost()
	}
	_, _ = fmt.Sscan(c.SysctlConfig()["net.ipv4.ip_local_port_range"], &n.FirstLocalPort) // stays 0 if it is not set
	if span := c.NetworkKubeSpanConfig(); span != nil && span.Enabled() {
		n.KubeSpan, n.Tunneled = true, span.ForceRouting() && (span.Filters() == nil || len(span.Filters().ExcludeAdvertisedNetworks()) == 0)
	}
	if pods := c.K8sNetworkConfig(); pods != nil {
		n.Pods = pods.PodCIDRs()
	}
	if node := c.K8sNodeConfig(); node != nil && node.NodeIP() != nil {
		n.Subnets = includedSubnets(node.NodeIP().ValidSubnets())
	}
	if !c.Machine().Type().IsControlPlane() {
		return n
	}

	if c.Cluster() != nil && c.Cluster().Etcd() != nil {
		n.Subnets = append(n.Subnets, includedSubnets(c.Cluster().Etcd().AdvertisedSubnets())...)
	}
	n.Untainted = configuredTaints(c)[constants.LabelNodeRoleControlPlane] == ""
	if api := c.K8sAPIServerConfig(); api != nil {
		n.APIPort = uint16(api.APIPort())
	}
	if flannel := c.K8sFlannelCNIConfig(); flannel != nil {
		n.Flannel = flannel.BackendPort().ValueOr(constants.FlannelDefaultBackendPort)
	}
	return n
}

// talosSources returns the sources of the first rule for the Talos API, which is the rule that names the manager.
func talosSources(ingress fleet.Ingress) []netip.Prefix {
	hasPort := func(r fleet.PortRange) bool { return r.Contains(constants.ApidPort) }
	for _, r := range ingress.Rules {
		if r.Protocol == fleet.TCP && slices.ContainsFunc(r.Ports, hasPort) {
			return r.From
		}
	}
	return nil
}

// includedSubnets returns the networks of a subnet filter. It skips negated entries.
func includedSubnets(filter []string) (all []netip.Prefix) {
	for _, text := range filter {
		if p, err := netip.ParsePrefix(text); err == nil {
			all = append(all, p)
		}
	}
	return all
}

// IsTunnelAddress reports whether an address exists only inside KubeSpan or SideroLink, whose traffic Talos' firewall never drops.
func IsTunnelAddress(a netip.Addr) bool {
	return network.IsULA(a, network.ULAKubeSpan) || network.IsULA(a, network.ULASideroLink)
}

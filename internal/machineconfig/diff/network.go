package diff

import (
	"slices"
	"strings"
)

// networkKinds lists the documents that affect whether packets reach a node and return. It includes every link document, because
// any of them disables the default DHCP on all links (RunDefaultDHCPOperators in Talos' config/container).
var networkKinds = []string{
	"BGPInstanceConfig", "BlackholeRouteConfig", "BondConfig", "BridgeConfig", "DHCPv4Config", "DHCPv6Config", "DummyLinkConfig",
	"EthernetConfig", "HCloudVIPConfig", "KubeSpanConfig", "KubeSpanEndpointsConfig", "Layer2VIPConfig", "LinkAliasConfig", "LinkConfig",
	"NetworkDefaultActionConfig", "NetworkRuleConfig", "PCIDriverRebindConfig", "RoutingRuleConfig", "SideroLinkConfig", "VLANConfig",
	"VRFConfig", "VethConfig", "WireguardConfig",
}

// networkSysctls lists the prefixes of kernel parameters that can cut a node off. Buffer and queue sizes cannot.
var networkSysctls = []string{
	"net.bridge.", "net.ipv4.conf.", "net.ipv4.ip_default_ttl", "net.ipv4.neigh.", "net.ipv4.route.", "net.ipv6.conf.", "net.ipv6.neigh.",
	"net.ipv6.route.", "net.netfilter.", "net.nf_conntrack_max",
}

// NetworkChanges returns the changes that can cut the node off: firewall, links, addresses, routes and tunnels.
func (d *Diff) NetworkChanges() *Diff {
	network := &Diff{MachineType: d.MachineType}
	for _, doc := range d.Documents {
		if !slices.Contains(networkKinds, doc.Kind) {
			doc.Changes = slices.DeleteFunc(slices.Clone(doc.Changes), func(c Change) bool { return !affectsNetwork(doc.Kind, c) })
			if len(doc.Changes) == 0 {
				continue
			}
		}
		network.Documents = append(network.Documents, doc)
	}
	return network
}

func affectsNetwork(kind string, c Change) bool {
	switch {
	case kind == "SysctlConfig", kind == v1alpha1Kind && containsField("machine.sysctls", c.Field):
		name := strings.ReplaceAll(c.Path, "/", ".") // Talos accepts both separators
		return slices.ContainsFunc(networkSysctls, func(prefix string) bool { return strings.Contains(name, prefix) })
	case kind == v1alpha1Kind:
		return containsField("machine.network.interfaces", c.Field) || containsField("machine.network.kubespan", c.Field)
	}
	return false
}

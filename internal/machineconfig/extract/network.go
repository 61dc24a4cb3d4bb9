package extract

import (
	"net/netip"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Network is a private network that a machine config mentions.
type Network struct {
	Prefix  netip.Prefix // 10.0.0.0/21
	Address netip.Addr   // the node's address; zero if the config does not set it
	VLAN    int          // 0 if none
}

// Networks returns the private networks in which a node has a static address, followed by the subnets from which its kubelet and
// etcd pick addresses. Virtual IPs move between nodes and do not count.
func Networks(config []byte) (all []Network, err error) {
	docs, err := splitConfig(config)
	if err != nil {
		return nil, err
	}
	for _, d := range docs {
		if d.kind == "WireguardConfig" || d.kind == "DummyLinkConfig" {
			continue
		}
		walkMaps(d.root, func(n *yaml.Node) {
			vlan, _ := strconv.Atoi(yamlnode.Text(n, "vlanId") + yamlnode.Text(n, "vlanID"))
			for _, a := range yamlnode.Items(n, "addresses") {
				if address := yamlnode.Get(a, "address"); address != nil {
					a = address
				}
				if p, err := netip.ParsePrefix(a.Value); err == nil && yamlnode.Get(n, "wireguard") == nil {
					all = append(all, Network{p.Masked(), p.Addr(), vlan})
				}
			}
		})
	}
	for _, key := range []string{"validSubnets", "advertisedSubnets"} {
		for _, d := range docs {
			walkMaps(d.root, func(n *yaml.Node) {
				for _, a := range yamlnode.Items(n, key) {
					if p, err := netip.ParsePrefix(a.Value); err == nil {
						all = append(all, Network{Prefix: p.Masked()})
					}
				}
			})
		}
	}
	return slices.DeleteFunc(all, func(n Network) bool { return !n.Prefix.Addr().IsPrivate() || n.Prefix.IsSingleIP() }), nil
}

// VIPs returns the virtual IP addresses that a config shares with other nodes.
func VIPs(config []byte) (all []netip.Addr, err error) {
	docs, err := splitConfig(config)
	if err != nil {
		return nil, err
	}
	add := func(text string) {
		if addr, err := netip.ParseAddr(text); err == nil {
			all = append(all, addr)
		}
	}
	for _, d := range docs {
		if d.kind == "Layer2VIPConfig" || d.kind == "HCloudVIPConfig" {
			add(d.name)
		}
		walkMaps(d.root, func(n *yaml.Node) { add(yamlnode.Text(n, "vip", "ip")) })
	}
	return all, nil
}

func walkMaps(n *yaml.Node, visit func(*yaml.Node)) {
	if n.Kind == yaml.MappingNode {
		visit(n)
	}
	for _, child := range n.Content {
		walkMaps(child, visit)
	}
}

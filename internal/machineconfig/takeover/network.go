package takeover

import (
	"net/netip"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Network is a private network that a machine config names.
type Network struct {
	Prefix  netip.Prefix // 10.0.0.0/21
	Address netip.Addr   // of the node; the zero value: the config does not say it
	VLAN    int          // 0: none
}

// Networks lists the private networks that a node has a fixed address in, then those that its kubelet and etcd choose theirs from. Virtual
// addresses, which wander, are none of a node's.
func Networks(config []byte) (all []Network, err error) {
	docs, err := read(config)
	if err != nil {
		return nil, err
	}
	for _, d := range docs {
		if d.kind == "WireguardConfig" || d.kind == "DummyLinkConfig" {
			continue
		}
		walk(d.root, func(n *yaml.Node) {
			vlan, _ := strconv.Atoi(textOf(schema.Lookup(n, "vlanId")) + textOf(schema.Lookup(n, "vlanID")))
			for _, a := range listOf(n, "addresses") {
				if at := schema.Lookup(a, "address"); at != nil {
					a = at
				}
				if p, err := netip.ParsePrefix(a.Value); err == nil && schema.Lookup(n, "wireguard") == nil {
					all = append(all, Network{p.Masked(), p.Addr(), vlan})
				}
			}
		})
	}
	for _, key := range []string{"validSubnets", "advertisedSubnets"} {
		for _, d := range docs {
			walk(d.root, func(n *yaml.Node) {
				for _, a := range listOf(n, key) {
					if p, err := netip.ParsePrefix(a.Value); err == nil {
						all = append(all, Network{Prefix: p.Masked()})
					}
				}
			})
		}
	}
	return slices.DeleteFunc(all, func(n Network) bool { return !n.Prefix.Addr().IsPrivate() || n.Prefix.IsSingleIP() }), nil
}

// VIPs lists the virtual addresses that a machine config has its node share with others.
func VIPs(config []byte) (all []netip.Addr, err error) {
	docs, err := read(config)
	if err != nil {
		return nil, err
	}
	add := func(text string) {
		if at, err := netip.ParseAddr(text); err == nil {
			all = append(all, at)
		}
	}
	for _, d := range docs {
		if d.kind == "Layer2VIPConfig" || d.kind == "HCloudVIPConfig" {
			add(d.name)
		}
		walk(d.root, func(n *yaml.Node) { add(textOf(schema.Lookup(n, "vip", "ip"))) })
	}
	return all, nil
}

// walk calls a function for each map of a document.
func walk(n *yaml.Node, do func(*yaml.Node)) {
	if n.Kind == yaml.MappingNode {
		do(n)
	}
	for _, child := range n.Content {
		walk(child, do)
	}
}

func listOf(n *yaml.Node, key string) []*yaml.Node {
	if of := schema.Lookup(n, key); of != nil && of.Kind == yaml.SequenceNode {
		return of.Content
	}
	return nil
}

package machineconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func ingressRule(name, ports, ingress string) string {
	return fmt.Sprintf("---\napiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: %s\nportSelector: {protocol: tcp, ports: [%s]}\ningress: [%s]\n", name, ports, ingress)
}

func TestIngressRulesThatBlockManagerOrPeersAreFound(t *testing.T) {
	const (
		block    = "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: block\n"
		kubeSpan = "---\napiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n"
		all      = "{subnet: 0.0.0.0/0}"
		lan      = "{subnet: 10.0.0.0/16}"
	)
	worker := func(name, patch string, want ...string) nodeCheckCase {
		return nodeCheckCase{name: name, role: fleet.Worker, runningPatches: []string{}, patches: []string{patch}, want: want}
	}
	controlPlane := func(name, has, open, patch string, want ...string) nodeCheckCase {
		return nodeCheckCase{name: name, role: fleet.ControlPlane, runningPatches: []string{}, dhcpAddress: has, patches: []string{block + ingressRule("open", open, all) + patch}, want: want}
	}
	runNodeCheckCases(t, []nodeCheckCase{
		worker("all is closed", block, "refused: patch 1: line 3", "port 50000 (the Talos API) to all sources", "{subnet: 203.0.113.9/32}"),
		worker("the manager may be a peer", block+kubeSpan, "warning:", "to all sources"),
		worker("a private network only", block+ingressRule("a", "50000", lan), "warning: patch 1", "to public addresses"),
		worker("a mesh only", block+ingressRule("a", "50000-50001", "{subnet: 100.64.0.0/10}, {subnet: 'fd00::/8'}"), "to public addresses"),
		worker("IPv6 only", block+ingressRule("a", "50000", "{subnet: '::/0'}"), "to the address family"),
		worker("one rule without block", ingressRule("a", "50000", lan), "to public addresses"),
		worker("two rules that drop each other's sources", ingressRule("a", "50000", lan)+ingressRule("b", "50000", "{subnet: 192.0.2.1/32}"), "refused:"),
		worker("the public half is excepted", block+ingressRule("a", "50000", "{subnet: 10.0.0.0/7, except: 11.0.0.0/8}"), "to public addresses"),
		worker("the private half is excepted", block+ingressRule("a", "50000", "{subnet: 10.0.0.0/7, except: 10.0.0.0/8}")),
		worker("one public address", block+ingressRule("a", "50000", lan)+ingressRule("b", "50000", "{subnet: 192.0.2.1/32}")),
		worker("another port without block", ingressRule("a", "10250", lan)),

		controlPlane("all that is needed", "", "2379-2380, 6443, 50000-50001", ""),
		controlPlane("the Kubernetes API", "", "2379-2380, 50000-50001", ingressRule("a", "6443", lan), "port 6443 (the Kubernetes API) to public addresses"),
		controlPlane("trustd", "", "2379-2380, 6443, 50000", "", "port 50001 (trustd) to everybody"),
		controlPlane("etcd in a network that is not there", "", "2379, 6443, 50000-50001", ingressRule("a", "2380", lan), "port 2380", "the node has no private one"),
		controlPlane("etcd in its network", "10.0.0.2", "6443, 50000-50001", ingressRule("a", "2379-2380", lan)),
		controlPlane("etcd in KubeSpan", "", "6443, 50000-50001", kubeSpan),
	})

	in := newInput(t, newerTalos, DefaultKubernetesFor(newerTalos), fleet.Worker, Patch{"firewall", block + ingressRule("a", "50000", lan)})
	if v, err := NewCache(1<<20).CheckForNode(t.Context(), in, Node{Address: "10.0.0.5"}); err != nil || len(v.Warnings)+len(v.Refusals) > 0 {
		t.Errorf("a node that is reached in its private network: %v, %v, %v", v.Refusals, v.Warnings, err)
	}
}

func TestAddressesAndRoutesThatCutANodeOffAreFound(t *testing.T) {
	const (
		dhcp   = "---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: "
		onLink = "{destination: 203.0.113.1/32}, "
		lost   = "lacks the address that the manager connects to"
	)
	link := func(address, routes string) string {
		return "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: " + address + "}]\nroutes: [" + routes + "]\n"
	}
	device := func(text string) string { return "machine: {network: {interfaces: [{" + text + "}]}}" }
	node := func(name, patch string, want ...string) nodeCheckCase {
		return nodeCheckCase{name: name, role: fleet.Worker, provider: fleet.HetznerCloud, patches: []string{patch}, want: want}
	}
	vlan := "apiVersion: v1alpha1\nkind: VLANConfig\nname: lan\nvlanID: 4000\nparent: eth0\n"
	runNodeCheckCases(t, []nodeCheckCase{
		node("a VLAN ends DHCP", vlan, "warning: patch 1", lost, "DHCPv4Config"),
		node("a VLAN beside DHCP", vlan+dhcp+"eth0"),
		node("DHCP on the private card only", dhcp+"enp7s0", lost),
		node("another address", link("203.0.113.12/24", "{gateway: 203.0.113.1}"), lost),
		node("no default route", link("203.0.113.11/24", ""), "no default route", "static-address"),
		node("a gateway that is not on the link", link("203.0.113.11/32", "{gateway: 203.0.113.1}"), "the kernel rejects the route"),
		node("a /32", link("203.0.113.11/32", onLink+"{gateway: 203.0.113.1}")),
		node("the old form without DHCP", device("interface: eth0, mtu: 1400"), lost),
		node("the old form for all cards", device("deviceSelector: {physical: true}, mtu: 1400"), lost),
		node("the old form with DHCP", device("interface: eth0, dhcp: true, mtu: 1400")),
		node("the old form for a second card", device("interface: eth1, addresses: [10.0.0.2/24]")),
		node("the old form for lo", device("interface: lo, addresses: [169.254.2.53/32]")),
		node("the old form, static", device("interface: eth0, addresses: [203.0.113.11/24], routes: [{network: 0.0.0.0/0, gateway: 203.0.113.1}]")),
	})

	in := newInput(t, newerTalos, DefaultKubernetesFor(newerTalos), fleet.Worker, Patch{"static", link("203.0.113.11/24", "{gateway: 203.0.113.2}")})
	in.Variables["gateway"] = "203.0.113.1"
	v, err := NewCache(1<<20).CheckForNode(t.Context(), in, Node{Address: "203.0.113.11"})
	if err != nil || !strings.Contains(fmt.Sprint(v.Warnings), "203.0.113.2, which is not the server's gateway") {
		t.Errorf("another gateway: %v, %v", v.Warnings, err)
	}
}

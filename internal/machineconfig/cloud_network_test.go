package machineconfig

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestCloudNetworkPatchesAddOnlyWhatIsMissing(t *testing.T) {
	const (
		ownCards = "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: enp1s0\n---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: enp7s0\n"
		card     = "86:00:00:00:00:07 with DHCP true and MTU 1450"
	)
	cache := NewCache(1 << 20)
	for _, c := range []struct {
		talos             string
		role              fleet.Role
		own, subnet, want string
	}{
		{"v1.11.5", fleet.ControlPlane, "", "10.1.0.0/16", "default DHCP true, [" + card + "], kubelet [10.1.0.0/16], etcd [10.1.0.0/16]"},
		{olderTalos, fleet.Worker, "", "10.1.0.0/16", "default DHCP true, [" + card + "], kubelet [10.1.0.0/16], etcd []"},
		{newerTalos, fleet.ControlPlane, "", "${public_ip}/32", "default DHCP true, [" + card + "], kubelet [203.0.113.11/32], etcd [203.0.113.11/32]"},
		{newerTalos, fleet.ControlPlane, ownCards + "---\n" + validSubnets + "---\n" + etcdSubnets, "10.1.0.0/16", "default DHCP false, [], kubelet [10.0.0.0/16], etcd [10.0.0.0/16]"},
	} {
		in := newInput(t, c.talos, DefaultKubernetesFor(c.talos), c.role, Patch{"own", c.own})
		in.Variables["private_mtu"] = "1450"
		config := renderWithAdded(t, cache, in, func(before []byte) ([]fleet.Patch, error) {
			return CloudNetworkPatches(in, before, "86:00:00:00:00:07", c.subnet)
		})
		var cards, etcd []string
		for _, d := range config.Machine().Network().Devices() {
			cards = append(cards, fmt.Sprintf("%s with DHCP %v and MTU %d", d.Selector().HardwareAddress(), d.DHCP(), d.MTU()))
		}
		if c.role == fleet.ControlPlane {
			etcd = config.Cluster().Etcd().AdvertisedSubnets()
		}
		got := fmt.Sprintf("default DHCP %v, %v, kubelet %v, etcd %v", config.RunDefaultDHCPOperators(), cards, config.K8sNodeConfig().NodeIP().ValidSubnets(), etcd)
		if got != c.want {
			t.Errorf("Talos %s:\n got %s\nwant %s", c.talos, got, c.want)
		}
	}
}

func TestFlannelUsesTheNetworkUnlessTheUserChoseOtherwise(t *testing.T) {
	const (
		document = "apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n"
		private  = "[--iface-can-reach=10.1.0.1]"
	)
	cache := NewCache(1 << 20)
	for _, c := range []struct{ talos, own, want string }{
		{"v1.6.8", "", private},
		{olderTalos, "", private},
		{newerTalos, "", private},
		{olderTalos, "cluster: {network: {cni: {name: none}}}", "no Flannel"},
		{newerTalos, document + "$patch: delete", "no Flannel"},
		{newerTalos, document + "extraArgs: [--iface=eth0]", "[--iface=eth0]"},
	} {
		in := newInput(t, c.talos, DefaultKubernetesFor(c.talos), fleet.ControlPlane, Patch{"own", c.own})
		config := renderWithAdded(t, cache, in, func(before []byte) ([]fleet.Patch, error) {
			return FlannelPatches(in, before, netip.MustParsePrefix("10.1.0.0/16"))
		})

		got := "no Flannel"
		if flannel := config.K8sFlannelCNIConfig(); flannel != nil {
			got = fmt.Sprint(flannel.ExtraArgs())
		}
		if got != c.want {
			t.Errorf("Talos %s with %q: got %s, want %s", c.talos, c.own, got, c.want)
		}
	}
}

// renderWithAdded renders in, and then again with the patches that derive returns for the first result.
func renderWithAdded(t *testing.T, cache *Cache, in Input, derive func([]byte) ([]fleet.Patch, error)) config.Provider {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	before, err := cache.Render(in)
	check(err)
	added, err := derive(before)
	check(err)
	for _, p := range added {
		in.Patches = append(in.Patches, Patch{p.Name, p.Text})
	}
	after, err := cache.Render(in)
	check(err)
	loaded, err := loadConfig(after)
	check(err)
	return loaded
}

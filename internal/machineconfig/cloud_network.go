package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Names of the patches that the manager generates for a Cloud network.
const (
	InterfacePatch      = "cloud-network"
	KubeletAddressPatch = "kubelet-address"
	EtcdAddressPatch    = "etcd-address"
	MetadataRoutePatch  = "metadata-route"
	FlannelPatch        = "flannel-interface"
)

// IsServerNetworkPatch reports whether the manager generates a patch of this name for each server in a Cloud network.
func IsServerNetworkPatch(name string) bool {
	return slices.Contains([]string{InterfacePatch, KubeletAddressPatch, EtcdAddressPatch, MetadataRoutePatch}, name)
}

// privateCard uses the v1alpha1 field in every version, because the MAC address of the public card is not known before the server's
// first boot.
const privateCard = `# As a document this would end DHCP on the public card, unless that has a DHCPv4Config too.
machine:
  network:
    interfaces:
      - deviceSelector:
          hardwareAddr: %q
        dhcp: true
        mtu: ${private_mtu}
`

// CloudNetworkPatches returns the patches for a server in a Cloud network. They bring up the card with mac, if set, and
// pin the kubelet and etcd to subnet; Talos would otherwise choose the lowest address. Settings that rendered already has are
// omitted. The patches are separate, so that a change of the config form rewrites only the affected patch.
func CloudNetworkPatches(in Input, rendered []byte, mac, subnet string) (all []fleet.Patch, err error) {
	c, err := loadConfig(rendered)
	if err != nil {
		return nil, err
	}
	if mac != "" && !configuresPrivateCard(c) {
		all = append(all, fleet.Patch{Name: InterfacePatch, Text: fmt.Sprintf(privateCard, mac)})
	}

	if filters := new(Node).subnetFilters(c); len(filters) > 0 && filters[0].setting == defaultKubeletFilter {
		subnets := strconv.Quote(subnet)
		if slices.Contains(filters[0].subnets, "::/0") {
			subnets += `, "::/0"`
		}
		format := "machine:\n  kubelet:\n    nodeIP:\n      validSubnets: [%s]\n"
		if fleet.IsNewerMinor(cmp.Or(in.Form, in.TalosVersion), "v1.13.0") {
			format = "apiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP:\n  validSubnets: [%s]\n"
		}
		all = append(all, fleet.Patch{Name: KubeletAddressPatch, Text: fmt.Sprintf(format, subnets)})
	}
	if in.Role == fleet.ControlPlane && len(c.Cluster().Etcd().AdvertisedSubnets()) == 0 {
		text := fmt.Sprintf("cluster:\n  etcd:\n    advertisedSubnets: [%q]\n", subnet)
		all = append(all, fleet.Patch{Name: EtcdAddressPatch, Text: text})
	}
	return all, nil
}

func configuresPrivateCard(c config.Provider) bool {
	var names []string
	for _, d := range c.Machine().Network().Devices() {
		names = append(names, d.Interface())
	}
	for _, d := range c.NetworkDHCPv4Configs() {
		names = append(names, d.Name())
	}
	return slices.ContainsFunc(names, func(name string) bool { return secondaryNIC.MatchString(name) || secondaryCloudNIC.MatchString(name) })
}

// metadataRoute has a lower metric than the 1024 of routes from DHCP.
const metadataRoute = `# A Cloud network's DHCP sometimes announces a dead route to the metadata service.
machine:
  network:
    interfaces:
      - deviceSelector:
          hardwareAddr: %q
        dhcp: true
        routes:
          - network: %s/32
            metric: 512
          - network: 169.254.169.254/32
            gateway: %[2]s
            metric: 512
`

// MetadataRoutePatches routes a Cloud server's metadata requests through its public interface. It returns nothing until
// that interface is known, or if the user has configured it without DHCP.
func MetadataRoutePatches(in Input, rendered []byte) ([]fleet.Patch, error) {
	c, err := loadConfig(rendered)
	if err != nil {
		return nil, err
	}
	node, mac, gateway := Node{Provider: fleet.HetznerCloud}, in.Variables["mac"], in.Variables["gateway"]
	if mac == "" || gateway == "" || node.disablesUplinkDHCP(c, mac) {
		return nil, nil
	}
	return []fleet.Patch{{Name: MetadataRoutePatch, Text: fmt.Sprintf(metadataRoute, mac, gateway)}}, nil
}

// FlannelPatches makes Flannel use the interface that leads to network, instead of the one with the default route. It
// returns nothing if the rendered config of a control plane has no Flannel, or already selects an interface.
func FlannelPatches(in Input, rendered []byte, network netip.Prefix) ([]fleet.Patch, error) {
	c, err := loadConfig(rendered)
	if err != nil {
		return nil, err
	}
	selectsInterface := func(arg string) bool { return strings.HasPrefix(strings.TrimLeft(arg, "-"), "iface") }
	if flannel := c.K8sFlannelCNIConfig(); flannel == nil || slices.ContainsFunc(flannel.ExtraArgs(), selectsInterface) {
		return nil, nil
	}

	format := "cluster:\n  network:\n    cni:\n      name: flannel\n      flannel:\n        extraArgs: [%q]\n"
	if fleet.IsNewerMinor(cmp.Or(in.Form, in.TalosVersion), "v1.13.0") {
		format = "apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\nextraArgs: [%q]\n"
	}
	text := fmt.Sprintf(format, "--iface-can-reach="+network.Addr().Next().String())
	return []fleet.Patch{{Name: FlannelPatch, Role: fleet.ControlPlane, Text: text}}, nil
}

package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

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

// CloudNetworkPatches returns the patches for a server in a Cloud network. They bring up the card with the address mac, and
// pin the kubelet and etcd to subnet; Talos would otherwise choose the lowest address. Settings that rendered already has are
// omitted. The patches are separate, so that a change of the config form rewrites only the affected patch.
func CloudNetworkPatches(in Input, rendered []byte, mac, subnet string) (all []fleet.Patch, err error) {
	c, err := loadConfig(rendered)
	if err != nil {
		return nil, err
	}
	if !configuresPrivateCard(c) {
		all = append(all, fleet.Patch{Name: "cloud-network", Text: fmt.Sprintf(privateCard, mac)})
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
		all = append(all, fleet.Patch{Name: "kubelet-address", Text: fmt.Sprintf(format, subnets)})
	}
	if in.Role == fleet.ControlPlane && len(c.Cluster().Etcd().AdvertisedSubnets()) == 0 {
		all = append(all, fleet.Patch{Name: "etcd-address", Text: fmt.Sprintf("cluster:\n  etcd:\n    advertisedSubnets: [%q]\n", subnet)})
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

package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ObservedFromConfig combines a node's addresses and taints with its running config and Talos version. ownedTaints holds the keys of the
// taints that Talos has set in Kubernetes; if it is nil, all taints in the config count as set.
func ObservedFromConfig(running []byte, version string, addresses []netip.Addr, ownedTaints []string) (o fleet.Observed) {
	var static []netip.Addr
	if c, err := loadConfig(running); err == nil && c.Machine() != nil { // a newer Talos may run documents unknown to the library
		o = fleet.Observed{AddressSources: addressSources(c), Taints: configuredTaints(c), JoinTaints: slices.Sorted(maps.Keys(registeredTaints(c, version)))}
		o.Network = new(networkOf(c))
		static, o.Network.Addresses = o.Network.Addresses, addresses
	}
	for _, a := range addresses {
		if !slices.Contains(static, a) {
			o.Addresses = append(o.Addresses, a.String())
		}
	}
	if ownedTaints != nil { // Talos still owns taints that a user removed, so the list may be longer
		maps.DeleteFunc(o.Taints, func(key, _ string) bool { return !slices.Contains(ownedTaints, key) })
	}
	return o
}

// staticAddresses returns the static addresses in link documents and in the v1alpha1 document.
func staticAddresses(c config.Provider) (all []netip.Addr) {
	links := c.NetworkCommonLinkConfigs()
	for _, link := range links {
		if more, ok := link.(talos.NetworkAdditionalLinkConfigs); ok {
			links = append(slices.Clip(links), more.AdditionalLinkConfigs()...)
		}
	}
	for _, link := range links {
		for _, a := range link.Addresses() {
			all = append(all, a.Address().Addr())
		}
	}

	var texts []string
	for _, device := range c.Machine().Network().Devices() {
		texts = append(texts, device.Addresses()...)
		for _, vlan := range device.Vlans() {
			texts = append(texts, vlan.Addresses()...)
		}
	}
	for _, text := range texts {
		if p, err := net.ParseSubnetOrAddress(text); err == nil {
			all = append(all, p.Addr())
		}
	}
	return all
}

// addressSources names the parts of a config that can assign addresses dynamically.
func addressSources(c config.Provider) (all []string) {
	for _, dhcp := range c.NetworkDHCPConfigs() {
		all = append(all, "DHCP on "+dhcp.Name())
	}
	for _, device := range c.Machine().Network().Devices() {
		name := device.Interface()
		if s := device.Selector(); s != nil {
			name = s.HardwareAddress() + s.PermanentAddress() + s.Bus() + s.PCIID() + s.KernelDriver()
		}
		if device.DHCP() {
			all = append(all, "DHCP on "+name)
		}
		if slices.ContainsFunc(device.Vlans(), talos.Vlan.DHCP) {
			all = append(all, "DHCP on a VLAN of "+name)
		}
	}

	for _, service := range c.ExtensionServiceConfigs() {
		all = append(all, "extension "+service.Name())
	}
	if span := c.NetworkKubeSpanConfig(); span != nil && span.Enabled() {
		all = append(all, "KubeSpan")
	}
	if c.SideroLink() != nil {
		all = append(all, "SideroLink")
	}
	return all
}

package recipe

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

func networkCases() []recipeCase {
	return []recipeCase{
		{"kubespan", "as on a vSwitch", nil, func(k checker) {
			c := k.NetworkKubeSpanConfig()
			k.expect(c != nil && c.Enabled() && c.AdvertiseKubernetesNetworks() && c.MTU() == 1320 && c.ForceRouting(), "KubeSpan %v", c)
			//lint:ignore SA1019 that it is not there is the point
			k.expect(k.minor < 13 || k.RawV1Alpha1().MachineConfig.MachineNetwork == nil || k.RawV1Alpha1().MachineConfig.MachineNetwork.NetworkKubeSpan == nil, "it is in both places")
		}},
		{"kubespan", "with everything", Params{"mtu": "1420", "advertise_kubernetes_networks": "no", "allow_down_peer_bypass": true, "endpoint_filters": "0.0.0.0/0,!192.168.0.0/16"}, func(k checker) {
			c := k.NetworkKubeSpanConfig()
			k.expect(c.Enabled() && !c.AdvertiseKubernetesNetworks() && c.MTU() == 1420 && !c.ForceRouting(), "KubeSpan %v", c)
			k.expect(slices.Equal(c.Filters().Endpoints(), []string{"0.0.0.0/0", "!192.168.0.0/16"}), "filters %v", c.Filters().Endpoints())
		}},
		{"vswitch-vlan", "by name", Params{"interface": "eth0", "routes": "10.0.0.0/16=10.0.1.254"}, func(k checker) { k.expectVLAN("eth0", "eth0.4000", true) }},
		{"vswitch-vlan", "by a long name", Params{"interface": "enp193s0f0np0", "routes": "10.0.0.0/16=10.0.1.254"}, func(k checker) { k.expectVLAN("enp193s0f0np0", "vlan4000", true) }},
		{"vswitch-vlan", "by MAC, static beside it", Params{"dhcp": false, "routes": "10.0.0.0/16=10.0.1.254"}, func(k checker) { k.expectVLAN("", "vlan4000", false) }},
		{"static-address", "by name", Params{"interface": "eth0", "ipv6": "${public_ipv6}/64", "nameservers": "185.12.64.1"}, func(k checker) { k.expectStaticAddress("eth0") }},
		{"static-address", "by MAC", Params{"ipv6": "2001:db8:1:2::2/64"}, func(k checker) { k.expectStaticAddress("") }},
		{"static-address", "IPv4 only", Params{"interface": "eth0"}, func(k checker) {
			if k.minor >= 12 {
				k.expect(len(k.findLink("eth0").Addresses()) == 1 && len(k.findLink("eth0").Routes()) == 2, "link %v", k.findLink("eth0"))
				return
			}
			k.expect(len(k.Machine().Network().Devices()[0].Addresses()) == 1 && len(k.Machine().Network().Devices()[0].Routes()) == 2, "device %v", k.Machine().Network().Devices()[0])
		}},
	}
}

func (c checker) findLink(name string) config.NetworkCommonLinkConfig {
	c.Helper()
	for _, l := range c.NetworkCommonLinkConfigs() {
		if l.Name() == name {
			return l
		}
	}
	c.Fatalf("no link %s", name)
	return nil
}

func (c checker) expectAliasByMAC() {
	c.Helper()
	aliases := c.NetworkLinkAliasConfigs()
	if len(aliases) != 1 || aliases[0].Name() != "uplink" {
		c.Fatalf("aliases %v", aliases)
	}
	c.expectSelector(aliases[0].LinkSelector().MarshalText, `mac(link.permanent_addr) == "0c:9d:92:11:22:33"`)
}

func (c checker) expectVLAN(card, name string, dhcp bool) {
	c.Helper()
	if c.minor < 12 {
		devices := c.Machine().Network().Devices()
		if len(devices) != 1 || len(devices[0].Vlans()) != 1 {
			c.Fatalf("devices %v", devices)
		}
		d, v := devices[0], devices[0].Vlans()[0]
		c.expect(d.Interface() == card && d.DHCP() == dhcp, "device %q, DHCP %v", d.Interface(), d.DHCP())
		c.expect(card != "" || d.Selector().HardwareAddress() == "0c:9d:92:11:22:33", "selector %v", d.Selector())
		c.expect(v.ID() == 4000 && v.MTU() == 1400 && slices.Equal(v.Addresses(), []string{"10.0.1.1/21"}), "VLAN %v", v)
		c.expect(len(v.Routes()) == 1 && v.Routes()[0].Network() == "10.0.0.0/16" && v.Routes()[0].Gateway() == "10.0.1.254", "routes %v", v.Routes())
		return
	}

	parent := card
	if card == "" {
		parent = "uplink"
		c.expectAliasByMAC()
	}

	v, ok := c.findLink(name).(config.NetworkVLANConfig)
	if !ok {
		c.Fatalf("%s is no VLAN", name)
	}
	c.expect(v.VLANID() == 4000 && v.ParentLink() == parent && v.MTU().ValueOrZero() == 1400, "VLAN %v", v)
	c.expect(len(v.Addresses()) == 1 && v.Addresses()[0].Address().String() == "10.0.1.1/21", "addresses %v", v.Addresses())
	c.expect(len(v.Routes()) == 1 && v.Routes()[0].Gateway().ValueOrZero().String() == "10.0.1.254", "routes %v", v.Routes())
	c.expect((len(c.NetworkDHCPv4Configs()) == 1) == dhcp, "DHCP %v", c.NetworkDHCPv4Configs())
}

func (c checker) expectStaticAddress(card string) {
	c.Helper()
	if c.minor < 12 {
		d := c.Machine().Network().Devices()[0]
		c.expect(d.Interface() == card && !d.DHCP() && d.MTU() == 1500, "device %q", d.Interface())
		c.expect(card != "" || d.Selector().HardwareAddress() == "0c:9d:92:11:22:33", "selector %v", d.Selector())
		c.expect(slices.Equal(d.Addresses(), []string{"203.0.113.7/32", "2001:db8:1:2::2/64"}), "addresses %v", d.Addresses())
		var routes []string
		for _, r := range d.Routes() {
			routes = append(routes, r.Network()+" via "+r.Gateway())
		}
		c.expect(slices.Equal(routes, []string{"203.0.113.1/32 via ", "0.0.0.0/0 via 203.0.113.1", "::/0 via fe80::1"}), "routes %v", routes)
		return
	}

	name := card
	if card == "" {
		name = "uplink"
		c.expectAliasByMAC()
	} else {
		c.expect(len(c.NetworkResolverConfig().Resolvers()) == 1 && c.NetworkResolverConfig().Resolvers()[0].Addr.String() == "185.12.64.1", "resolvers %v", c.NetworkResolverConfig().Resolvers())
	}

	var addresses, routes []string
	for _, a := range c.findLink(name).Addresses() {
		addresses = append(addresses, a.Address().String())
	}
	for _, r := range c.findLink(name).Routes() {
		to, gateway := r.Destination().ValueOrZero(), r.Gateway().ValueOrZero()
		routes = append(routes, strings.ReplaceAll(to.String()+" via "+gateway.String(), "invalid Prefix", "default"))
	}

	c.expect(c.findLink(name).MTU().ValueOrZero() == 1500, "MTU %v", c.findLink(name).MTU())
	c.expect(slices.Equal(addresses, []string{"203.0.113.7/32", "2001:db8:1:2::2/64"}), "addresses %v", addresses)
	c.expect(slices.Equal(routes, []string{"203.0.113.1/32 via invalid IP", "default via 203.0.113.1", "default via fe80::1"}), "routes %v", routes)
	c.expect(len(c.NetworkDHCPConfigs()) == 0, "DHCP %v", c.NetworkDHCPConfigs())
	c.expect(c.minor < 14 || c.NetworkHostDNSConfig().HostDNSEnabled(), "the cache for DNS was lost")
}

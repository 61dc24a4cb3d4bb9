package resources

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// loopbackIndex is the link index of lo. Real links follow it.
const loopbackIndex = 1

const linkSpeedMbit = 1000

func (v View) addNetwork(desired *desiredResources) {
	v.addLinks(desired)
	v.addAddresses(desired)
	v.addRoutes(desired)
	v.addHostSettings(desired)
	desired.add("network.StatusController", withSpec(network.NewStatus(network.NamespaceName, network.StatusID), network.StatusSpec{
		AddressReady: v.Network.AddressReady, ConnectivityReady: v.Network.ConnectivityReady,
		HostnameReady: v.Network.HostnameReady, EtcFilesReady: v.Network.EtcFilesReady,
	}))
}

func (v View) addLinks(desired *desiredResources) {
	zeroMAC := make(nethelpers.HardwareAddr, 6)
	desired.add("network.LinkStatusController", withSpec(network.NewLinkStatus(network.NamespaceName, "lo"), network.LinkStatusSpec{
		Index: loopbackIndex, Type: nethelpers.LinkLoopbck, MTU: 65536, QueueDisc: "noqueue",
		Flags:        nethelpers.LinkFlags(nethelpers.LinkUp | nethelpers.LinkLoopback | nethelpers.LinkRunning | nethelpers.LinkLowerUp),
		HardwareAddr: zeroMAC, BroadcastAddr: zeroMAC, LinkState: true,
		OperationalState: nethelpers.OperStateUnknown, Port: nethelpers.Other, Duplex: nethelpers.Unknown,
	}))
	for i, l := range v.Network.Links {
		desired.add("network.LinkStatusController", withSpec(network.NewLinkStatus(network.NamespaceName, l.Name), v.linkStatus(i, l)))
		if l.Kind != "" {
			continue
		}
		desired.add("network.EthernetStatusController", withSpec(network.NewEthernetStatus(network.NamespaceName, l.Name),
			network.EthernetStatusSpec{LinkState: new(true), SpeedMegabits: linkSpeedMbit, Port: nethelpers.TwistedPair, Duplex: nethelpers.Full}))
	}
	if len(v.Network.Links) > 0 {
		l := v.Network.Links[0]
		desired.add("network.HardwareAddrController", withSpec(network.NewHardwareAddr(network.NamespaceName, network.FirstHardwareAddr),
			network.HardwareAddrSpec{Name: l.Name, HardwareAddr: parseMAC(l.MAC)}))
	}
}

func (v View) linkStatus(i int, l Link) network.LinkStatusSpec {
	if l.Kind != "" {
		s := network.LinkStatusSpec{
			Index: v.linkIndex(l.Name), Type: nethelpers.LinkNone, Kind: l.Kind, MTU: cmp.Or(l.MTU, 1500), QueueDisc: "noqueue", LinkState: true,
			Flags: nethelpers.LinkFlags(nethelpers.LinkUp | nethelpers.LinkRunning | nethelpers.LinkLowerUp), OperationalState: nethelpers.OperStateUnknown,
		}
		if l.Kind == "vlan" {
			s.Type, s.HardwareAddr, s.LinkIndex, s.OperationalState = nethelpers.LinkEther, parseMAC(l.MAC), loopbackIndex+1, nethelpers.OperStateUp
		}
		return s
	}
	return network.LinkStatusSpec{
		Index: v.linkIndex(l.Name), Type: nethelpers.LinkEther, MTU: cmp.Or(l.MTU, 1500),
		PermanentAddr: parseMAC(l.MAC), Driver: l.Driver, BusPath: fmt.Sprintf("0000:%02d:00.0", i+1),
		HardwareAddr: parseMAC(l.MAC), BroadcastAddr: parseMAC("ff:ff:ff:ff:ff:ff"), QueueDisc: "mq", LinkState: true,
		Flags:            nethelpers.LinkFlags(nethelpers.LinkUp | nethelpers.LinkBroadcast | nethelpers.LinkRunning | nethelpers.LinkMulticast | nethelpers.LinkLowerUp),
		OperationalState: nethelpers.OperStateUp, Port: nethelpers.TwistedPair, Duplex: nethelpers.Full, SpeedMegabits: linkSpeedMbit,
	}
}

// linkIndex returns the kernel's index for a link; lo is 1.
func (v View) linkIndex(name string) uint32 {
	for i, l := range v.Network.Links {
		if l.Name == name {
			return uint32(i) + loopbackIndex + 1
		}
	}
	return loopbackIndex
}

func parseMAC(s string) nethelpers.HardwareAddr {
	m, err := net.ParseMAC(s)
	if err != nil {
		return nil
	}
	return nethelpers.HardwareAddr(m)
}

func addressFamily(a netip.Addr) nethelpers.Family {
	if a.Is4() {
		return nethelpers.FamilyInet4
	}
	return nethelpers.FamilyInet6
}

func addressScope(a netip.Addr) nethelpers.Scope {
	switch {
	case a == netip.MustParseAddr("127.0.0.1"), a == netip.IPv6Loopback(), a == hostDNSAddr():
		return nethelpers.ScopeHost
	case a.IsLinkLocalUnicast():
		return nethelpers.ScopeLink
	}
	return nethelpers.ScopeGlobal
}

func (v View) addAddresses(desired *desiredResources) {
	all := append([]Address{
		{"lo", netip.MustParsePrefix("127.0.0.1/8")}, {"lo", netip.MustParsePrefix("::1/128")},
	}, v.Network.Addresses...)
	if v.isConfigured() {
		all = append(all, Address{"lo", netip.PrefixFrom(hostDNSAddr(), 32)})
	}
	for _, a := range all {
		desired.add("network.AddressStatusController",
			withSpec(network.NewAddressStatus(network.NamespaceName, network.AddressID(a.Link, a.Prefix)), network.AddressStatusSpec{
				Address: a.Prefix, LinkIndex: v.linkIndex(a.Link), LinkName: a.Link, Family: addressFamily(a.Prefix.Addr()),
				Scope: addressScope(a.Prefix.Addr()), Flags: nethelpers.AddressFlags(nethelpers.AddressPermanent),
			}))
	}
	desired.add("network.NodeAddressSortAlgorithmController",
		withSpec(network.NewNodeAddressSortAlgorithm(network.NamespaceName, network.NodeAddressSortAlgorithmID),
			network.NodeAddressSortAlgorithmSpec{Algorithm: nethelpers.AddressSortAlgorithmV1}))
	v.addNodeAddresses(desired)
}

// addNodeAddresses adds the address sets that other parts of Talos choose from. "default" has the first address and the others
// have all. In a cluster each also has a variant without, and a variant with only, Kubernetes' subnets.
func (v View) addNodeAddresses(desired *desiredResources) {
	all := v.globalPrefixes()
	if len(all) == 0 {
		return
	}
	add := func(id string, p []netip.Prefix) {
		desired.add("network.NodeAddressController", withSpec(network.NewNodeAddress(network.NamespaceName, id),
			network.NodeAddressSpec{Addresses: p, SortAlgorithm: nethelpers.AddressSortAlgorithmV1}))
	}
	add(network.NodeAddressDefaultID, all[:1])
	for _, id := range []string{network.NodeAddressCurrentID, network.NodeAddressAccumulativeID, network.NodeAddressRoutedID} {
		add(id, all)
		if v.Nodename != "" {
			add(id+"-no-k8s", all)
			add(id+"-only-k8s", []netip.Prefix{})
		}
	}
}

// globalPrefixes returns the node's global addresses with their prefix lengths, in the view's order.
func (v View) globalPrefixes() []netip.Prefix {
	var all []netip.Prefix
	for _, a := range v.Network.Addresses {
		if addressScope(a.Prefix.Addr()) == nethelpers.ScopeGlobal {
			all = append(all, a.Prefix)
		}
	}
	return all
}

func (v View) globalAddrs() []netip.Addr {
	out := []netip.Addr{}
	for _, p := range v.globalPrefixes() {
		out = append(out, p.Addr())
	}
	return out
}

func (v View) addRoutes(desired *desiredResources) {
	add := func(r network.RouteStatusSpec) {
		r.OutLinkIndex, r.Type = v.linkIndex(r.OutLinkName), nethelpers.TypeUnicast
		r.Table = nethelpers.TableMain
		desired.add("network.RouteStatusController", withSpec(network.NewRouteStatus(network.NamespaceName,
			network.RouteID(r.Table, r.Family, r.Destination, r.Gateway, r.Priority, r.OutLinkName)), r))
	}
	seen := map[netip.Prefix]bool{}
	for _, a := range v.Network.Addresses {
		if net := a.Prefix.Masked(); !a.Prefix.IsSingleIP() && !seen[net] {
			seen[net] = true
			r := network.RouteStatusSpec{
				Family: addressFamily(net.Addr()), Destination: net, OutLinkName: a.Link,
				Protocol: nethelpers.ProtocolKernel, Scope: nethelpers.ScopeLink, Source: a.Prefix.Addr(),
			}
			if net.Addr().Is6() {
				r.Scope, r.Priority, r.Source = nethelpers.ScopeGlobal, 256, netip.Addr{}
			}
			add(r)
		}
	}

	for _, g := range v.Network.Gateways {
		family := nethelpers.FamilyInet4
		if g.Via.Is6() {
			family = nethelpers.FamilyInet6
		}
		add(network.RouteStatusSpec{
			Family: family, Gateway: g.Via, OutLinkName: g.Link, Priority: network.DefaultRouteMetric,
			Protocol: nethelpers.ProtocolStatic, Scope: nethelpers.ScopeGlobal,
		})
	}
}

// addHostSettings adds the hostname, resolvers, time servers, platform config and host DNS.
func (v View) addHostSettings(desired *desiredResources) {
	if v.Hostname != "" {
		desired.add("network.HostnameSpecController", withSpec(network.NewHostnameStatus(network.NamespaceName, network.HostnameID),
			network.HostnameStatusSpec{Hostname: v.Hostname, Domainname: v.Domainname}))
	}
	desired.add("network.ResolverSpecController", withSpec(network.NewResolverStatus(network.NamespaceName, network.ResolverID),
		network.ResolverStatusSpec{DNSServers: nonNil(v.Network.Resolvers), SearchDomains: []string{}}))
	desired.add("network.TimeServerSpecController", withSpec(network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID),
		network.TimeServerStatusSpec{NTPServers: v.timeServers()}))
	metadata := v.Platform.spec()
	desired.add("network.PlatformConfigController", withSpec(network.NewPlatformConfig(network.NamespaceName, network.PlatformConfigActiveID),
		network.PlatformConfigSpec{
			Addresses: []network.AddressSpecSpec{}, Links: []network.LinkSpecSpec{}, Routes: []network.RouteSpecSpec{},
			Hostnames: []network.HostnameSpecSpec{}, Resolvers: []network.ResolverSpecSpec{},
			TimeServers: []network.TimeServerSpecSpec{}, Operators: []network.OperatorSpecSpec{},
			ExternalIPs: []netip.Addr{}, Metadata: &metadata,
		}))
	desired.add("network.PlatformConfigApplyController",
		withSpec(runtime.NewPlatformMetadataSpec(runtime.NamespaceName, runtime.PlatformMetadataID), metadata))

	dns := network.HostDNSConfigSpec{Enabled: v.isConfigured(), ListenAddresses: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.53:53")}}
	if v.isConfigured() {
		dns.ListenAddresses = append(dns.ListenAddresses, netip.AddrPortFrom(hostDNSAddr(), 53))
	}
	desired.add("network.HostDNSConfigController", withSpec(network.NewHostDNSConfig(network.HostDNSConfigID), dns))
}

func (p Platform) spec() runtime.PlatformMetadataSpec {
	return runtime.PlatformMetadataSpec{
		Platform: p.Name, Hostname: p.Hostname, Region: p.Region, Zone: p.Zone,
		InstanceType: p.InstanceType, InstanceID: p.InstanceID, ProviderID: p.ProviderID,
	}
}

// nonNil replaces nil with an empty slice, so that YAML shows [] like a real node.
func nonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

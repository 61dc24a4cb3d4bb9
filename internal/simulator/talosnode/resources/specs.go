package resources

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/kubeaccess"
	"github.com/siderolabs/talos/pkg/machinery/resources/kubespan"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
)

// hostDNSAddr returns the address at which pods reach the node's resolver.
func hostDNSAddr() netip.Addr { return netip.MustParseAddr("169.254.116.108") }

// addNetworkSpecs adds the desired state of Talos' network controllers. Here it always matches the status.
func (v View) addNetworkSpecs(desired *desiredResources) {
	if v.Hostname != "" {
		desired.add("HostnameMergeControllers.net.talos.dev", withSpec(network.NewHostnameSpec(network.NamespaceName, network.HostnameID),
			network.HostnameSpecSpec{Hostname: v.Hostname, Domainname: v.Domainname, ConfigLayer: network.ConfigPlatform}))
	}
	desired.add("ResolverMergeControllers.net.talos.dev", withSpec(network.NewResolverSpec(network.NamespaceName, network.ResolverID),
		network.ResolverSpecSpec{DNSServers: nonNil(v.Network.Resolvers), ConfigLayer: network.ConfigPlatform}))
	desired.add("TimeServerMergeControllers.net.talos.dev", withSpec(network.NewTimeServerSpec(network.NamespaceName, network.TimeServerID),
		network.TimeServerSpecSpec{NTPServers: v.timeServers(), ConfigLayer: network.ConfigDefault}))
	desired.add("LinkMergeControllers.net.talos.dev", withSpec(network.NewLinkSpec(network.NamespaceName, "lo"),
		network.LinkSpecSpec{Name: "lo", Up: true, ConfigLayer: network.ConfigDefault}))

	for _, r := range []struct {
		family   nethelpers.Family
		priority uint32
		table    nethelpers.RoutingTable
	}{
		{nethelpers.FamilyInet4, 0, nethelpers.TableLocal},
		{nethelpers.FamilyInet4, 32766, nethelpers.TableMain},
		{nethelpers.FamilyInet4, 32767, nethelpers.TableDefault},
		{nethelpers.FamilyInet6, 0, nethelpers.TableLocal},
		{nethelpers.FamilyInet6, 32766, nethelpers.TableMain},
	} {
		desired.add("network.RoutingRuleStatusController",
			withSpec(network.NewRoutingRuleStatus(network.NamespaceName, network.RoutingRuleID(r.family, r.priority)),
				network.RoutingRuleStatusSpec{Family: r.family, Priority: r.priority, Table: r.table, Action: nethelpers.RoutingRuleActionUnicast}))
	}

	if v.isConfigured() {
		v.addConfiguredNodeResources(desired)
	}
}

func (v View) timeServers() []string {
	if len(v.Network.TimeServers) == 0 {
		return []string{"time.cloudflare.com"} // Talos' default
	}
	return v.Network.TimeServers
}

func (v View) addConfiguredNodeResources(desired *desiredResources) {
	dns := netip.PrefixFrom(hostDNSAddr(), 32)
	desired.add("AddressMergeControllers.net.talos.dev", withSpec(network.NewAddressSpec(network.NamespaceName, network.AddressID("lo", dns)),
		network.AddressSpecSpec{
			Address: dns, LinkName: "lo", Family: nethelpers.FamilyInet4, Scope: nethelpers.ScopeHost,
			Flags: nethelpers.AddressFlags(nethelpers.AddressPermanent), ConfigLayer: network.ConfigOperator,
		}))

	for _, addr := range []string{"127.0.0.53:53", hostDNSAddr().String() + ":53"} {
		for _, protocol := range []string{"tcp-", "udp-"} {
			desired.add("network.DNSResolveCacheController",
				withSpec(network.NewDNSResolveCache(protocol+addr), network.DNSResolveCacheSpec{Status: "running"}))
		}
	}

	if n := v.Running.K8sNetworkConfig(); n != nil && v.Nodename != "" {
		all := append(n.PodCIDRs(), n.ServiceCIDRs()...)
		for _, f := range []struct {
			id   string
			spec network.NodeAddressFilterSpec
		}{
			{k8s.NodeAddressFilterNoK8s, network.NodeAddressFilterSpec{IncludeSubnets: []netip.Prefix{}, ExcludeSubnets: all}},
			{k8s.NodeAddressFilterOnlyK8s, network.NodeAddressFilterSpec{IncludeSubnets: all, ExcludeSubnets: []netip.Prefix{}}},
		} {
			desired.add("k8s.AddressFilterController", withSpec(network.NewNodeAddressFilter(network.NamespaceName, f.id), f.spec))
		}
	}

	if v.Node != nil {
		sum := sha256.Sum256([]byte(v.NodeID))
		desired.add("k8s.KubeletKubeconfigController", withSpec(k8s.NewKubeletKubeconfig(k8s.NamespaceName, k8s.KubeletKubeconfigID),
			k8s.KubeletKubeconfigSpec{Hash: hex.EncodeToString(sum[:])}))
	}

	desired.add("kubespan.ConfigController", withSpec(kubespan.NewConfig("config", kubespan.ConfigID),
		kubespan.ConfigSpec{ClusterID: v.ClusterID}))
	desired.add("cluster.ConfigController", withSpec(cluster.NewConfig("config", cluster.ConfigID), cluster.ConfigSpec{
		DiscoveryEnabled: true, RegistryServiceEnabled: true, ServiceEndpoint: "discovery.talos.dev:443", ServiceClusterID: v.ClusterID,
		ServiceEndpoints: []cluster.ServiceEndpoint{{Name: "default", Endpoint: "discovery.talos.dev:443"}},
	}))

	if v.Type.IsControlPlane() {
		desired.add("kubeaccess.ConfigController", withSpec(kubeaccess.NewConfig("config", kubeaccess.ConfigID), kubeaccess.ConfigSpec{
			AllowedAPIRoles: []string{}, AllowedKubernetesNamespaces: []string{},
		}))
	}
}

// addMountRequests adds a volume's mount request, mount status and config.
func (v View) addMountRequests(desired *desiredResources, vol Volume) {
	requester := "block.VolumeConfigController"
	if vol.ID == "EPHEMERAL" || vol.ID == "STATE" {
		requester = "sequencer"
	}
	owner := ""
	if requester != "sequencer" {
		owner = requester
	}
	desired.add(owner, withSpec(block.NewVolumeMountRequest(block.NamespaceName, vol.ID),
		block.VolumeMountRequestSpec{VolumeID: vol.ID, Requester: requester, Secure: requester == "sequencer"}))
	status := withSpec(block.NewVolumeMountStatus(block.NamespaceName, vol.ID),
		block.VolumeMountStatusSpec{VolumeID: vol.ID, Requester: requester, Target: vol.Mount, Secure: requester == "sequencer"})
	status.Metadata().Labels().Set("mount-status-id", vol.ID)
	desired.add("block.MountStatusController", status)
	settings := withSpec(block.NewVolumeConfig(block.NamespaceName, vol.ID), block.VolumeConfigSpec{Type: vol.Type, Mount: mountSpec(vol)})
	labelSystemVolume(settings)
	desired.add("block.VolumeConfigController", settings)
}

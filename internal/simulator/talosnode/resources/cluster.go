package resources

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/kubespan"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
)

func (v View) addCluster(desired *desiredResources) {
	if v.NodeID != "" {
		desired.add("cluster.NodeIdentityController", withSpec(cluster.NewIdentity(cluster.NamespaceName, cluster.LocalIdentity),
			cluster.IdentitySpec{NodeID: v.NodeID}))
	}
	if v.ClusterID != "" || v.ClusterName != "" {
		desired.add("cluster.InfoController", withSpec(cluster.NewInfo(), cluster.InfoSpec{ClusterID: v.ClusterID, ClusterName: v.ClusterName}))
	}

	for _, m := range v.Members {
		desired.add(m.affiliateOwner(v.NodeID), withSpec(cluster.NewAffiliate(cluster.NamespaceName, m.NodeID), cluster.AffiliateSpec{
			NodeID: m.NodeID, Addresses: m.Addresses, Hostname: m.Hostname, Nodename: m.Nodename,
			OperatingSystem: m.OperatingSystem, MachineType: m.Type, ControlPlane: m.controlPlane(),
		}))
		desired.add("cluster.MemberController", withSpec(cluster.NewMember(cluster.NamespaceName, m.id()), cluster.MemberSpec{
			NodeID: m.NodeID, Addresses: m.Addresses, Hostname: m.Hostname,
			OperatingSystem: m.OperatingSystem, MachineType: m.Type, ControlPlane: m.controlPlane(),
		}))
	}

	v.addKubeSpanPeers(desired)
	v.addDiscoveredEndpoints(desired)
	v.addCertSANs(desired)
	v.addEtcd(desired)
}

// addKubeSpanPeers adds the state of each tunnel. Its ID is the peer's WireGuard key.
func (v View) addKubeSpanPeers(desired *desiredResources) {
	for _, p := range v.KubeSpanPeers {
		key := sha256.Sum256([]byte(p.NodeID))
		spec := kubespan.PeerStatusSpec{Label: p.id(), State: kubespan.PeerStateDown}
		if p.Endpoint.IsValid() {
			spec.State, spec.Endpoint, spec.LastUsedEndpoint = kubespan.PeerStateUp, p.Endpoint, p.Endpoint
		}
		desired.add("kubespan.ManagerController", withSpec(kubespan.NewPeerStatus(kubespan.NamespaceName, base64.StdEncoding.EncodeToString(key[:])), spec))
	}
}

// id returns the member's Kubernetes node name, or its hostname until it has one.
func (m Member) id() string {
	if m.Nodename != "" {
		return m.Nodename
	}
	return m.Hostname
}

func (m Member) affiliateOwner(localNodeID string) string {
	if m.NodeID == localNodeID {
		return "cluster.LocalAffiliateController"
	}
	return "cluster.AffiliateMergeController"
}

func (m Member) controlPlane() *cluster.ControlPlane {
	if !m.Type.IsControlPlane() {
		return nil
	}
	port := m.Port
	if port == 0 {
		port = 6443
	}
	return &cluster.ControlPlane{APIServerPort: port}
}

// addDiscoveredEndpoints adds the control planes known through discovery.
func (v View) addDiscoveredEndpoints(desired *desiredResources) {
	desired.add("cluster.EndpointController", withSpec(k8s.NewEndpoint(k8s.ControlPlaneNamespaceName, k8s.ControlPlaneDiscoveredEndpointsID),
		k8s.EndpointSpec{Addresses: v.controlPlaneAddrs(), Hosts: []string{}}))
}

func (v View) controlPlaneAddrs() []netip.Addr {
	all := []netip.Addr{}
	for _, m := range v.Members {
		if m.Type.IsControlPlane() {
			all = append(all, m.Addresses...)
		}
	}
	return all
}

func (v View) addCertSANs(desired *desiredResources) {
	if v.Hostname == "" {
		return
	}
	add := func(owner, id, fqdn string, more ...netip.Addr) {
		desired.add(owner, withSpec(secrets.NewCertSAN(secrets.NamespaceName, id), secrets.CertSANSpec{
			IPs: append(v.globalAddrs(), more...), DNSNames: []string{v.Hostname}, FQDN: fqdn,
		}))
	}
	local := netip.MustParseAddr("127.0.0.1")
	add("secrets.MaintenanceCertSANsController", secrets.CertSANMaintenanceID, "maintenance-service.talos.dev", local, netip.IPv6Loopback())
	if v.isConfigured() {
		add("secrets.APICertSANsController", secrets.CertSANAPIID, v.Hostname, local)
	}
	if v.isConfigured() && v.Type.IsControlPlane() {
		names := []string{"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + v.clusterDomain(), "localhost", v.Hostname}
		desired.add("secrets.KubernetesCertSANsController", withSpec(secrets.NewCertSAN(secrets.NamespaceName, secrets.CertSANKubernetesID),
			secrets.CertSANSpec{IPs: append(v.globalAddrs(), local), DNSNames: names}))
	}
}

func (v View) addEtcd(desired *desiredResources) {
	if v.Type != machine.TypeControlPlane && v.Type != machine.TypeInit || !v.isConfigured() {
		return
	}
	desired.add("etcd.PKIController", withSpec(etcd.NewPKIStatus(etcd.NamespaceName, etcd.PKIID), etcd.PKIStatusSpec{Ready: true, Version: "1"}))
	image := ""
	if c := v.Running.Cluster(); c != nil {
		image = c.Etcd().Image()
	}
	desired.add("etcd.ConfigController", withSpec(etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID), etcd.ConfigSpec{
		AdvertiseExcludeSubnets: []string{}, ListenExcludeSubnets: []string{}, Image: image, ExtraArgs: map[string]etcd.ArgValues{},
	}))
	anywhere := []netip.Addr{netip.IPv4Unspecified()}
	desired.add("etcd.SpecController", withSpec(etcd.NewSpec(etcd.NamespaceName, etcd.SpecID), etcd.SpecSpec{
		Name: v.Hostname, AdvertisedAddresses: v.globalAddrs(), ListenPeerAddresses: anywhere, ListenClientAddresses: anywhere,
		Image: image, ExtraArgs: map[string]etcd.ArgValues{},
	}))
	if v.EtcdMember != 0 {
		desired.add("etcd.MemberController", withSpec(etcd.NewMember(etcd.NamespaceName, etcd.LocalMemberID),
			etcd.MemberSpec{MemberID: fmt.Sprintf("%016x", v.EtcdMember)}))
	}
}

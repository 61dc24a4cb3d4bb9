package recipe

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// flow is traffic that a node must accept with the firewall on.
type flow struct {
	to       fleet.Role
	protocol fleet.Protocol
	port     uint16
	from     string
}

const (
	fromWorker   = "198.51.100.20"
	fromVSwitch  = "10.0.1.2"
	fromLocalPod = "10.42.3.7" // of a CNI with its own address pool
	fromRouter   = "198.51.100.1"
	fromAnyone   = "198.18.0.66"
)

// fromPods returns the flows from a pod on the same node, and from one on a worker.
func fromPods(to fleet.Role, port uint16) []flow {
	return []flow{{to, fleet.TCP, port, fromLocalPod}, {to, fleet.TCP, port, fromWorker}}
}

// recipeFlows has the incoming traffic that each recipe's example needs.
var recipeFlows = map[string][]flow{
	"cni-none":           {{fleet.Worker, fleet.UDP, 8472, fromWorker}, {fleet.Worker, fleet.TCP, 179, fromWorker}},
	"containerd":         fromPods(fleet.Worker, 11234),
	"containerd-metrics": append(fromPods(fleet.Worker, 11234), fromPods(fleet.ControlPlane, 11234)...),
	"kubespan":           {{fleet.Worker, fleet.UDP, 51820, fromAnyone}},
	"talos-api-access":   fromPods(fleet.ControlPlane, 50000),
	"vswitch-vlan":       {{fleet.ControlPlane, fleet.TCP, 50001, fromVSwitch}, {fleet.Worker, fleet.UDP, 4789, fromVSwitch}},
}

// recipesWithoutPorts open no port, and at most connect out.
const recipesWithoutPorts = `
	control-plane-workloads cpu-governor custom-ca disk-encryption-rotation disk-encryption ephemeral-disk
	extension-service-config harbor-mirror hostname kernel-logs manager-logs manager-mirror no-kube-proxy node-labels node-taints
	nvidia-default-runtime nvidia-fabric-manager nvidia-open nvidia-proprietary openebs-localpv
	kubelet-certificates pause-image raid-array rbac registry-auth registry-mirrors service-logs static-address sysctls system-extensions`

func TestEveryRecipeWorksWithTheFirewallOn(t *testing.T) {
	t.Parallel()
	cache := machineconfig.NewCache(1 << 20)
	for _, r := range List() {
		flows, opensPorts := recipeFlows[r.Name]
		if opensPorts == slices.Contains(strings.Fields(recipesWithoutPorts), r.Name) {
			t.Errorf("list recipe %s in either recipeFlows or recipesWithoutPorts", r.Name)
		}
		for _, release := range releases[len(releases)-2:] { // v1alpha1 fields, and documents
			if !r.containsMinor(mustParseMinor(t, release.talos)) {
				continue
			}
			t.Run(r.Name+"/"+release.talos, func(t *testing.T) {
				result := mustApply(t, r.Name, release.talos, exampleParams(t, r, release.talos))
				checkFlows(t, cache, release.talos, flows, func(role fleet.Role) []machineconfig.Patch { return patchesForRole(role, result) })
			})
		}
	}
}

func TestTalosFeaturesWorkWithTheFirewallOn(t *testing.T) {
	t.Parallel()
	const (
		plane = fleet.ControlPlane
		key   = "privateKey: GA1E1VB+g41Dl0+UH2TMW9C5953y+moVg6JIIqkJbmw="
	)
	wireGuard, dhcpv6 := []flow{{plane, fleet.UDP, 5000, fromAnyone}}, []flow{{plane, fleet.UDP, 546, "fe80::1"}}
	cache := machineconfig.NewCache(1 << 20)
	for _, c := range []struct {
		patch string // for control planes
		flows []flow
	}{
		{"cluster: {etcd: {extraArgs: {listen-metrics-urls: 'http://127.0.0.1:2382,http://0.0.0.0:2381'}}}", fromPods(plane, 2381)},
		{"cluster: {controllerManager: {extraArgs: {bind-address: 0.0.0.0}}}", fromPods(plane, 10257)},
		{"cluster: {scheduler: {extraArgs: {bind-address: '::'}}}", fromPods(plane, 10259)},
		{"cluster: {scheduler: {extraArgs: {bind-address: 127.0.0.1}}}", nil},
		{"cluster: {proxy: {extraArgs: {metrics-bind-address: '0.0.0.0:10249'}}}", fromPods(fleet.Worker, 10249)},
		{"cluster: {controlPlane: {localAPIServerPort: 8443}}", []flow{{plane, fleet.TCP, 8443, fromAnyone}}},
		{"machine: {network: {interfaces: [{interface: wg0, wireguard: {listenPort: 5000, " + key + "}}]}}", wireGuard},
		{"machine: {network: {interfaces: [{interface: eth0, dhcp: true, dhcpOptions: {ipv6: true}}]}}", dhcpv6},
		{"machine: {sysctls: {net.ipv4.ip_local_port_range: 1024 65535}}", nil},
		{"kind: KubeControllerManagerConfig, extraArgs: {bind-address: 0.0.0.0, secure-port: '10300'}", fromPods(plane, 10300)},
		{"kind: KubeSchedulerConfig, extraArgs: {bind-address: 0.0.0.0}", fromPods(plane, 10259)},
		{"kind: KubeProxyConfig, config: {metricsBindAddress: 0.0.0.0}", fromPods(fleet.Worker, 10249)},
		{"kind: KubeFlannelCNIConfig, backendPort: 8472", []flow{{fleet.Worker, fleet.UDP, 8472, fromWorker}}},
		{"kind: WireguardConfig, name: wg0, listenPort: 5000, " + key, wireGuard},
		{"kind: DHCPv6Config, name: eth0", dhcpv6},
		{
			"kind: BGPInstanceConfig, name: fabric, localASN: 65001, neighbors: [{address: " + fromRouter + ", bfd: {detectMultiplier: 3}}, {link: eth1}]",
			[]flow{{plane, fleet.TCP, 179, fromRouter}, {plane, fleet.UDP, 3784, fromRouter}, {plane, fleet.TCP, 179, "fe80::1"}},
		},
	} {
		t.Run(c.patch, func(t *testing.T) {
			talos, text := "v1.13.9", c.patch
			if strings.HasPrefix(text, "kind:") {
				talos, text = "v1.14.1", "{apiVersion: v1alpha1, "+text+"}"
			}
			patches := map[fleet.Role][]machineconfig.Patch{plane: {{Name: "feature", Text: text}}}
			checkFlows(t, cache, talos, c.flows, func(role fleet.Role) []machineconfig.Patch { return patches[role] })
		})
	}
}

// checkFlows plans the firewall for patched nodes, and sends the flows through Talos' rules and those of both providers.
func checkFlows(t *testing.T, cache *machineconfig.Cache, talos string, flows []flow, patches func(fleet.Role) []machineconfig.Patch) {
	t.Helper()
	prefixes := func(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }
	facts := firewall.Facts{
		Private: netip.MustParsePrefix("10.0.0.0/21"), Network: fleet.ClusterNetwork{Pods: prefixes("10.42.0.0/16")},
		Manager: firewall.Manager{Networks: prefixes("192.0.2.9/32")},
		Members: []firewall.Member{
			{Role: fleet.ControlPlane, Addresses: prefixes("203.0.113.10/32")}, {Role: fleet.Worker, Addresses: prefixes(fromWorker + "/32")},
		},
	}
	for _, role := range roles {
		network, err := cache.NetworkOf(t.Context(), newInput(t, talos, role, patches(role)...))
		if err != nil || len(flows) == 0 && len(network.Listeners) > 0 {
			t.Fatalf("a %s listens on %v, %v", role, network.Listeners, err)
		}
		if facts.AddConfig(role, network); role == fleet.ControlPlane {
			facts.APIPort, facts.Flannel = network.APIPort, network.Flannel
		}
	}
	plan, err := firewall.NewPlan(fleet.FirewallSettings{On: true}, facts)
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range append([]flow{{fleet.Worker, fleet.UDP, 53, fromLocalPod}, {fleet.ControlPlane, fleet.TCP, 53, fromLocalPod}}, flows...) {
		outsider := f
		outsider.from = fromAnyone
		if !passesTalos(plan, f) || passesTalos(plan, outsider) != (f == outsider) {
			t.Errorf("Talos drops %v, or admits anyone", f)
		}
		if f.from != fromLocalPod && !passesProvider(t, plan, fleet.HetznerRobot, f) {
			t.Errorf("Robot drops %v", f)
		}
		if f.from != fromLocalPod && f.from != fromVSwitch && !passesProvider(t, plan, fleet.HetznerCloud, f) {
			t.Errorf("the Cloud drops %v", f)
		}
	}

	reply := flow{fleet.ControlPlane, fleet.UDP, 32768, fromAnyone}
	if p := patches(fleet.ControlPlane); len(p) > 0 && strings.Contains(p[0].Text, "ip_local_port_range: 1024") {
		reply.port = 1024
	}
	if !passesProvider(t, plan, fleet.HetznerRobot, reply) {
		t.Errorf("Robot drops DNS and NTP replies to port %d", reply.port)
	}
}

func passesTalos(plan firewall.Plan, f flow) bool {
	return slices.ContainsFunc(plan.Ingress().Of(f.to).Rules, func(r fleet.IngressRule) bool {
		ports := firewall.Service{Protocol: r.Protocol, Ports: r.Ports}
		return ports.HasPort(f.protocol, f.port) && firewall.Contains(r.From, netip.MustParseAddr(f.from))
	})
}

func passesProvider(t *testing.T, plan firewall.Plan, provider fleet.Provider, f flow) bool {
	t.Helper()
	rules, err := plan.ForProvider(provider, firewall.Situation{Role: f.to})
	if err != nil {
		t.Fatal(err)
	}
	return rules.Allows(f.protocol, f.port, netip.MustParseAddr(f.from))
}

// Talos' document kinds, without the suffix Config.
const (
	kindsThatTheFirewallFollows = `
	BGPInstance CRICustomization DHCPv6 KubeControllerManager KubeScheduler KubeProxy KubeTalosAPIAccess Wireguard
	KubeSpan Sysctl Resolver KubeAPIServer KubeFlannelCNI Kubelet KubeNetwork`
	kindsThatNeedCustomRules = `
	Container ExtensionService KubeStaticPod KubeInlineManifest KubeExternalManifest`
	kindsWithoutPorts = `
	BlackholeRoute Bond Bridge CRIBaseRuntimeSpec DHCPv4 DiscoveryIdentity DiscoveryService DummyLink Environment
	EtcFile Ethernet EventSink ExistingVolume ExternalVolume FilesystemScrub FilesystemTrim HCloudVIP HTTPProbe
	Hostname ImageCache ImageVerification KernelModule KmsgLog KubeAPIServerCA KubeAdmissionControl
	KubeAggregatorCA KubeAuditPolicy KubeAuthentication KubeAuthorizer KubeCluster KubeCoreDNS
	KubeCredentialProvider KubeEtcdEncryption KubeNode KubePrism KubeServiceAccount KubeSpanEndpoints
	LVMLogicalVolume LVMVolumeGroup Layer2VIP LinkAlias Link NetworkDefaultAction NetworkRule OOM PCIDriverRebind
	RAIDArray RawVolume RegistryAuth RegistryMirror RegistryTLS RoutingRule SecurityProfile SideroLink StaticHost
	SwapVolume Sysfs TCPProbe TimeSync TrustedRoots UdevRules UnattendedInstall UserVolume VLAN VRF Veth Volume
	WatchdogTimer Zswap`
)

func TestEveryTalosDocumentIsClassifiedForTheFirewall(t *testing.T) {
	known := strings.Fields(kindsThatTheFirewallFollows + kindsThatNeedCustomRules + kindsWithoutPorts)
	for _, doc := range schema.Kinds(machineconfig.NewestTalos())[1:] { // the first is v1alpha1
		if !slices.Contains(known, strings.TrimSuffix(doc.Kind, "Config")) {
			t.Errorf("%s is new: if it opens a port, add that to machineconfig/listeners.go. Then list it here", doc.Kind)
		}
	}
}

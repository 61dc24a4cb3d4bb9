package machineconfig

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	olderTalos = "v1.13.9"
	newerTalos = "v1.14.1"

	nodeConfig   = "apiVersion: v1alpha1\nkind: KubeNodeConfig\n"
	poolTaint    = nodeConfig + "taints:\n  pool: db:NoSchedule\n"
	validSubnets = nodeConfig + "nodeIP:\n  validSubnets: [10.0.0.0/16]\n"
	etcdSubnets  = "cluster:\n  etcd:\n    advertisedSubnets: [10.0.0.0/16]\n"
	vlanAddress  = "apiVersion: v1alpha1\nkind: VLANConfig\nname: vlan4000\nvlanID: 4000\nparent: eth0\naddresses:\n  - address: 10.0.0.5/16\n---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n"
	tailscale    = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [A=b]\n"
)

// nodeCheckCase describes a node, its running patches and its new patches.
type nodeCheckCase struct {
	name           string
	talos          string // defaults to newerTalos
	role           fleet.Role
	provider       fleet.Provider
	runningPatches []string // nil if the server is not installed
	dhcpAddress    string
	ownedTaints    []string
	patches        []string
	want           []string // substrings of the result; none means no findings
}

func (c nodeCheckCase) run(t *testing.T, cache *Cache) string {
	t.Helper()
	if c.talos == "" {
		c.talos = newerTalos
	}
	with := func(texts []string) Input {
		var patches []Patch
		for i, text := range texts {
			patches = append(patches, Patch{fmt.Sprint("patch ", i+1), text})
		}
		return newInput(t, c.talos, DefaultKubernetesFor(c.talos), c.role, patches...)
	}

	node := Node{Provider: c.provider, Address: "203.0.113.11", IPv4: "203.0.113.11", Joined: c.runningPatches != nil}
	if node.Joined {
		running, err := cache.Render(with(c.runningPatches))
		if err != nil {
			t.Fatal(err)
		}
		addresses := []netip.Addr{netip.MustParseAddr(node.IPv4)}
		if c.dhcpAddress != "" {
			addresses = append(addresses, netip.MustParseAddr(c.dhcpAddress))
		}
		node.Observed = new(ObservedFromConfig(running, c.talos, addresses, c.ownedTaints))
	}

	v, err := cache.CheckForNode(t.Context(), with(c.patches), node)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, err := range v.Refusals {
		fmt.Fprintf(&b, "refused: %v; %s\n", err, fleet.HintOf(err))
	}
	for _, err := range v.Warnings {
		fmt.Fprintf(&b, "warning: %v; %s\n", err, fleet.HintOf(err))
	}
	return b.String()
}

func runNodeCheckCases(t *testing.T, all []nodeCheckCase) {
	t.Helper()
	cache := NewCache(1 << 20)
	for _, tc := range all {
		got := tc.run(t, cache)
		if lines := strings.Count(got, "\n"); lines != min(len(tc.want), 1) {
			t.Errorf("%s: %d findings:\n%s", tc.name, lines, got)
		}
		for _, want := range tc.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: no %q in:\n%s", tc.name, want, got)
			}
		}
	}
}

func TestSubnetsWithoutAnAddressOfTheNodeAreFound(t *testing.T) {
	plain := []string{}
	runNodeCheckCases(t, []nodeCheckCase{
		{
			name: "the kubelet gets no address", role: fleet.Worker, runningPatches: plain, patches: []string{tailscale + "---\n" + validSubnets, tailscale},
			want: []string{"warning: patch 1: line 9", "has no known address in 10.0.0.0/16"},
		},
		{
			name: "the extension runs already, and brought none", role: fleet.Worker, runningPatches: []string{tailscale}, patches: []string{tailscale, validSubnets},
			want: []string{"refused: patch 2: line 4", "no address in 10.0.0.0/16 (validSubnets of the kubelet)", "vswitch-vlan"},
		},
		{name: "etcd gets none", role: fleet.ControlPlane, runningPatches: plain, patches: []string{etcdSubnets}, want: []string{"refused: patch 1: line 3", "etcd would not start"}},
		{
			name: "etcd cannot listen", role: fleet.ControlPlane, runningPatches: plain, patches: []string{"cluster: {etcd: {listenSubnets: [10.0.0.0/16]}}"},
			want: []string{"refused:", "listenSubnets"},
		},
		{
			name: "in the older form, and by an exclusion", talos: olderTalos, role: fleet.Worker, runningPatches: plain,
			patches: []string{`machine: {kubelet: {nodeIP: {validSubnets: [0.0.0.0/0, "!203.0.113.0/24"]}}}`}, want: []string{"refused:", "!203.0.113.0/24"},
		},
		{
			name: "an argument names another address", talos: olderTalos, role: fleet.Worker, runningPatches: plain,
			patches: []string{"machine: {kubelet: {extraArgs: {node-ip: 10.0.0.9}}}"}, want: []string{"refused:", "node-ip"},
		},
		{
			name: "the patch with the address is removed", role: fleet.Worker, runningPatches: []string{vlanAddress, validSubnets}, dhcpAddress: "10.0.0.5",
			patches: []string{validSubnets}, want: []string{"refused:", "no address in 10.0.0.0/16"},
		},
		{
			name: "the address belongs to the services", role: fleet.Worker, runningPatches: plain, dhcpAddress: "10.100.0.5",
			patches: []string{nodeConfig + "nodeIP: {validSubnets: [10.100.0.0/16]}"}, want: []string{"refused:", "pod or service subnets"},
		},
		{
			name: "the services have another family", talos: olderTalos, role: fleet.Worker, provider: fleet.HetznerRobot,
			patches: []string{"- {op: replace, path: /cluster/network/serviceSubnets, value: ['fd00:1::/112']}"}, want: []string{"warning:", "family of the service subnets"},
		},
		{name: "a dedicated server gets none by DHCP", role: fleet.Worker, provider: fleet.HetznerRobot, patches: []string{validSubnets}, want: []string{"refused:"}},
		{name: "a Cloud server may get one", role: fleet.Worker, provider: fleet.HetznerCloud, patches: []string{validSubnets}, want: []string{"warning:"}},
		{name: "DHCP gave it one", role: fleet.ControlPlane, runningPatches: plain, dhcpAddress: "10.0.1.2", patches: []string{validSubnets, etcdSubnets}},
		{name: "a later patch gives it one", role: fleet.ControlPlane, runningPatches: plain, patches: []string{validSubnets, etcdSubnets, vlanAddress}},
		{
			name: "the older form gives it one", talos: olderTalos, role: fleet.ControlPlane, provider: fleet.HetznerRobot,
			patches: []string{etcdSubnets, "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vlans: [{vlanId: 4000, addresses: [10.0.0.5/16]}]}]}}"},
		},
	})
}

func TestANodeWithAnUnknownDocumentKeepsItsAddresses(t *testing.T) {
	seen := ObservedFromConfig([]byte("apiVersion: v1alpha1\nkind: FutureConfig\n"), "v1.15.0", []netip.Addr{netip.MustParseAddr("10.0.0.5")}, nil)
	if fmt.Sprint(seen.Addresses) != "[10.0.0.5]" {
		t.Errorf("got %+v", seen)
	}
}

func TestLabelsAndTaintsThatAWorkerCannotSetAreWarnedOf(t *testing.T) {
	const (
		oldTaint = "machine: {nodeTaints: {pool: 'db:NoSchedule'}}"
		joins    = "machine: {kubelet: {extraConfig: {registerWithTaints: [{key: pool, value: db, effect: NoSchedule}]}}}"
		role     = nodeConfig + "labels:\n  node.kubernetes.io/pool: a\n  node-role.kubernetes.io/db: ''\n"
	)
	plain := []string{}
	runNodeCheckCases(t, []nodeCheckCase{
		{name: "a reserved label", role: fleet.Worker, patches: []string{role}, want: []string{"warning: patch 1: line 5", "--label node-role.kubernetes.io/db="}},
		{
			name: "a reserved label in the older form", talos: olderTalos, role: fleet.Worker,
			patches: []string{"machine: {nodeLabels: {node-restriction.kubernetes.io/pci: 'yes', topology.kubernetes.io/zone: a, rack: b}}"},
			want:    []string{"--label node-restriction.kubernetes.io/pci=yes"},
		},
		{name: "a new taint", role: fleet.Worker, runningPatches: plain, patches: []string{poolTaint}, want: []string{"warning: patch 1: line 4", "--taint pool=db:NoSchedule"}},
		{
			name: "another value", role: fleet.Worker, runningPatches: []string{poolTaint}, patches: []string{nodeConfig + "taints: {pool: NoExecute}"},
			want: []string{"--taint pool:NoExecute"},
		},
		{name: "it was applied, and never set", role: fleet.Worker, runningPatches: []string{poolTaint}, ownedTaints: plain, patches: []string{poolTaint}, want: []string{"never set"}},
		{name: "it is taken away", role: fleet.Worker, runningPatches: []string{poolTaint}, want: []string{"kubectl taint node NAME pool-"}},
		{name: "an older kubelet does not join with it", talos: olderTalos, role: fleet.Worker, patches: []string{oldTaint}, want: []string{"before Talos v1.14"}},
		{name: "it has registered already", talos: olderTalos, role: fleet.Worker, runningPatches: plain, patches: []string{joins}, want: []string{"only when it registers"}},
		{name: "a control plane has the rights", role: fleet.ControlPlane, runningPatches: plain, patches: []string{role, poolTaint}},
		{name: "a new worker joins with it", role: fleet.Worker, patches: []string{poolTaint}},
		{name: "an older one is told to", talos: olderTalos, role: fleet.Worker, patches: []string{oldTaint, joins}},
		{name: "it has joined with it", role: fleet.Worker, runningPatches: []string{poolTaint}, ownedTaints: []string{"pool"}, patches: []string{poolTaint}},
		{name: "it was taken away and removed", role: fleet.Worker, runningPatches: plain, ownedTaints: []string{"pool"}},
		{name: "one that was never set is taken away", role: fleet.Worker, runningPatches: []string{poolTaint}, ownedTaints: plain},
	})
}

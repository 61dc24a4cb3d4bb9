package manage_test

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// externalCluster is a cluster created by another tool, with one control plane and one worker.
type externalCluster struct {
	tool  string
	talos string // version that its nodes run
	// form is the Talos version that the tool generated the configs for; image is their installer.
	form, image    string
	kubernetes     string
	endpoint       string
	patch          string // for all nodes; NAME stands for the node name
	planes, worker string
	workerForm     string // set if the worker joined later
	kubespan, v6   bool
	wholeOnly      bool // cannot be recorded before its nodes are known
}

func (e *externalCluster) nodes(t *testing.T) []takeover.FoundNode {
	t.Helper()
	bundle := ok(secrets())(t)
	if e.endpoint == "" {
		e.endpoint = "https://203.0.113.10:6443"
	}
	var found []takeover.FoundNode
	for i, name := range []string{"cp-1", "worker-1"} {
		named := func(text string) []machineconfig.Patch {
			return []machineconfig.Patch{{Name: "hand", Text: strings.ReplaceAll(text, "NAME", name)}}
		}
		form := e.form
		if i > 0 {
			form = cmp.Or(e.workerForm, form)
		}
		files, err := machineconfig.Generate(machineconfig.GenerateOptions{
			ClusterName: "home", Endpoint: e.endpoint, TalosVersion: form, KubernetesVersion: e.kubernetes, InstallImage: e.image, Secrets: bundle, KubeSpan: e.kubespan,
			Patches: named(e.patch), ControlPlanePatches: named(e.planes), WorkerPatches: named(e.worker),
		})
		if err != nil {
			t.Fatalf("%s: %v", e.tool, err)
		}
		n := takeover.FoundNode{
			Hostname: name, UUID: fmt.Sprintf("4c4c4544-0043-3610-8052-%012d", i+1), Talos: e.talos, Config: [][]byte{files.ControlPlane, files.Worker}[i],
			Disk: "naa.5000c500a1b2c3d" + fmt.Sprint(i), Schematic: fleet.VanillaSchematic,
		}
		n.Server.IPv4, n.Server.Architecture = fmt.Sprintf("203.0.113.%d", 10+i), fleet.AMD64
		if e.v6 {
			n.Server.IPv4, n.Server.IPv6 = "", fmt.Sprintf("2001:db8:%d::1", 1+i)
		}
		found = append(found, n)
	}
	return found
}

func TestClustersOfOtherToolsAreTakenOverAsTheyRun(t *testing.T) {
	t.Parallel()
	for _, e := range toolsClusters {
		t.Run(e.tool, func(t *testing.T) {
			t.Parallel()
			l := newLab(t)
			nodes := e.nodes(t)
			taken, err := takeover.FromNodes(t.Context(), l.Manager, "ada", takeover.Request{Name: "home", Nodes: nodes})
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%s", strings.Join(taken.Imported, "\n"))
			assertNoDrift(t, l, nodes)
		})
	}
}

// The cluster is created from its control plane's config, and its nodes are taken over afterwards, in either way.
func TestNodesOfAnImportedClusterAreTakenOverAsTheyRun(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	for _, e := range toolsClusters {
		t.Run(e.tool, func(t *testing.T) {
			t.Parallel()
			if e.wholeOnly {
				return
			}
			l := newLab(t)
			nodes := e.nodes(t)
			c, taken, err := takeover.FromConfig(t.Context(), l.Manager, "ada", client.NewCluster{Name: "home", Secrets: string(nodes[0].Config)}, "")
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("left of the file: %q", taken.Skipped)

			var running []takeover.RunningNode
			for i, n := range nodes {
				s := ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: n.Hostname, Address: n.Server.Address()}))(t)
				role := []fleet.Role{fleet.ControlPlane, fleet.Worker}[i]
				s = ok(l.Assign(t.Context(), "ada", s.ID, client.AssignmentChange{Cluster: &c.ID, Role: new(string(role)), Hostname: &n.Hostname}))(t)
				s.TalosVersion = e.talos
				running = append(running, takeover.RunningNode{Server: s, Config: n.Config})
			}
			ok(takeover.ImportVersions(t.Context(), l.Manager, "ada", c.ID, running))(t)
			if taken, err = takeover.ImportSettings(t.Context(), l.Manager, "ada", c.ID, running, true); err != nil || len(taken.Skipped) > 0 {
				t.Errorf("left %q, %v", taken.Skipped, err)
			}
			for i, n := range running {
				must(t, l.Store.SetLastNodeUUID(t.Context(), n.Server.ID, nodes[i].UUID))
				must(t, l.Store.SetNodeVersions(t.Context(), n.Server.ID, e.talos, ""))
				l.SetServerState(t, n.Server.Name, fleet.Configured)
			}
			assertNoDrift(t, l, nodes)
		})
	}
}

// The first control plane of old clusters has its own machine type, with which an empty disk starts a second etcd. Patches
// imported from such a node may still set it.
func TestNoControlPlaneStartsAnEtcdOfItsOwn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "cp-2")
	e := externalCluster{talos: "v1.13.9", form: "v1.13.9"}
	nodes := e.nodes(t)
	nodes[0].Config = []byte(strings.Replace(string(nodes[0].Config), "type: controlplane", "type: init", 1))
	taken := ok(takeover.FromNodes(t.Context(), l.Manager, "ada", takeover.Request{Name: "home", Nodes: nodes, Confirmed: true}))(t)
	if len(taken.Skipped) != 1 || !strings.Contains(taken.Skipped[0], "machine.type: controlplane -> init") {
		t.Errorf("left %q", taken.Skipped)
	}
	role := fleet.ControlPlane
	ok(l.Assign(t.Context(), "ada", "cp-2", client.AssignmentChange{Cluster: &taken.Cluster.Name, Role: new(string(role))}))(t)
	for _, patch := range []string{"", "machine: {type: init}"} {
		if patch != "" {
			ok(l.AddPatch(t.Context(), "ada", managetest.ClusterLayer("home"), fleet.Patch{Name: "taken-over", Text: patch, Role: role}, -1, patches.SaveOptions{}))(t)
		}
		if made := l.MachineConfigYAML(t, "cp-2"); !strings.Contains(made, "type: controlplane") || strings.Contains(made, "type: init") {
			t.Errorf("with the patch %q it is\n%s", patch, made)
		}
	}
}

// The shared private network is recorded with each node's address and its vSwitch. A virtual IP belongs to no node.
func TestThePrivateNetworkOfAClusterIsTakenOver(t *testing.T) {
	t.Parallel()
	vlan := func(more string) string {
		return "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vlans: [{vlanId: 4001, mtu: 1400, " + more + "}]}]}}"
	}
	const linked = "apiVersion: v1alpha1\nkind: VLANConfig\nname: eth0.4001\nvlanID: 4001\nparent: eth0\naddresses: [{address: %s/21}]\n---\napiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.0.1.100\nlink: eth0.4001\n"
	subnets := "machine: {kubelet: {nodeIP: {validSubnets: [10.0.0.0/16]}}}"
	for _, tc := range []struct {
		why, form, planes, worker string
		has                       []string // addresses that the nodes report
		network, vswitch          string
		addresses                 []string
	}{
		{"fields", "v1.13.9", vlan("addresses: [10.0.1.1/21], vip: {ip: 10.0.1.100}"), vlan("addresses: [10.0.1.2/21]"), nil, "10.0.0.0/21", "lan", []string{"10.0.1.1", "10.0.1.2"}},
		{"documents", "v1.14.1", fmt.Sprintf(linked, "10.0.1.1"), fmt.Sprintf(linked, "10.0.1.2"), []string{"10.0.1.100", ""}, "10.0.0.0/21", "lan", []string{"10.0.1.1", "10.0.1.2"}},
		{"a Cloud network, by DHCP", "v1.12.4", subnets, subnets, []string{"10.0.0.2", "10.0.0.3"}, "10.0.0.0/16", "", []string{"10.0.0.2", "10.0.0.3"}},
		{"not all nodes are in it", "v1.12.4", subnets, subnets, []string{"10.0.0.2", ""}, "", "", []string{"", ""}},
		{"none", "v1.12.4", "", "", nil, "", "", []string{"", ""}},
	} {
		l := newLab(t)
		l.RentServers(t, "db-1") // its account has the vSwitch
		e := externalCluster{tool: tc.why, talos: tc.form, form: tc.form, planes: tc.planes, worker: tc.worker}
		nodes := e.nodes(t)
		for i, text := range tc.has {
			if text != "" {
				nodes[i].Addresses = []netip.Addr{netip.MustParseAddr(text), netip.MustParseAddr("203.0.113.9")}
			}
		}
		taken, err := takeover.FromNodes(t.Context(), l.Manager, "ada", takeover.Request{Name: "home", Nodes: nodes})
		if err != nil {
			t.Errorf("%s: %v", tc.why, err)
			continue
		}
		vswitch := ""
		if id := taken.Cluster.VSwitchID; id != "" {
			vswitch = ok(l.Store.VSwitch(t.Context(), id))(t).Name
		}
		if taken.Cluster.PrivateNetwork != tc.network || vswitch != tc.vswitch || taken.Servers[0].Assignment.PrivateIP != tc.addresses[0] || taken.Servers[1].Assignment.PrivateIP != tc.addresses[1] {
			t.Errorf("%s: %q in vSwitch %q, %q and %q", tc.why, taken.Cluster.PrivateNetwork, vswitch, taken.Servers[0].Assignment.PrivateIP, taken.Servers[1].Assignment.PrivateIP)
		}
		assertNoDrift(t, l, nodes)
	}
}

// If the program crashes at any write, no part of the cluster is recorded.
func TestAClusterIsTakenOverWholeOrNotAtAll(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	e := toolsClusters[slices.IndexFunc(toolsClusters, func(e externalCluster) bool { return e.tool == "the Rails application" })]
	l := newLab(t)
	nodes := e.nodes(t)
	before := storetest.DumpDatabase(t, l.Store.SQLite())
	dieAt := storetest.FailWrites(t, l.Store.SQLite())
	for n := 1; ; n++ {
		dieAt(n)
		_, err := takeover.FromNodes(t.Context(), l.Manager, "ada", takeover.Request{Name: "home", Nodes: nodes})
		if err == nil {
			if n < 10 {
				t.Errorf("it was written with %d writes", n-1)
			}
			return
		}
		if after := storetest.DumpDatabase(t, l.Store.SQLite()); !strings.Contains(err.Error(), "the program died") || after != before {
			t.Fatalf("at write %d: %v\n%s\nbefore:\n%s", n, err, after, before)
		}
	}
}

// assertNoDrift fails the test if a plan would change a node.
func assertNoDrift(t *testing.T, l *managetest.Lab, nodes []takeover.FoundNode) {
	t.Helper()
	p, err := l.Plan(t.Context(), patches.Change{}, patches.PlanOptions{Running: func(_ context.Context, s fleet.Server) ([]byte, error) {
		return nodes[slices.IndexFunc(nodes, func(n takeover.FoundNode) bool { return n.UUID == s.LastNodeUUID })].Config, nil
	}})
	if err != nil || len(p.Unchanged) != len(nodes) {
		t.Errorf("a plan changes nodes: %+v, %v", p, err)
		for _, g := range p.Groups {
			t.Errorf("%s\n%+v", diff.Format(g.Diff, nil), g.Prediction)
		}
	}
}

// The patches of an import are in an old form, and the nodes have got configs of today's since.
func TestPatchesFollowTheFormOfNodesThatAreTakenOver(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	e := externalCluster{talos: "v1.14.1", form: "v1.14.1"}
	node := e.nodes(t)[0]
	c := ok(l.CreateCluster(ctx, "ada", client.NewCluster{Name: "home", Endpoint: e.endpoint, TalosVersion: "v1.10.5", Secrets: string(ok(secrets())(t))}))(t)
	ok(l.AddPatch(ctx, "ada", managetest.ClusterLayer("home"), fleet.Patch{Name: "old", Text: "machine: {kubelet: {extraArgs: {max-pods: '200'}}}"}, -1, patches.SaveOptions{}))(t)
	s := ok(l.AddServer(ctx, "ada", client.NewServer{Name: node.Hostname, Address: node.Server.Address()}))(t)
	s = ok(l.Assign(ctx, "ada", s.ID, client.AssignmentChange{Cluster: &c.ID, Role: new(string(fleet.ControlPlane))}))(t)
	s.TalosVersion = e.talos

	if report := ok(takeover.ImportVersions(ctx, l.Manager, "ada", c.ID, []takeover.RunningNode{{Server: s, Config: node.Config}}))(t); len(report.Skipped) > 0 {
		t.Fatal(report.Skipped)
	}
	if config := l.MachineConfigYAML(t, s.Name); !strings.Contains(config, "kind: KubeletConfig") || !strings.Contains(config, "max-pods") {
		t.Errorf("the machine config is\n%s", config)
	}
}

// Disaster recovery on a new manager creates the cluster from the machine config in a backup.
func TestRestoreKeepsSettingsPastTheLimits(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	e := externalCluster{talos: "v1.13.4", form: "v1.13.4", kubernetes: "v1.35.2", patch: managetest.PodPatch("DEEP")}
	config := strings.Replace(string(e.nodes(t)[0].Config), "DEEP", strings.Replace(managetest.NestedMappings(110), "x", "innermost", 1), 1)
	c, _, err := takeover.FromConfig(ctx, l.Manager, "test", client.NewCluster{Name: "home", Secrets: config}, "")
	must(t, err)
	ok(l.AddServer(ctx, "test", client.NewServer{Name: "cp-1", Address: "203.0.113.10"}))(t)
	ok(l.Assign(ctx, "test", "cp-1", client.AssignmentChange{Cluster: &c.ID, Role: new("controlplane")}))(t)
	if !strings.Contains(l.MachineConfigYAML(t, "cp-1"), "a: innermost") {
		t.Error("the setting is lost")
	}

	config = strings.Replace(config, "innermost", managetest.NestedAliases(10), 1)
	_, _, err = takeover.FromConfig(ctx, l.Manager, "test", client.NewCluster{Name: "other", Secrets: config}, "")
	managetest.AssertRefused(t, "aliases", err, fleet.Invalid, "aliases expand", "fewer nested aliases")
}

package rails_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/rails"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
)

// oldNode is a server of the test data, as the application once installed it.
type oldNode struct {
	number             int64
	name, address      string
	hostname, internal string
	config             int                     // its index
	form               *config.VersionContract // of the application's talosctl at that time
	wwn                string                  // of its first disk; "" in the Cloud
	extensions         []string
	oldValue           string // of vm.max_map_count, if the config was edited since
}

var oldNodes = []oldNode{
	{2100011, "control-plane-1", "192.0.2.11", "control-plane-1", "10.0.0.1", 0, config.TalosVersion1_10, "eui.002538b111a2c311", nil, ""},
	{2100031, "database-1", "192.0.2.31", "database-1", "10.0.2.1", 0, config.TalosVersion1_10, "0x5000cca29ad1f3c2", []string{"siderolabs/amd-ucode", "siderolabs/mdadm"}, ""},
	{50111002, "worker-2", "198.51.100.22", "worker-2", "10.0.1.2", 1, config.TalosVersion1_7, "", []string{"siderolabs/gvisor"}, ""},
	{50111003, "arm-worker-3", "198.51.100.23", "worker-3", "10.0.1.3", 1, config.TalosVersion1_10, "", []string{"siderolabs/gvisor"}, "65530"},
}

// generateAsRails does what the application has talosctl do, with Talos' own library and none of our code.
func generateAsRails(t *testing.T, db *rails.Database, n oldNode) (machineConfig, talosconfig []byte) {
	bundle, c := &secrets.Bundle{Clock: secrets.NewClock()}, db.Configs[n.config]
	must(t, yaml.Unmarshal([]byte(db.Clusters[0].Secrets), bundle))
	input := ok(generate.NewInput(db.Clusters[0].Name, db.Clusters[0].Endpoint, "1.33.4", generate.WithVersionContract(n.form), generate.WithSecretsBundle(bundle),
		generate.WithInstallDisk("/dev/sda"), generate.WithInstallImage("ghcr.io/siderolabs/installer:v1.10.3"), generate.WithClusterDiscovery(true)))(t)

	role, texts := machine.TypeWorker, []string{c.Patch, c.PatchWorker}
	if strings.Contains(n.name, "control-plane") {
		role, texts = machine.TypeControlPlane, []string{c.Patch, c.PatchControlPlane}
	}
	if c.KubeSpan {
		texts = append([]string{"machine: {network: {kubespan: {enabled: true}}}"}, texts...)
	}
	pairs := []string{"${hostname}", n.hostname, "${private_ip}", n.internal, "${vlan}", "4000"}
	if n.oldValue != "" {
		pairs = append(pairs, "262144", n.oldValue)
	}

	var all []configpatcher.Patch
	for _, text := range slices.DeleteFunc(texts, func(text string) bool { return text == "" }) {
		all = append(all, ok(configpatcher.LoadPatch([]byte(strings.NewReplacer(pairs...).Replace(text))))(t))
	}
	patched := ok(ok(configpatcher.Apply(configpatcher.WithConfig(ok(input.Config(role))(t)), all))(t).Config())(t)
	return ok(patched.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled)))(t), ok(ok(input.Talosconfig())(t).Bytes())(t)
}

// startOldCluster boots oldNodes with the application's boot argument, and serves them their configs once.
func startOldCluster(t *testing.T, db *rails.Database) *simulator.Simulator {
	configs := map[string][]byte{} // by UUID
	old := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write(configs[r.FormValue("uuid")]) }))
	defer old.Close()
	robot, token := hetzner.Login{User: db.APIKeys[0].Name, Password: db.APIKeys[0].Secret}, db.APIKeys[1].Secret
	sim := ok(simulator.New(simulator.Options{
		World: world.Options{Speed: 100, WallClock: true},
		Robot: hetzner.RobotOptions{Logins: []hetzner.Login{robot}}, Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{{Token: token}}},
		Outside: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != old.Listener.Addr().String() {
				return noNetwork(ctx, network, addr)
			}
			return (&net.Dialer{}).DialContext(ctx, network, addr)
		},
	}))(t)
	t.Cleanup(sim.Close)

	r := httptest.NewRequest(http.MethodPost, "/vswitch", strings.NewReader(url.Values{"name": {"production"}, "vlan": {"4000"}}.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth(robot.User, robot.Password)
	sim.Robot.ServeHTTP(httptest.NewRecorder(), r)

	e := simulator.ExternalCluster{TalosVersion: "v1.11.6", Schematics: map[*world.Machine]string{}}
	for _, n := range oldNodes {
		spec := world.Spec{Kind: world.Cloud, Number: n.number, Name: n.name, Project: token, Product: "cx33", Location: "fsn1", IPv4: netip.MustParseAddr(n.address)}
		spec.Disks = []*world.Disk{{Name: "sda", Serial: fmt.Sprint(n.number), WWN: n.wwn, SizeBytes: 512e9}}
		if n.wwn != "" {
			spec.Kind, spec.Project, spec.Disks = world.Dedicated, robot.User, append(spec.Disks, &world.Disk{Name: "sdb", WWN: n.wwn + "0", SizeBytes: 512e9})
		}
		m := sim.World.AddMachine(spec)
		configs[m.UUID], e.Talosconfig = generateAsRails(t, db, n)
		e.Schematics[m] = ok(sim.Factory.AddSchematic(factory.Schematic{Customization: factory.Customization{
			ExtraKernelArgs:  []string{"talos.config=http://" + old.Listener.Addr().String() + "/config?uuid=${uuid}", "net.ifnames=0"},
			SystemExtensions: factory.SystemExtensions{OfficialExtensions: n.extensions},
		}}))(t)
		e.Workers = append(e.Workers, m)
	}
	e.ControlPlanes, e.Workers = e.Workers[:1], e.Workers[1:]
	old.Start()
	must(t, sim.CreateExternalCluster(t.Context(), e))
	return sim
}

func TestNodesAreTakenOverWithAPlanOfTrueDifferences(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	l := newLab(t, railsFile(t,
		`UPDATE hetzner_vswitches SET id = 4321`, `UPDATE clusters SET hetzner_vswitch_id = 4321 WHERE id = 1`, // the simulator's first number
		`UPDATE servers SET hetzner_vswitch_id = 4321 WHERE hetzner_vswitch_id IS NOT NULL`,
		`DELETE FROM machine_configs WHERE server_id IN (2100012, 2100013, 2100021)`,
		`UPDATE talos_image_factory_schematics SET body = replace(body, '  systemExtensions:', '  - net.ifnames=0' || char(10) || '  systemExtensions:')`, // for eth0
		`INSERT INTO talos_image_factory_schematics (id, name, body, schematic_id, created_at, updated_at)
			VALUES (3, 'gone', 'customization: {systemExtensions: {officialExtensions: [siderolabs/gone]}}', '', '', '')`,
		`UPDATE talos_image_factory_settings SET talos_image_factory_schematic_id = 3`,
		`UPDATE servers SET talos_image_factory_schematic_id = 1 WHERE id = 2100011`,
		`UPDATE clusters SET endpoint = 'https://192.0.2.11:6443' WHERE id = 1`,
	))
	sim := startOldCluster(t, ok(rails.Read(ctx, l.from, l.getenv))(t))

	l.options.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if strings.HasPrefix(addr, oldNodes[0].address) {
			return noNetwork(ctx, network, addr)
		}
		return sim.Dial(ctx, network, addr)
	}
	if c := ok(l.run(t, true))(t).Clusters[0]; len(c.Silent) != 1 || !strings.Contains(c.Nodes[0].Problem, "a control plane must be adopted first") {
		t.Errorf("without its control plane: %+v", c)
	}

	l.options.Dial = sim.Dial
	for _, dryRun := range []bool{true, false} {
		r := ok(l.run(t, dryRun))(t)
		if len(r.Clusters) != 1 || r.Accounts[0].Problem+r.Accounts[1].Problem != "" {
			t.Fatalf("%+v", r)
		}
		if w := r.Plan.Warnings; len(w) != 1 || !strings.Contains(w[0].Message, "no extension siderolabs/gone") {
			t.Errorf("dry run %v: warnings %+v", dryRun, w)
		}
		c := r.Clusters[0]
		if c.Talos != "v1.11.6" || c.Kubernetes != "v1.33.4" || len(c.Nodes) != len(oldNodes) || slices.ContainsFunc(c.Nodes, func(n rails.Node) bool { return n.Problem != "" }) {
			t.Errorf("dry run %v: %+v", dryRun, c)
		}
		if len(c.Differences) != 1 || !strings.Contains(c.Differences[0], "65530") {
			t.Errorf("dry run %v: differences %q", dryRun, c.Differences)
		}
	}
	if r := ok(l.run(t, false))(t); len(r.Plan.Changes)+len(r.Clusters) > 0 {
		t.Errorf("the second import: %+v", r)
	}

	l.withManager(t, func(a *app.App) {
		must(t, a.Reconciler.ReconcileNodes(ctx))
		must(t, a.Reconciler.CompareConfigs(ctx))
		plan := ok(a.Manager.Plan(ctx, patches.Change{}, patches.PlanOptions{Running: a.Operations.RunningConfig}))(t)
		if len(plan.Groups) != 1 || plan.Groups[0].Servers[0].Name != "arm-worker-3" || len(plan.Unchanged) != 3 {
			t.Fatalf("%s", ok(json.Marshal(plan.Groups))(t))
		}
		wantTexts(t, fmt.Sprintf("%+v", plan.Groups[0].Diff.Documents), "vm.max_map_count", "65530", `set by config cloud, patch "all"`)
		if len(plan.Upgrades) != 1 || len(plan.Upgrades[0].Nodes) != 1 { // the boot argument is no difference
			t.Errorf("only control-plane-1 lacks extensions: %+v", plan.Upgrades)
		}

		if s := ok(a.Store.Server(ctx, "control-plane-1"))(t); s.State != fleet.Ready || s.Assignment.InstallDisk != oldNodes[0].wwn {
			t.Errorf("%s is %s, on disk %q", s.Name, s.State, s.Assignment.InstallDisk)
		}
		if started := ok(a.Store.Operations(ctx, store.OperationFilter{}))(t); len(started) > 0 {
			t.Errorf("operations have started: %v", started)
		}
		k := ok(a.Operations.Kubernetes(ctx, ok(a.Store.Cluster(ctx, "production"))(t).ID))(t)
		defer k.Close()
		if n := ok(k.Node(ctx, "database-1"))(t); n.Labels["tier"] != "" || len(n.Taints) > 0 {
			t.Errorf("a rule has changed the node: %v, %v", n.Labels, n.Taints)
		}
	})
}

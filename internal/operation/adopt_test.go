package operation_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/wait"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// byHand is what somebody set in the config of a cluster.
const byHand = `machine:
  sysctls: {net.core.somaxconn: "65535"}
cluster:
  network: {podSubnets: [10.42.0.0/16], serviceSubnets: [10.43.0.0/16], dnsDomain: home.arpa}
`

// elsewhere rents a control plane, a worker and a server that runs something else, and makes a cluster of the first two with
// talosctl: without us.
func (l *lab) elsewhere(t *testing.T, version string) (endpoint string, files machineconfig.Files) {
	t.Helper()
	plane, worker := l.sim.AddDedicated(login, "metal-1"), l.sim.AddCloud(token, "cloud-1")
	l.sim.AddCloud(token, "other-1")
	bundle, err := secrets()
	if err != nil {
		t.Fatal(err)
	}

	endpoint = "https://" + plane.IPv4.String() + ":6443"
	files, err = machineconfig.Generate(machineconfig.GenerateOptions{
		ClusterName: "home", Endpoint: endpoint, TalosVersion: version, Secrets: bundle, Patches: []machineconfig.Patch{{Name: "hand", Text: byHand}},
	})
	if err != nil {
		t.Fatal(err)
	}

	err = l.sim.Make(t.Context(), simulator.Elsewhere{
		Talos: version, ControlPlane: files.ControlPlane, Worker: files.Worker, Talosconfig: files.Talosconfig, Planes: []*world.Machine{plane}, Workers: []*world.Machine{worker},
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, a := range []client.NewAccount{{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password}, {Name: "cloud", Provider: client.HetznerCloud, Token: token}} {
		if _, err := l.manager.AddAccount(t.Context(), "test", a); err != nil {
			t.Fatal(err)
		}
	}

	if err := l.reconcile.SyncAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	return endpoint, files
}

// isNotTakenOverBetween has a node wait for another config, which it would run after its next boot: what it runs now is not what it is to run.
func (l *lab) isNotTakenOverBetween(t *testing.T, c fleet.Cluster, files machineconfig.Files) {
	t.Helper()
	node, err := talos.Open(t.Context(), files.Talosconfig, l.machine(t, "cloud-1").IPv4.String(), l.dial)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	runs, err := node.MachineConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	next, err := machineconfig.PatchFile(runs, []machineconfig.Patch{{Name: "next", Text: "machine: {sysctls: {vm.max_map_count: '262144'}}"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Give(t.Context(), next, talos.NextBoot); err != nil {
		t.Fatal(err)
	}
	done, err := l.ops.AdoptNodes(t.Context(), l.manager, "ada", c.Name, cluster.AdoptOptions{Servers: []string{"cloud-1"}})
	if err == nil && len(done.Nodes) == 1 {
		err = done.Nodes[0].Err
	}
	refuses(t, "a node that boots with another config", err, "boots with another machine config than it runs", "talosctl -n "+l.machine(t, "cloud-1").IPv4.String()+" reboot")
	if err := node.Give(t.Context(), runs, talos.NextBoot); err != nil {
		t.Fatal(err)
	}
}

// A cluster that somebody made with talosctl is found by the certificates of its nodes. Nothing is installed over them, and what they
// run is in the records afterwards.
func TestAClusterThatSomebodyElseMadeIsTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		_, files := l.elsewhere(t, "v1.13.9")
		c, taken, err := l.manager.TakeOverCluster(t.Context(), "ada", client.NewCluster{Name: "home", Secrets: string(files.ControlPlane)}, "")
		if err != nil || c.TalosVersion != "v1.13.9" || len(taken.Over) != 7 || len(taken.Left) != 0 {
			t.Fatalf("%+v, %v", taken, err)
		}
		l.engine(t, workflow.Options{})

		// Assigned, it is found by the loop, and not installed over.
		boots := l.machine(t, "metal-1").Boots()
		plane := fleet.ControlPlane
		if _, err := l.manager.Assign(t.Context(), "ada", "metal-1", client.AssignmentChange{Cluster: &c.Name, Role: new(string(plane)), InstallDisk: &l.machine(t, "metal-1").Disks[0].WWN}); err != nil {
			t.Fatal(err)
		}
		if op := l.finish(t, l.install(t, "metal-1").ID, 60e9); op.State != fleet.Failed || op.Cause.Code != fleet.CodeIsNode || !strings.Contains(op.Hint, "server adopt metal-1") {
			t.Errorf("an install that nobody warned of is %s: %s; %s", op.State, op.Error, op.Hint)
		}
		if err := l.reconcile.LookForNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s, err := l.store.Server(t.Context(), "metal-1"); err != nil || !s.Unadopted() {
			t.Errorf("it is not found: %q, %v", s.StateWhy, err)
		}
		for name, order := range map[string]func() error{
			"install": func() error {
				_, err := l.ops.Install(t.Context(), "ada", "metal-1", install.Options{Wipe: true})
				return err
			},
			"rescue": func() error { _, err := l.ops.Rescue(t.Context(), "ada", "metal-1"); return err },
		} {
			if err := order(); fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "server adopt metal-1") {
				t.Errorf("%s: %v; %s", name, err, fleet.HintOf(err))
			}
		}
		if n := l.machine(t, "metal-1").Boots(); n != boots {
			t.Errorf("it booted %d times", n-boots)
		}

		l.isNotTakenOverBetween(t, c, files)
		done, err := l.ops.AdoptNodes(t.Context(), l.manager, "ada", c.Name, cluster.AdoptOptions{})
		if err != nil || len(done.Nodes) != 2 || done.Silent != 1 {
			t.Fatalf("%+v, %v", done, err)
		}
		for i, want := range []struct {
			server string
			role   fleet.Role
		}{{"metal-1", fleet.ControlPlane}, {"cloud-1", fleet.Worker}} {
			n := done.Nodes[i]
			if n.Err != nil || n.Server.Name != want.server || n.Server.Assignment.Role != want.role || n.Server.Assignment.ClusterID != c.ID || n.Talos != "v1.13.9" || n.Server.Assignment.Hostname != n.Hostname {
				t.Errorf("%+v", n)
			}
		}
		if len(done.Left) > 0 || !strings.Contains(strings.Join(done.Over, "\n"), "somaxconn") { // of the worker: its own config was not given
			t.Errorf("taken over %q, left %q", done.Over, done.Left)
		}
		err = wait.Until(t.Context(), "both to be Ready", l.pause(), func(ctx context.Context) (bool, error) {
			_ = l.reconcile.LookAtNodes(ctx) // Kubernetes starts late
			ready, err := l.store.CountServers(ctx, store.ServerFilter{ClusterID: c.ID, States: []fleet.State{fleet.Ready}})
			return ready == 2, err
		})
		if err != nil {
			t.Error(err)
		}
		if c, err = l.store.Cluster(t.Context(), c.ID); err != nil || c.BootstrappedAt.IsZero() {
			t.Errorf("the cluster is not known to run: %v", err)
		}
	})
}

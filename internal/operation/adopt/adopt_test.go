package adopt_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// manualPatch is a user's manual change to a cluster's config.
const manualPatch = `machine:
  sysctls: {net.core.somaxconn: "65535"}
cluster:
  network: {podSubnets: [10.42.0.0/16], serviceSubnets: [10.43.0.0/16], dnsDomain: home.arpa}
`

// createUnmanagedCluster rents a control plane, a worker and an unrelated server, and builds a cluster from the first two as
// talosctl would, without the manager.
func createUnmanagedCluster(t *testing.T, l *operationtest.Lab, version string) (endpoint string, files machineconfig.Files) {
	t.Helper()
	plane, worker := l.Sim.AddDedicated(operationtest.RobotUser, "metal-1"), l.Sim.AddCloud(operationtest.CloudToken, "cloud-1")
	l.Sim.AddCloud(operationtest.CloudToken, "other-1")
	bundle, err := operationtest.Secrets()
	if err != nil {
		t.Fatal(err)
	}

	endpoint = "https://" + plane.IPv4.String() + ":6443"
	files, err = machineconfig.Generate(machineconfig.GenerateOptions{
		ClusterName: "home", Endpoint: endpoint, TalosVersion: version, Secrets: bundle, Patches: []machineconfig.Patch{{Name: "hand", Text: manualPatch}},
	})
	if err != nil {
		t.Fatal(err)
	}

	err = l.Sim.CreateExternalCluster(t.Context(), simulator.ExternalCluster{
		TalosVersion: version, ControlPlaneConfig: files.ControlPlane, WorkerConfig: files.Worker, Talosconfig: files.Talosconfig, ControlPlanes: []*world.Machine{plane}, Workers: []*world.Machine{worker},
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, a := range []client.NewAccount{{Name: "robot", Provider: client.HetznerRobot, User: operationtest.RobotUser, Password: operationtest.RobotPassword}, {Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}} {
		if _, err := l.Manager.AddAccount(t.Context(), "test", a); err != nil {
			t.Fatal(err)
		}
	}

	if err := l.Reconciler.SyncAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	return endpoint, files
}

// checkStagedConfigStopsAdoption stages a config on a node, so that its running and boot configs differ.
func checkStagedConfigStopsAdoption(t *testing.T, l *operationtest.Lab, c fleet.Cluster, files machineconfig.Files) {
	t.Helper()
	node, err := talos.Open(t.Context(), files.Talosconfig, l.Machine(t, "cloud-1").IPv4.String(), l.Dial)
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
	if err := node.ApplyConfig(t.Context(), next, talos.ApplyStaged); err != nil {
		t.Fatal(err)
	}
	done, err := l.Adopter.AdoptNodes(t.Context(), "ada", c.Name, adopt.Options{Servers: []string{"cloud-1"}})
	if err == nil && len(done.Nodes) == 1 {
		err = done.Nodes[0].Err
	}
	operationtest.WantError(t, "a node that boots with another config", err, "would boot with a different machine config than it runs", "talosctl -n "+l.Machine(t, "cloud-1").IPv4.String()+" reboot")
	if err := node.ApplyConfig(t.Context(), runs, talos.ApplyStaged); err != nil {
		t.Fatal(err)
	}
}

// A cluster made with talosctl is recognised by its nodes' certificates. Nothing is installed over the nodes, and their running
// settings end up in the records.
func TestAnExternallyCreatedClusterIsAdopted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		_, files := createUnmanagedCluster(t, l, "v1.13.9")
		c, taken, err := takeover.FromConfig(t.Context(), l.Manager, "ada", client.NewCluster{Name: "home", Secrets: string(files.ControlPlane)}, "")
		if err != nil || c.TalosVersion != "v1.13.9" || len(taken.Imported) != 7 || len(taken.Skipped) != 0 {
			t.Fatalf("%+v, %v", taken, err)
		}
		l.StartEngine(t, workflow.Options{})

		// Once assigned, the server is detected by the reconciler and not installed over.
		boots := l.Machine(t, "metal-1").BootCount()
		plane := fleet.ControlPlane
		if _, err := l.Manager.AssignWithoutProbe(t.Context(), "ada", "metal-1", client.AssignmentChange{Cluster: &c.Name, Role: new(string(plane)), InstallDisk: &l.Machine(t, "metal-1").Disks[0].WWN}); err != nil {
			t.Fatal(err)
		}
		if op := l.Wait(t, l.StartInstall(t, "metal-1").ID, 60e9); op.State != fleet.Failed || op.Cause.Code != fleet.CodeIsNode || !strings.Contains(op.Hint, "server adopt metal-1") {
			t.Errorf("an install that nobody warned of is %s: %s; %s", op.State, op.Error, op.Hint)
		}
		if err := l.Reconciler.FindUnadoptedNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s, err := l.Store.Server(t.Context(), "metal-1"); err != nil || !s.IsUnadopted() {
			t.Errorf("it is not found: %q, %v", s.StateReason, err)
		}
		for name, order := range map[string]func() error{
			"install": func() error {
				_, err := l.InstallOps.Install(t.Context(), "ada", "metal-1", install.Options{Wipe: true})
				return err
			},
			"rescue": func() error { _, err := l.InstallOps.Rescue(t.Context(), "ada", "metal-1"); return err },
		} {
			if err := order(); fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "server adopt metal-1") {
				t.Errorf("%s: %v; %s", name, err, fleet.HintOf(err))
			}
		}
		if n := l.Machine(t, "metal-1").BootCount(); n != boots {
			t.Errorf("it booted %d times", n-boots)
		}

		// Files bring patches for servers whose hardware this manager has never read.
		text := "{kind: Server, name: metal-1, cluster: home, role: controlplane, patches: [{name: facts, patch: {machine: {nodeAnnotations: {facts: '${mac} ${gateway} ${uuid}'}}}}]}"
		if _, err := l.Files.Apply(t.Context(), "ada", client.FleetFiles{Files: []client.File{{Name: "f.yaml", Text: text}}}); err != nil {
			t.Fatal(err)
		}

		checkStagedConfigStopsAdoption(t, l, c, files)
		done, err := l.Adopter.AdoptNodes(t.Context(), "ada", c.Name, adopt.Options{})
		if err != nil || len(done.Nodes) != 2 || done.Unanswered != 1 {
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
		if got, want := done.Nodes[0].Server.Facts.Gateway, l.Machine(t, "metal-1").Gateway.String(); got != want {
			t.Errorf("the gateway is %q, want %s", got, want)
		}
		if len(done.Skipped) > 0 || !strings.Contains(strings.Join(done.Imported, "\n"), "somaxconn") { // from the worker, whose config was not supplied
			t.Errorf("taken over %q, left %q", done.Imported, done.Skipped)
		}
		err = wait.Until(t.Context(), "both to be Ready", l.WorldSecond(), func(ctx context.Context) (bool, error) {
			_ = l.Reconciler.ReconcileNodes(ctx) // Kubernetes starts late
			ready, err := l.Store.CountServers(ctx, store.ServerFilter{ClusterID: c.ID, States: []fleet.State{fleet.Ready}})
			return ready == 2, err
		})
		if err != nil {
			t.Error(err)
		}
		if c, err = l.Store.Cluster(t.Context(), c.ID); err != nil || c.BootstrappedAt.IsZero() {
			t.Errorf("the cluster is not known to run: %v", err)
		}
	})
}

// Discovery lists a node with the domain in its hostname. The node keeps that domain, unless its Kubernetes name has the domain too.
func TestNodesWithADomainAreTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newUnmanagedCluster(t, "v1.13.9", manualPatch)
		for _, m := range h.machines[2:] {
			h.patch(t, m, operationtest.HostnamePatch+m.Name+".example.com")
			m.CutPower() // simulated nodes register with discovery when they boot
			m.PowerOn()
		}
		time.Sleep(h.Sim.World.RealDuration(10 * time.Minute))
		options := adopt.ClusterOptions{Talosconfig: string(h.talosconfig())}

		h.patch(t, h.machines[3], "machine: {kubelet: {registerWithFQDN: true}}")
		_, err := h.adopt(t, options)
		if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "worker-1.example.com in Kubernetes") || !strings.Contains(fleet.HintOf(err), "registerWithFQDN") {
			t.Fatalf("with registerWithFQDN: %v; %s", err, fleet.HintOf(err))
		}
		h.wantNoRecords(t)

		h.patch(t, h.machines[3], "machine: {kubelet: {registerWithFQDN: false}}")
		done, err := h.adopt(t, options)
		if err != nil || len(done.Nodes) != 4 || len(done.Skipped) > 0 || done.Nodes[3].Server.Hostname() != "worker-1" {
			t.Fatalf("%d nodes, left are %q: %v", len(done.Nodes), done.Skipped, err)
		}
		h.wantNoDiff(t)
	})
}

// The server was installed earlier, in a cluster whose secrets were imported.
func TestAServerThatRunsAlreadyIsTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1", "spare-1"})
		l.StartEngine(t, workflow.Options{})
		l.InstallNodes(t, "control-plane-1", "worker-1")
		l.WaitSuccess(t, l.LastBootstrap(t, c).ID)
		known, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "known", Endpoint: c.Endpoint, Secrets: string(c.Secrets)})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"control-plane-1", "worker-1"} { // reset the records, as if the manager had never seen these nodes
			if _, err := l.Manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: new(string), Force: true}); err != nil {
				t.Fatal(err)
			}
		}
		for _, tc := range []struct {
			why, server string
			change      *client.AssignmentChange
			kind        fleet.Kind
			text        string
		}{
			{"it belongs to no cluster", "worker-1", nil, fleet.Invalid, "not assigned to a cluster"},
			{"it runs as something else", "worker-1", &client.AssignmentChange{Cluster: &known.Name, Role: new(client.ControlPlane)}, fleet.Refused, "runs as worker"},
			{"it runs under another name", "worker-1", &client.AssignmentChange{Role: new(client.Worker), Hostname: &c.Name}, fleet.Refused, "runs as node worker-1"},
			{"it runs no Talos", "spare-1", nil, fleet.Unavailable, "is unreachable with the certificates"},
			{"it is as its assignment says", "worker-1", &client.AssignmentChange{Hostname: new(string)}, "", ""},
			{"so is the control plane", "control-plane-1", &client.AssignmentChange{Cluster: &known.Name}, "", ""},
			{"it was taken over before", "control-plane-1", nil, fleet.Conflict, "already"},
		} {
			if tc.change != nil {
				if _, err := l.Manager.Assign(t.Context(), "test", tc.server, *tc.change); err != nil {
					t.Fatal(err)
				}
			}
			s, err := l.Adopter.Adopt(t.Context(), "ada", tc.server)
			switch {
			case tc.kind == "" && (err != nil || s.State != fleet.Ready && s.State != fleet.Configured || s.Assignment.Hostname != tc.server):
				t.Errorf("%s: it is %s, %v", tc.why, s.State, err)
			case tc.kind != "" && (fleet.KindOf(err) != tc.kind || !strings.Contains(err.Error(), tc.text) || fleet.HintOf(err) == ""):
				t.Errorf("%s: %s %v; hint: %s", tc.why, fleet.KindOf(err), err, fleet.HintOf(err))
			}
		}
		if known, err = l.Store.Cluster(t.Context(), "known"); err != nil || known.BootstrappedAt.IsZero() {
			t.Errorf("the cluster is not known to run: %v", err)
		}
		if _, err := l.ClusterOps.Bootstrap(t.Context(), "test", "known"); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("it would be bootstrapped: %v", err)
		}
		events, err := l.Store.Events(t.Context(), store.EventFilter{Verb: "server.adopt"})
		if err != nil || len(events) != 2 || events[0].Actor != "ada" {
			t.Errorf("events %+v, %v", events, err)
		}
	})
}

package node_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	upgradeWorker  = "talos-manager server upgrade worker-1 --talos-version current"
	upgradeCluster = "talos-manager cluster upgrade prod --talos-version current --nodes control-plane-1,worker-1"
)

// The nodes are installed, so that their schematics have the talos.config argument.
func TestNodesThatLackTheirImageAreShownUntilTheUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.StartEngine(t, workflow.Options{})
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		for name, extension := range map[string]string{"storage": "iscsi-tools", "gpu": "i915"} {
			managetest.OK(l.Manager.CreateSchematic(t.Context(), "test", manage.SchematicEdit{Name: name, Parts: &fleet.Customization{Extensions: []string{extension}}}))(t)
		}
		managetest.OK(l.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{Schematic: new("storage")}))(t)
		l.InstallNodes(t, "control-plane-1", "worker-1")
		if image := l.Server(t, "worker-1").Image; image == nil || image.Schematic == image.PlainSchematic {
			t.Fatalf("the image of an installed node: %+v", image)
		}
		for _, name := range []string{"control-plane-1", "worker-1"} {
			s := l.Server(t, name)
			if err := l.Ops.RecordConfigDrift(t.Context(), s, managetest.OK(l.Manager.Renderer.MachineConfig(t.Context(), s))(t)); err != nil {
				t.Fatal(err)
			}
		}
		wantPendingUpgrade(t, l, "", "")

		_, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", client.AssignmentChange{PrivateIP: new("10.0.1.2")})
		operationtest.WantError(t, "a control plane's address", err, "disconnect it from etcd", "server replace control-plane-1")

		checkOwnSchematic(t, l)
		checkClusterSchematic(t, l)
		checkConfigInstaller(t, l)
		checkUnknownInstaller(t, l)

		hello := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0")
		if err := l.Store.SetExtension(t.Context(), fleet.ScopeServer, l.ServerID(t, "worker-1"), hello.Digest); err != nil {
			t.Fatal(err)
		}
		compareImages(t, l)
		wantPendingUpgrade(t, l, "worker-1 lacks extension hello", upgradeWorker)
	})
}

func checkOwnSchematic(t *testing.T, l *operationtest.Lab) {
	const lacks = "worker-1 lacks schematic gpu (i915)"
	assignWorker(t, l, client.AssignmentChange{Schematic: new("gpu")})
	wantPendingUpgrade(t, l, lacks, upgradeWorker)
	l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Apply, "worker-1", `{"yes": true}`).ID), lacks, upgradeWorker)

	upgradeWorkerImage(t, l)
	wantPendingUpgrade(t, l, "", "")
	l.WaitSuccess(t, l.Start(t, verb.Rollback, "worker-1", `{"yes": true}`).ID)
	wantPendingUpgrade(t, l, lacks, upgradeWorker)
	assignWorker(t, l, client.AssignmentChange{Schematic: new("")})
	wantPendingUpgrade(t, l, "", "")
}

func checkClusterSchematic(t *testing.T, l *operationtest.Lab) {
	more := manage.SchematicEdit{Parts: &fleet.Customization{Extensions: []string{"iscsi-tools", "gvisor"}}}
	managetest.OK(l.Manager.UpdateSchematic(t.Context(), "test", "storage", more))(t)
	wantPendingUpgrade(t, l, "control-plane-1, worker-1 lack schematic storage (gvisor)", upgradeCluster)

	managetest.OK(l.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{Schematic: new("")}))(t)
	wantPendingUpgrade(t, l, "", "") // the nodes keep what they run
}

func checkConfigInstaller(t *testing.T, l *operationtest.Lab) {
	installer := l.Manager.Factory.InstallerImage(fleet.VanillaSchematic, l.TalosVersion(t, "worker-1"), "metal")
	config := fleet.Config{Name: "own-build", Contents: fleet.Contents{InstallImage: installer}}
	managetest.OK(l.Manager.SaveConfig(t.Context(), "test", config))(t)
	assignWorker(t, l, client.AssignmentChange{Config: &config.Name})
	wantPendingUpgrade(t, l, "worker-1 runs an image other than", upgradeWorker)

	upgradeWorkerImage(t, l)
	wantPendingUpgrade(t, l, "", "")
}

func checkUnknownInstaller(t *testing.T, l *operationtest.Lab) {
	version := l.TalosVersion(t, "worker-1")
	useInstaller := func(name, tag string) {
		config := fleet.Config{Name: name, Contents: fleet.Contents{InstallImage: "registry.example.com/" + name + "/installer:" + tag}}
		managetest.OK(l.Manager.SaveConfig(t.Context(), "test", config))(t)
		assignWorker(t, l, client.AssignmentChange{Config: &name, Schematic: new("gpu")})
	}
	useInstaller("unversioned", "latest")
	wantPendingUpgrade(t, l, "", "")

	l.WaitSuccess(t, l.Start(t, verb.Rollback, "worker-1", `{"yes": true}`).ID) // forgets the installer
	useInstaller("mirror", version)
	wantPendingUpgrade(t, l, "", "")
	wantSchematicNote(t, l, "config mirror sets an installer, which overrides the schematic")
	for _, c := range []struct {
		to      string
		reboots bool
	}{{version, false}, {verb.Current, true}, {verb.Current, false}} {
		before := managetest.OK(l.Ops.BootInfo(t.Context(), l.Server(t, "worker-1")))(t)
		l.WaitSuccess(t, l.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "to": "`+c.to+`"}`).ID)
		if after := managetest.OK(l.Ops.BootInfo(t.Context(), l.Server(t, "worker-1")))(t); (after.BootID != before.BootID) != c.reboots {
			t.Errorf("upgrade to %s: want a reboot: %t", c.to, c.reboots)
		}
	}

	assignWorker(t, l, client.AssignmentChange{Config: new("")})
	wantPendingUpgrade(t, l, "", "")
	wantSchematicNote(t, l, upgradeWorker)
	assignWorker(t, l, client.AssignmentChange{Schematic: new("")})
	c := managetest.OK(l.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{Schematic: new("gpu")}))(t)
	if note := managetest.OK(l.Manager.Renderer.ClusterSchematicNote(t.Context(), c))(t); !strings.HasSuffix(note, upgradeWorker) {
		t.Errorf("the cluster's note is %q", note)
	}
	managetest.OK(l.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{Schematic: new("")}))(t)
}

func wantSchematicNote(t *testing.T, l *operationtest.Lab, suffix string) {
	t.Helper()
	if note := managetest.OK(l.Manager.Renderer.SchematicNote(t.Context(), l.Server(t, "worker-1")))(t); !strings.HasSuffix(note, suffix) {
		t.Errorf("the note is %q, want %q", note, suffix)
	}
}

func assignWorker(t *testing.T, l *operationtest.Lab, change client.AssignmentChange) {
	t.Helper()
	managetest.OK(l.Manager.Assign(t.Context(), "test", "worker-1", change))(t)
}

func upgradeWorkerImage(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	l.WaitSuccess(t, l.Start(t, verb.Upgrade, "worker-1", `{"to": "current", "yes": true}`).ID)
}

// compareImages does what each round of the reconciler does.
func compareImages(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	nodes := managetest.OK(l.Store.Servers(t.Context(), store.ServerFilter{States: fleet.NodeStates}))(t)
	if err := l.Manager.Renderer.RecordImageDrift(t.Context(), nodes); err != nil {
		t.Fatal(err)
	}
}

// wantPendingUpgrade checks that the list of servers, the causes, the answer to a save and the plan all name the same upgrade,
// or none if text is "". None of them may ask for an apply. The plan comes last, because it queries the nodes.
func wantPendingUpgrade(t *testing.T, l *operationtest.Lab, text, command string) {
	t.Helper()
	ctx := t.Context()
	if listed := managetest.OK(l.Store.Servers(ctx, store.ServerFilter{Problem: fleet.ProblemConfig}))(t); (len(listed) > 0) != (text != "") {
		t.Errorf("%d servers are listed with a problem, for %q", len(listed), text)
	}

	got := map[string]string{"causes": "", "save": "", "plan": ""}
	for _, c := range managetest.OK(manage.LoadCauses(ctx, l.Store, ""))(t) {
		if c.Kind == condition.KindImage && !c.IsOutage() {
			got["causes"] += c.Fact + " " + c.Remedies[0].Command
		}
	}
	outdated := managetest.OK(l.Manager.OutdatedNodes(ctx, patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}))(t)
	plan := managetest.OK(l.Manager.Plan(ctx, patches.Change{}, patches.PlanOptions{Running: l.Ops.RunningConfig}))(t)
	for where, upgrades := range map[string][]fleet.PendingUpgrade{"save": outdated.Upgrades, "plan": plan.Upgrades} {
		for _, u := range upgrades {
			got[where] += u.Text() + " " + u.Command().Command
		}
	}

	for where, s := range got {
		if (s == "") != (text == "") || !strings.HasPrefix(s, text) || !strings.HasSuffix(s, command) {
			t.Errorf("%s: got %q, want %q and %q", where, s, text, command)
		}
	}
	if len(outdated.Configs)+len(plan.Groups) > 0 {
		t.Errorf("an apply is named for %d nodes, and planned for %d groups", len(outdated.Configs), len(plan.Groups))
	}
}

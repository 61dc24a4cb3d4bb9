package install_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func setExtension(t *testing.T, l *operationtest.Lab, scope fleet.Scope, ownerID, name string, edits ...func(dir string)) fleet.Extension {
	t.Helper()
	e := managetest.AddExtension(t, l.Manager, name, "v1.0.0", edits...)
	if err := l.Store.SetExtension(t.Context(), scope, ownerID, e.Digest); err != nil {
		t.Fatal(err)
	}
	return e
}

func addWorkerPatch(t *testing.T, l *operationtest.Lab, name, text string) {
	t.Helper()
	ref := patches.LayerRef{Scope: fleet.ScopeServer, Owner: "worker-1"}
	if _, err := l.Manager.AddPatch(t.Context(), "test", ref, fleet.Patch{Name: name, Text: text}, -1, patches.SaveOptions{NextInstall: true}); err != nil {
		t.Fatal(err)
	}
}

func wantOwnExtensions(t *testing.T, l *operationtest.Lab, name string, want ...fleet.Extension) {
	t.Helper()
	b, err := l.Ops.BootInfo(t.Context(), l.Server(t, name))
	if err != nil || !slices.Equal(b.OwnExtensions, fleet.ExtensionIDs(want)) {
		t.Errorf("%s runs %v, want %v (%v)", name, b.OwnExtensions, fleet.ExtensionIDs(want), err)
	}
}

// Each control plane boots and gets its config in another way. The manager crashes after each step of the first.
func TestANewClusterStartsWithItsOwnExtension(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := operationtest.New(t), t.Context()
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3"}
		c := l.CreateCluster(t, nil, names)
		without, err := l.InstallOps.PlanInstalls(ctx, names, install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		hello := setExtension(t, l, fleet.ScopeCluster, c.ID, "hello")
		if with, err := l.InstallOps.PlanInstalls(ctx, names, install.Options{}); err != nil || with.Total() <= without.Total() {
			t.Errorf("the plan takes %s with the extension, and %s without, %v", with.Total(), without.Total(), err)
		}
		dry, err := l.InstallOps.DryRunInstall(ctx, names[0], install.Options{})
		if err != nil || !slices.Contains(dry.Steps, "upgrade the installed Talos") {
			t.Errorf("the dry run has the steps %q, %v", dry.Steps, err)
		}

		l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second})
		var ids []string
		for i, options := range []install.Options{{}, {Delivery: fleet.Push}, {Boot: fleet.BootKexec}} {
			op, err := l.InstallOps.Install(ctx, []string{operationtest.CrashActor, "test", "test"}[i], names[i], options)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, op.ID)
		}
		for i, id := range ids {
			steps := l.WaitSuccessAfterCrashes(t, id).Steps
			if name := steps[len(steps)-3].Name; name != "join the cluster" {
				t.Errorf("the step before the wait for Kubernetes is %q", name)
			}
			wantOwnExtensions(t, l, names[i], hello)
		}

		if h, diff := l.EtcdStatus(t).Health, l.ConfigDiff(t); h.Running != 3 || diff != "" {
			t.Errorf("etcd is %+v, and the configs differ in %q", h, diff)
		}
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Upgrade, names[0], `{"to": "current"}`).ID), "already")
	})
}

func TestANodeWithoutItsExtensionStaysOutOfTheCluster(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := operationtest.New(t), t.Context()
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "control-plane-2", "worker-1"})
		l.BootNodes(t, "control-plane-1")
		late, workerID := managetest.AddExtension(t, l.Manager, "late", "v1.0.0"), l.ServerID(t, "worker-1")
		l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, step string) error {
			if op.ServerID != workerID || step != "join the cluster" {
				return nil
			}
			return l.Store.SetExtension(ctx, fleet.ScopeServer, workerID, late.Digest)
		}})

		setExtension(t, l, fleet.ScopeCluster, c.ID, "hello", managetest.ForTalos(t, "< v1.14.0"))
		_, err := l.InstallOps.Install(ctx, "test", "worker-1", install.Options{})
		operationtest.WantError(t, "an extension for an older Talos", err, "with extension hello", "extension remove --cluster prod hello")
		if p, err := l.InstallOps.PlanInstalls(ctx, []string{"worker-1"}, install.Options{}); err != nil || len(p.Servers[0].Problems) != 1 {
			t.Errorf("the plan is %+v, %v", p.Servers, err)
		}

		hello := setExtension(t, l, fleet.ScopeCluster, c.ID, "hello")
		addWorkerPatch(t, l, "no-discovery", "apiVersion: v1alpha1\nkind: DiscoveryServiceConfig\nname: default\n$patch: delete\n")
		l.SetState(t, "control-plane-1", fleet.Broken)
		ids := map[string]string{}
		for _, name := range []string{"worker-1", "control-plane-2"} {
			l.Machine(t, name).SetFaults(func(f *world.Faults) { f.InstallerExitCode = 1 })
			ids[name] = l.StartInstall(t, name).ID
			if name == "worker-1" { // without discovery, its config must name a control plane that works
				l.WaitForReason(t, ids[name], "a control plane of prod to be installed")
				l.SetState(t, "control-plane-1", fleet.Ready)
			}
		}
		for name, id := range ids {
			l.WantFailure(t, id, "the installer exited with code 1", "it has not joined its cluster")
			time.Sleep(5 * time.Minute / time.Duration(l.Speed)) // enough to join
			_, err := l.Kube(t).Node(ctx, name)
			if state, voters := l.Server(t, name).State, l.EtcdStatus(t).Health.Voters; fleet.KindOf(err) != fleet.NotFound || state != fleet.Broken || voters != 1 {
				t.Errorf("%s is %s, etcd has %d voters, and Kubernetes says %v", name, state, voters, err)
			}
		}

		// A retry takes the current settings. A change after the upgrade comes too late, and is reported.
		extra := setExtension(t, l, fleet.ScopeServer, workerID, "extra")
		for name, id := range ids {
			l.Machine(t, name).SetFaults(func(f *world.Faults) { f.InstallerExitCode = 0 })
			l.Retry(t, id)
			l.WaitSuccess(t, id)
		}
		l.WantLog(t, l.WaitSuccess(t, ids["worker-1"]), "worker-1 lacks extension late", "server upgrade worker-1 --talos-version current")
		wantOwnExtensions(t, l, "control-plane-2", hello)
		wantOwnExtensions(t, l, "worker-1", extra, hello)
	})
}

func TestOwnExtensionsFollowTheAssignment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := operationtest.New(t), t.Context()
		l.StartEngine(t, workflow.Options{})
		newest := machineconfig.NewestTalos()
		l.AddFormerNode(t, 0, "cp-1", newest)
		l.AddFormerNode(t, 1, "worker-1", newest)
		l.AddFormerNode(t, 2, "worker-2", newest)
		hello := setExtension(t, l, fleet.ScopeServer, l.ServerID(t, "worker-1"), "hello")
		l.InstallNodes(t, "cp-1", "worker-1")

		facts := l.Server(t, "worker-2").Facts
		signed := facts
		signed.SecureBoot = true
		setFacts := func(f fleet.Facts) {
			if err := l.Store.SetFacts(ctx, l.ServerID(t, "worker-2"), f); err != nil {
				t.Fatal(err)
			}
		}
		setFacts(signed)
		_, err := l.TryStart(t, verb.Replace.Kind, "worker-1", `{"with": "worker-2", "yes": true}`)
		operationtest.WantError(t, "a successor with secure boot", err, "worker-2 cannot get extension hello", "imager")
		setFacts(facts)

		l.WaitSuccess(t, l.Start(t, verb.Replace, "worker-1", `{"with": "worker-2", "yes": true}`).ID)
		wantOwnExtensions(t, l, "worker-2", hello)

		// The old server has left with the extension on its disk, but not in its settings.
		if _, err := l.Manager.Assign(ctx, "test", "worker-1", client.AssignmentChange{Cluster: new("home")}); err != nil {
			t.Fatal(err)
		}
		op := l.WaitSuccess(t, l.StartInstall(t, "worker-1").ID)
		wantLogInOrder(t, l, op, "nothing is deleted", "is rebooting to upgrade")
		wantOwnExtensions(t, l, "worker-1")
	})
}

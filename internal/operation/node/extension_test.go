package node_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// extensionOptions returns the options of a confirmed operation. more are further JSON members.
func extensionOptions(ref string, more ...string) string {
	return "{" + strings.Join(append(more, `"extension": "`+ref+`", "yes": true, "pods": "stop", "loseQuorum": true`), ", ") + "}"
}

// wantSettings checks the extensions that the settings give to a server.
func wantSettings(t *testing.T, l *operationtest.Lab, name string, want ...fleet.Extension) {
	t.Helper()
	got, err := l.Store.ExtensionsOf(t.Context(), l.Server(t, name))
	if err != nil || !slices.Equal(fleet.ExtensionIDs(got), fleet.ExtensionIDs(want)) {
		t.Fatalf("%s should run %q, want %q: %v", name, fleet.ExtensionIDs(got), fleet.ExtensionIDs(want), err)
	}
}

// wantInstalled checks that a node runs the extensions, and that its settings agree.
func wantInstalled(t *testing.T, l *operationtest.Lab, name string, want ...fleet.Extension) {
	t.Helper()
	wantSettings(t, l, name, want...)
	if b, err := l.Ops.BootInfo(t.Context(), l.Server(t, name)); err != nil || !slices.Equal(b.OwnExtensions, fleet.ExtensionIDs(want)) {
		t.Fatalf("%s runs %q, want %q: %v", name, b.OwnExtensions, fleet.ExtensionIDs(want), err)
	}
}

func wantQuestionWith(t *testing.T, l *operationtest.Lab, v verb.Verb, ref, options string, texts ...string) {
	t.Helper()
	plan, err := l.Ops.DryRun(t.Context(), v.Kind, ref, []byte(options))
	if err != nil || plan.Problem != nil {
		t.Fatalf("%v, %v", err, plan.Problem)
	}
	for _, text := range texts {
		if !strings.Contains(plan.Question.Title+plan.Question.Text, text) {
			t.Errorf("the plan does not say %q: %s %s", text, plan.Question.Title, plan.Question.Text)
		}
	}
}

func wantRefusal(t *testing.T, l *operationtest.Lab, v verb.Verb, ref, options, text, hint string) {
	t.Helper()
	_, err := l.TryStart(t, v.Kind, ref, options)
	operationtest.WantError(t, v.Kind+" "+ref, err, text, hint)
}

func TestAnExtensionIsInstalledReplacedAndRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.14.1", "v1.34.1", "control-plane-1", "worker-1")
		v1 := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0")
		hello := extensionOptions("hello")

		wantRefusal(t, l, verb.InstallClusterExtension, "prod", `{"extension": "hello"}`, "has no quorum", "extension install --cluster prod hello --lose-quorum")
		wantQuestionWith(t, l, verb.InstallClusterExtension, "prod", hello, "Install extension hello v1.0.0 on 2 nodes of prod?", "hello v1.0.0 is added", "a single node first")
		wantSettings(t, l, "worker-1")

		op := l.StartAs(t, operationtest.CrashActor, verb.InstallClusterExtension, "prod", hello)
		v2 := managetest.AddExtension(t, l.Manager, "hello", "v2.0.0") // the operation keeps the upload that was confirmed
		l.WaitSuccessAfterCrashes(t, op.ID)
		wantInstalled(t, l, "control-plane-1", v1)
		wantInstalled(t, l, "worker-1", v1)
		if events, err := l.Store.Events(t.Context(), store.EventFilter{Verb: "cluster.extensions"}); err != nil || len(events) != 1 {
			t.Errorf("the audit log has %v, %v", events, err)
		}
		if again := l.WaitSuccess(t, l.Start(t, verb.InstallClusterExtension, "prod", extensionOptions(v1.ID())).ID); len(l.Children(t, again.ID)) > 0 {
			t.Error("nodes that run the extension are upgraded again")
		}

		wantRefusal(t, l, verb.RemoveServerExtension, "worker-1", hello, "from its cluster", "extension remove --cluster prod hello")
		wantQuestionWith(t, l, verb.InstallServerExtension, "worker-1", hello, "overrides version v1.0.0 of cluster prod", "hello v1.0.0 changes to v2.0.0")
		l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.InstallServerExtension, "worker-1", hello).ID)
		wantInstalled(t, l, "worker-1", v2)

		wantQuestionWith(t, l, verb.RemoveClusterExtension, "prod", hello, "Remove extension hello from 1 node of prod?", "keep their version of extension hello, which overrides the cluster's: worker-1")
		l.WaitSuccess(t, l.Start(t, verb.RemoveClusterExtension, "prod", hello).ID)
		wantInstalled(t, l, "control-plane-1")
		wantInstalled(t, l, "worker-1", v2)

		wantRefusal(t, l, verb.RemoveClusterExtension, "prod", hello, "has no extension hello", "extension remove --server worker-1 hello")
		l.WaitSuccess(t, l.Start(t, verb.RemoveServerExtension, "worker-1", hello).ID)
		wantInstalled(t, l, "worker-1")
		wantRefusal(t, l, verb.RemoveServerExtension, "worker-1", hello, "has no extension hello", "extension list")
	})
}

func TestAFaultyExtensionReachesOneNodeOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.14.1", "v1.34.1", "control-plane-1", "worker-1", "worker-2")
		hello := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0")
		first := l.Machine(t, "worker-1")
		first.SetFaults(func(f *world.Faults) { f.OwnExtensionsBreakBoot = true })

		op := l.Wait(t, l.Start(t, verb.InstallClusterExtension, "prod", extensionOptions("hello", `"atOnce": "2", "nodes": "role=worker"`)).ID, time.Hour)
		if got := l.RolloutSummary(t, op.ID); op.State != fleet.Asking || got != "worker-1 failed, worker-2" {
			t.Fatalf("it is %s with %s", op.State, got)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "skip"); err == nil {
			t.Fatal("the first node can be left out")
		}
		wantRefusal(t, l, verb.InstallServerExtension, "worker-2", extensionOptions("hello"), "is busy with operation "+op.ID, "operation cancel")
		wantRefusal(t, l, verb.InstallClusterExtension, "prod", extensionOptions("hello"), "", "")
		wantRefusal(t, l, verb.Upgrade, "worker-2", keepVersion, "has not verified on any node", "operation cancel "+op.ID)
		operationtest.WantError(t, "an install", l.Ops.CheckExtensions(t.Context(), l.Server(t, "worker-2"), nil, "v1.14.1", []fleet.Extension{hello}), "has not verified", "")

		if err := l.Ops.Approve(t.Context(), "test", op.ID, "stop"); err != nil {
			t.Fatal(err)
		}
		l.WantLog(t, l.WaitUntil(t, op.ID, time.Minute, workflowtest.InState(fleet.Failed)), "the previous setting is restored")
		wantInstalled(t, l, "worker-2")
		operationtest.WantError(t, "a retry", l.Ops.Retry(t.Context(), "test", op.ID), "worker-1 was the first node with a new image, and is unreachable", "operation show")

		first.SetFaults(func(f *world.Faults) { f.OwnExtensionsBreakBoot = false })
		wantWorkerImage(t, l, "v1.14.1", hello)
		child := l.Children(t, op.ID)[0]
		operationtest.WantError(t, "a retry while the node runs the image", l.Ops.Retry(t.Context(), "test", op.ID), "its upgrade has not succeeded", "operation retry "+child.ID)
		l.Retry(t, child.ID)
		l.WaitSuccess(t, child.ID)
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		wantInstalled(t, l, "worker-1", hello)
		wantInstalled(t, l, "worker-2", hello)
	})
}

func TestAStoppedOperationRestoresTheSettingUnlessANodeIsDone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.14.1", "v1.34.1", "control-plane-1", "worker-1")
		v1 := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0")
		worker := l.Machine(t, "worker-1")

		op := l.Start(t, verb.InstallClusterExtension, "prod", extensionOptions("hello"))
		l.WaitForReason(t, op.ID, "worker-1 to finish")
		if err := rollout.New(l.Ops).Stop(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitUntil(t, op.ID, time.Minute, workflowtest.InState(fleet.Cancelled))
		wantInstalled(t, l, "worker-1", v1)

		v2 := managetest.AddExtension(t, l.Manager, "hello", "v2.0.0")
		worker.SetFaults(func(f *world.Faults) { f.OwnExtensionsBreakBoot = true })
		op = l.RunToStep(t, verb.InstallServerExtension.Kind, "worker-1", extensionOptions("hello"), "wait for Talos")
		wantSettings(t, l, "worker-1", v2)
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitUntil(t, op.ID, time.Minute, workflowtest.InState(fleet.Cancelled))
		wantSettings(t, l, "worker-1", v1)

		// The retry resumes after the reboot, and still saves the setting.
		worker.SetFaults(func(f *world.Faults) { f.OwnExtensionsBreakBoot = false })
		operationtest.Eventually(t, "worker-1 to run the new version", func() error {
			b, err := l.Ops.BootInfo(t.Context(), l.Server(t, "worker-1"))
			if err == nil && !slices.Contains(b.OwnExtensions, v2.ID()) {
				err = os.ErrNotExist
			}
			return err
		})
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		wantInstalled(t, l, "worker-1", v2)

		// A removal is never undone. The server then follows its cluster.
		op = l.Wait(t, l.StartAs(t, operationtest.CancelActor, verb.RemoveServerExtension, "worker-1", extensionOptions("hello")).ID, time.Minute)
		l.WantLog(t, op, "extension "+v1.ID(), "server rollback worker-1")
		wantSettings(t, l, "worker-1", v1)
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		wantInstalled(t, l, "worker-1", v1)
	})
}

func TestATalosUpgradeGivesABuiltImageToOneNodeFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 1)
		l.InstallersSucceed = true
		l.StartEngine(t, workflow.Options{})
		v1, v2 := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0"), managetest.AddExtension(t, l.Manager, "hello", "v2.0.0")
		if err := l.Store.SetExtension(t.Context(), fleet.ScopeCluster, l.ClusterRecord(t).ID, v1.Digest); err != nil {
			t.Fatal(err)
		}
		upgrade := l.RunToStep(t, verb.UpgradeCluster.Kind, "prod", `{"talos": "v1.14.1", "yes": true, "pods": "stop", "atOnce": "2", "nodes": "role=worker"}`, "upgrade one after the other")
		if err := rollout.New(l.Ops).Pause(t.Context(), "test", upgrade.ID); err != nil {
			t.Fatal(err)
		}

		// An install saves nothing while the upgrade runs.
		install := l.Start(t, verb.InstallClusterExtension, "prod", extensionOptions(v2.ID(), `"nodes": "worker-1"`))
		l.WaitForReason(t, install.ID, "operation "+upgrade.ID+" (upgrade) goes first")
		wantSettings(t, l.Lab, "worker-1", v1)
		l.WaitForReason(t, upgrade.ID, "test has paused it")
		if all, err := rollout.New(l.Ops).Blockers(t.Context()); err != nil || len(all) != 1 || !slices.Equal(all[0].Blocks, []string{upgrade.ID, install.ID}) {
			t.Errorf("the blockers are %+v, %v", all, err)
		}

		if err := rollout.New(l.Ops).Resume(t.Context(), "test", upgrade.ID); err != nil {
			t.Fatal(err)
		}
		if nodes := l.Children(t, l.WaitSuccess(t, upgrade.ID).ID); len(nodes) != 2 || nodes[1].CreatedAt.Before(nodes[0].FinishedAt) {
			t.Errorf("the second worker does not wait for the first: %+v", nodes)
		}
		l.WaitSuccess(t, install.ID)
		wantInstalled(t, l.Lab, "worker-1", v2)
	})
}

func TestServersThatAreNoNodesOnlyGetTheSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.StartEngine(t, operationtest.CrashingEngineOptions())
		managetest.AddExtension(t, l.Manager, "arm", "v1.0.0", func(dir string) {
			if err := os.RemoveAll(filepath.Join(dir, "rootfs-amd64")); err != nil {
				t.Fatal(err)
			}
		})
		hello, other := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0"), managetest.AddExtension(t, l.Manager, "other", "v1.0.0")

		wantRefusal(t, l, verb.InstallClusterExtension, "prod", extensionOptions("arm"), "has no files for amd64", "")
		wantRefusal(t, l, verb.InstallServerExtension, "control-plane-1", extensionOptions("arm"), "has no files for amd64", "")
		wantRefusal(t, l, verb.InstallClusterExtension, "prod", "{}", "no extension specified", "extension list")

		wantQuestionWith(t, l, verb.InstallClusterExtension, "prod", extensionOptions("hello"), "on cluster prod? Only the setting changes")
		l.WaitSuccess(t, l.Start(t, verb.InstallClusterExtension, "prod", extensionOptions("hello")).ID)
		l.WaitSuccess(t, l.Start(t, verb.InstallServerExtension, "control-plane-1", extensionOptions("other")).ID)
		wantSettings(t, l, "control-plane-1", hello, other)
		l.WaitSuccess(t, l.Start(t, verb.RemoveClusterExtension, "prod", extensionOptions("hello")).ID)
		l.WaitSuccess(t, l.Start(t, verb.RemoveServerExtension, "control-plane-1", extensionOptions("other")).ID)
		wantSettings(t, l, "control-plane-1")
	})
}

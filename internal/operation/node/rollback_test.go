package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that has not been Ready since its upgrade rolls back by itself on failure. It must not get a config that the previous
// Talos cannot read.
func TestANodeThatMayRollBackGetsNoIncompatibleConfig(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		recordDiskVersions(t, a, "v1.14.0", "v1.13.9")
		a.SetPatch(t, "new", newInTalos14)
		for _, trial := range []bool{true, false} {
			a.Mu.Lock()
			a.Node("worker-1").OnTrial = trial
			a.Mu.Unlock()
			f, err := a.Ops.DryRun(t.Context(), verb.Apply.Kind, "worker-1", nil)
			if err != nil {
				t.Fatal(err)
			}
			if !trial {
				if f.Problem != nil {
					t.Errorf("it keeps its Talos, and gets no config: %v", f.Problem)
				}
				continue
			}
			operationtest.WantError(t, "a node that may go back", f.Problem, "rolls back to Talos v1.13.9 if something fails", "cluster health")
		}
	})
}

// recordDiskVersions records the two Talos versions on the worker's disk.
func recordDiskVersions(t *testing.T, a *operationtest.SmallLab, from, to string) {
	t.Helper()
	if err := a.Store.SetSetting(t.Context(), "talos-before."+a.ServerID(t, "worker-1"), `{"from": "`+from+`", "to": "`+to+`"}`); err != nil {
		t.Fatal(err)
	}
}

// setWorkerConfig makes the worker run its rendered config with a Kubernetes version. Unless trial is set, that also becomes its
// boot config.
func setWorkerConfig(t *testing.T, a *operationtest.SmallLab, kubernetes string, trial bool) {
	t.Helper()
	s, err := a.Store.Server(t.Context(), "worker-1")
	if err != nil {
		t.Fatal(err)
	}
	text, err := a.Ops.Renderer.RenderWithKubernetes(t.Context(), s, kubernetes)
	if err != nil {
		t.Fatal(err)
	}
	config, err := configloader.NewFromBytes(text)
	if err != nil {
		t.Fatal(err)
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	n := a.Node("worker-1")
	if n.RunningConfig = config; !trial {
		n.BootConfig = config
	}
}

const newInTalos14 = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {vm.swappiness: \"7\"}\n"

func TestARollbackUsesTheVersionOnTheDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmall(t, 1)
		a.InstallersSucceed = true
		a.StartEngine(t, workflow.Options{})
		back := func(why, title, problem, hint string) {
			t.Helper()
			f, err := a.Ops.DryRun(t.Context(), verb.Rollback.Kind, "worker-1", nil)
			if err != nil {
				t.Fatal(err)
			}
			if problem != "" {
				operationtest.WantError(t, why, f.Problem, problem, hint)
				return
			}
			if f.Problem != nil || !strings.Contains(f.Question.Title, title) {
				t.Errorf("%s: it asks %q, %v", why, f.Question.Title, f.Problem)
			}
		}
		setWorkerConfig(t, a, operationtest.SmallKubernetes, false)
		recordDiskVersions(t, a, "v1.14.0", "v1.14.0-rc.1")
		back("after an upgrade", "from Talos v1.14.0 to v1.14.0-rc.1?", "", "")
		recordDiskVersions(t, a, "v1.14.1", "v1.14.0")
		back("it went back by itself", "from Talos v1.14.0 to v1.14.1?", "", "")

		recordDiskVersions(t, a, "v1.14.0", "v1.13.9")
		setWorkerConfig(t, a, "v1.37.0", false)
		back("Kubernetes has gone on", "", "Kubernetes cannot be downgraded: version of Kubernetes 1.37.0 is too new", "server upgrade worker-1")
		setWorkerConfig(t, a, operationtest.SmallKubernetes, false)
		back("a setting is too new", "", "requires Talos v1.14", "server apply worker-1")
		op := a.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "pods": "stop", "image": "ghcr.io/siderolabs/installer:v1.14.0"}`)
		a.WaitSuccess(t, op.ID)
		back("the same version was installed once more", "to its previous Talos v1.14.0 image?", "", "")
		a.WaitSuccess(t, a.Start(t, verb.Rollback, "worker-1", `{"yes": true, "pods": "stop"}`).ID)
		back("it has gone back to that", "to its previous Talos v1.14.0 image?", "", "")

		boot, err := a.Ops.BootID(t.Context(), a.Server(t, "worker-1"))
		if err != nil {
			t.Fatal(err)
		}
		installer := func(boot, ended string) {
			t.Helper()
			text := `{"boot": "` + boot + `", "version": "v1.14.1", "begun": "2100-01-01T00:00:00Z"` + ended + `}`
			if err := a.Store.SetSetting(t.Context(), "installer."+a.ServerID(t, "worker-1"), text); err != nil {
				t.Fatal(err)
			}
		}
		const failed = `, "ended": "2100-01-01T00:01:00Z", "problem": "exit code 7"`
		installer(boot, "")
		back("the result of an installer is unknown", "", "a half-written Talos", "server reboot worker-1")
		installer(boot, failed)
		back("an installer has failed", "", "a half-written Talos", "server reboot worker-1")
		installer("earlier", failed)
		back("it has rebooted since", "", "may be half written", "server upgrade worker-1")
		installer("earlier", "")
		back("nobody heard it, and it has rebooted since", "", "may be half written", "server upgrade worker-1")
		installer("earlier", failed+`, "untouched": true`)
		back("it had written nothing", "to its previous Talos v1.14.0 image?", "", "")
	})
}

// A config on trial is gone after the next boot. Only keeping it could break the node.
func TestANodeThatMayRollBackKeepsNoIncompatibleConfig(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		recordDiskVersions(t, a, "v1.14.0", "v1.13.9")
		a.SetPatch(t, "new", newInTalos14)
		setWorkerConfig(t, a, operationtest.SmallKubernetes, true)
		if err := a.Ops.RecordTrial(t.Context(), a.ServerID(t, "worker-1"), operation.Trial{Until: time.Now().Add(time.Minute)}); err != nil {
			t.Fatal(err)
		}
		for _, trial := range []bool{true, false} {
			a.Mu.Lock()
			a.Node("worker-1").OnTrial = trial
			a.Mu.Unlock()
			f, err := a.Ops.DryRun(t.Context(), verb.Keep.Kind, "worker-1", nil)
			switch {
			case err != nil:
				t.Fatal(err)
			case trial:
				operationtest.WantError(t, "a node that may go back", f.Problem, "rolls back to Talos v1.13.9 if something fails", "cluster health")
			case f.Problem != nil:
				t.Errorf("it keeps its Talos, and may not keep its config: %v", f.Problem)
			}
		}
	})
}

package install_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// After the cause is fixed, the retry succeeds without another question.
func TestAFailedInstallIsTriedAgainFromWhereverItStopped(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	for _, tc := range []struct {
		why       string
		set, mend func(l *operationtest.Lab, m *world.Machine)
		step      string
	}{
		{
			"the factory lost its images", func(l *operationtest.Lab, _ *world.Machine) {
				l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.ImageMissing = 1000 })
			},
			func(l *operationtest.Lab, _ *world.Machine) {
				l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.ImageMissing = 0 })
			}, "check the records",
		},
		{
			"no rescue system", func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.RescueBootHangs = true })
			},
			func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.RescueBootHangs = false })
			}, "reach the rescue system",
		},
		{
			"the disk failed", func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.DiskFails = true })
			},
			func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.DiskFails = false })
			}, "write the image",
		},
		{
			"it did not boot", func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
			},
			func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
			}, "hand over the config",
		},
		{
			"an older Talos took the config and could not use it", func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.WrongTalosVersion = "v1.13.0" })
			},
			func(_ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.WrongTalosVersion = "" })
			}, "check the node",
		},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
				c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
				m := l.Machine(t, "control-plane-1")
				tc.set(l, m)
				l.StartEngine(t, workflow.Options{MaxAttempts: 3, Backoff: 20 * time.Millisecond})
				op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
				if op.State != fleet.Failed || op.Step != tc.step {
					l.LogOperation(t, op)
					t.Fatalf("%s at %q", op.State, op.Step)
				}
				tc.mend(l, m)
				if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
					t.Fatal(err)
				}
				l.WaitSuccess(t, op.ID)
				if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != fleet.Ready {
					t.Errorf("the server is %s, %v", s.State, err)
				}
				if c, err := l.Store.Cluster(t.Context(), c.ID); err != nil || c.BootstrappedAt.IsZero() {
					t.Errorf("the cluster was not bootstrapped: %v", err)
				}
			})
		})
	}
}

// A user cancels an install in the middle of a step, then retries it.
func TestAnInstallIsStoppedAtAnyStepAndTriedAgain(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	for _, step := range []string{
		"check the records", "boot the rescue system", "read the facts", "choose the disk", "write the image", "write the boot data", "boot Talos",
		"hand over the config", "check the node", "wait for Kubernetes",
	} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
				l.CreateCluster(t, nil, []string{"control-plane-1"})
				l.StartEngineCancellingAfter(t, step)
				op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
				if op.State != fleet.Cancelled || op.Step != step {
					t.Fatalf("%s at %q", op.State, op.Step)
				}
				if _, err := l.Store.ConfigCodeOfServer(t.Context(), op.ServerID); fleet.KindOf(err) != fleet.NotFound {
					t.Errorf("its config can still be fetched: %v", err)
				}
				if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != fleet.Known && s.State != fleet.Broken {
					t.Errorf("the server is %s, %v", s.State, err)
				}
				if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
					t.Fatal(err)
				}
				l.WaitSuccess(t, op.ID)
			})
		})
	}
}

func TestASupersededInstallIsNotRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		m := l.Machine(t, "control-plane-1")
		m.UUID = "4c4c4544-0042-3510-8050-000000000000"
		l.StartEngine(t, workflow.Options{})
		first := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 30*time.Second)
		second := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 30*time.Second)
		refused := func(why, id, text, hint string) {
			t.Helper()
			if err := l.Ops.Retry(t.Context(), "test", id); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), text) || !strings.Contains(fleet.HintOf(err), hint) {
				t.Errorf("%s: %v; hint: %s", why, err, fleet.HintOf(err))
			}
		}
		refused("a later one was ordered", first.ID, "installed again", second.ID)

		other, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "other", Endpoint: c.Endpoint, Secrets: string(c.Secrets)})
		if err != nil {
			t.Fatal(err)
		}
		l.Assign(t, "control-plane-1", other)
		refused("it is to be another cluster's", second.ID, "changed clusters", "server install")
		l.Assign(t, "control-plane-1", c)
		m.CutPower() // boards are replaced with the power off
		m.UUID = "4c4c4544-0042-3510-8050-b4c04f384833"
		if err := l.Ops.Retry(t.Context(), "test", second.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, second.ID)
		refused("it is a node by now", first.ID, "is already a node", "--cluster ''")
	})
}

// The machine comes up after its config window would have ended, because the install had to wait for something else.
func TestTheConfigCodeIsExtendedWhileAnInstallWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		m := l.Machine(t, "control-plane-1")
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "control-plane-1")
		configCode := store.ConfigCode{}
		operationtest.Eventually(t, "the window", func() (err error) {
			configCode, err = l.Store.ConfigCodeOfServer(t.Context(), op.ServerID)
			return err
		})
		l.ClockOffset.Store(int64(30 * time.Minute)) // of the window's 45 minutes
		operationtest.Eventually(t, "a longer window", func() error {
			longer, err := l.Store.ConfigCodeOfServer(t.Context(), op.ServerID)
			if err == nil && !longer.ExpiresAt.After(configCode.ExpiresAt) {
				return fleet.Errorf(fleet.Unavailable, "it ends at %s", longer.ExpiresAt)
			}
			return err
		})
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
		l.ClockOffset.Store(int64(60 * time.Minute)) // a restart is due; the second boot succeeds
		l.WaitSuccess(t, op.ID)
	})
}

func TestAnOperationThatRunsIsNotTriedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Ops.Retry(t.Context(), "test", op.ID); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("got %v", err)
		}
		l.WaitSuccess(t, op.ID)
		if err := l.Ops.Retry(t.Context(), "test", op.ID); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("after its success: %v", err)
		}
		if _, err := l.InstallOps.Install(t.Context(), "test", "nope", install.Options{}); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("an install of nobody: %v", err)
		}
	})
}

// A wrong checksum stops the install before anything is written. Correcting it in the retry costs no restart, because the
// machine is still in the rescue system.
func TestARetryCanCorrectAWrongChecksum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		m := l.Machine(t, "control-plane-1")
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{ImageSHA256: strings.Repeat("0", 64)})
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 60*time.Second)
		if sum, err := l.InstallOps.SuspectChecksum(t.Context(), op); err != nil || sum != strings.Repeat("0", 64) || op.Step != "write the image" {
			t.Fatalf("it is %s at %q, and compares with %q, %v", op.State, op.Step, sum, err)
		}
		boots, none, wrong := m.BootCount(), "", "abc"
		if err := l.Ops.RetryWith(t.Context(), "test", op.ID, operation.RetryOptions{ImageSHA256: &wrong}); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("what is no checksum: %v", err)
		}
		if err := l.Ops.RetryWith(t.Context(), "test", op.ID, operation.RetryOptions{ImageSHA256: &none}); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if n := m.BootCount() - boots; n != 1 || !l.LogContains(t, op.ID, "no restart is needed") {
			t.Errorf("it booted %d times, and not only into Talos", n)
		}
	})
}

func TestARetryTriesToReuseTheRescueSystemOnlyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		wrongChecksum := install.Options{ImageSHA256: strings.Repeat("0", 64)}
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", wrongChecksum)
		if err != nil {
			t.Fatal(err)
		}
		l.Wait(t, op.ID, time.Minute)

		// A retry stores this value if the rescue system that it wanted to reuse is gone.
		err = l.Store.UpdateAndFence(t.Context(), op.ID, func(fleet.Operation) (workflow.Change, error) {
			return workflow.Change{Values: map[string][]byte{"kept": []byte("false")}}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Ops.RetryWith(t.Context(), "test", op.ID, operation.RetryOptions{ImageSHA256: new("")}); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if l.LogContains(t, op.ID, "no restart is needed") {
			t.Error("the retry reused the rescue system, want a new boot")
		}
	})
}

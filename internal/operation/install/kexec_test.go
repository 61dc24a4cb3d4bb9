package install_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// With a static network, Talos before 1.9 would come up unreachable, so the install fails before it changes the disk.
func TestAStaticNetworkIsRefusedToATalosThatCannotTakeIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
		c.TalosVersion, c.KubernetesVersion = "v1.8.4", "v1.31.2"
		if err := l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Wipe: true, StaticNetwork: true})
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 60*time.Second)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "before v1.9, Talos cannot select an interface") {
			t.Errorf("it ended as %s: %s", op.State, op.Error)
		}
		if n := l.Machine(t, "control-plane-1").Disks[0].BytesWritten(); n != 0 {
			t.Errorf("%d bytes were written", n)
		}
	})
}

func TestTalosInstallsItselfFromTheRescueSystem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		m := l.Machine(t, "control-plane-1")
		if err := world.InstallImage(m.Disks[0], world.ImageSpec{Version: "v1.12.3", Arch: "amd64", Platform: "metal"}); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		boots := m.BootCount()
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Wipe: true, Boot: fleet.BootKexec, StaticNetwork: true})
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Succeeded {
			l.LogOperation(t, op)
			t.Fatalf("install is %s", op.State)
		}
		if n := m.BootCount() - boots; n != 1 {
			t.Errorf("the firmware was gone through %d times", n)
		}
		boot, err := world.ReadBoot(m.Disks[0])
		if err != nil || boot.Version != "v1.14.1" || strings.Contains(boot.Cmdline, "talos.config=") {
			t.Errorf("installed is %+v, %v", boot, err)
		}
		if !strings.Contains(boot.Meta[world.MetaNetworkConfig], m.IPv4.String()+"/32") || boot.Meta[world.MetaDownloadURLCode] != "" {
			t.Errorf("META holds %v", boot.Meta)
		}
		for _, s := range op.Steps {
			if s.Name == "write the image" || s.State != fleet.Succeeded {
				t.Errorf("step %q is %s", s.Name, s.State)
			}
		}
		log, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range log {
			if strings.Contains(line.Text, "code=") && !strings.Contains(line.Text, "${code}") {
				t.Errorf("the log tells the code: %s", line.Text)
			}
		}
	})
}

func TestAKexecInstallSurvivesDeathAtEveryPoint(t *testing.T) {
	t.Parallel()
	steps := []string{"load Talos' kernel", "clear the way for the boot", "start Talos' kernel", "hand over the config"}
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		m := l.Machine(t, "control-plane-1")
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     l.Store,
			NewEngine:   l.NewEngine,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.InstallOps.Install(ctx, "test", "control-plane-1", install.Options{Wipe: true, Boot: fleet.BootKexec})
				return op.ID, err
			},
			Timeout: 60 * time.Second,
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("install is %s", op.State)
				}
				if n := m.BootCount(); n > 3 { // first boot, rescue; a crash between a restart and its record may cost one more
					t.Errorf("the machine booted %d times", n)
				}
			},
		}
	}, steps)
}

// spendRestarts uses up restarts from the account's budget.
func spendRestarts(t *testing.T, l *operationtest.Lab, times int) {
	t.Helper()
	account := l.Server(t, "control-plane-1").AccountID
	for range times {
		if _, err := l.Store.TakeCall(t.Context(), account, "robot POST /reset", 50, time.Hour, false, l.Now()); err != nil {
			t.Fatal(err)
		}
	}
}

// Only an attempt shows that a machine cannot kexec. Wherever the manager crashes, it announces the fallback and then follows it.
func TestAMachineThatCannotStartAKernelGetsTheImageNext(t *testing.T) {
	t.Parallel()
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.Machine(t, "control-plane-1").MemoryBytes = 1800 << 20
		spendRestarts(t, l, 46)
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     l.Store,
			NewEngine:   l.NewEngine,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.InstallOps.Install(ctx, "test", "control-plane-1", install.Options{Boot: fleet.BootAuto})
				return op.ID, err
			},
			Timeout: 60 * time.Second,
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Failed || op.Step != "load Talos' kernel" || !strings.Contains(op.Error, "nothing was changed") || !strings.Contains(op.Hint, "the next attempt writes the image") {
					l.LogOperation(t, op)
					t.Fatalf("it is %s at %q", op.State, op.Step)
				}
				if s := l.Server(t, "control-plane-1"); s.State != fleet.Known {
					t.Errorf("nothing was changed, and the server is %s", s.State)
				}
				if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
					t.Fatal(err)
				}
				op = l.WaitSuccess(t, op.ID)
				if !slices.ContainsFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == "write the image" && s.State == fleet.Succeeded }) {
					t.Errorf("its steps are %+v", op.Steps)
				}
			},
		}
	}, []string{"load Talos' kernel"})
}

func TestBootIsDecidedByTheRestartsThatAreLeft(t *testing.T) {
	t.Parallel()
	for _, try := range []struct {
		why   string
		taken int
		want  fleet.BootMethod
	}{
		{"plenty", 0, fleet.BootImage},
		{"few", 46, fleet.BootKexec},
	} {
		t.Run(try.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				l.CreateCluster(t, []string{"control-plane-1"}, nil)
				spendRestarts(t, l, try.taken)
				l.StartEngine(t, workflow.Options{})
				op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Wipe: true, Boot: fleet.BootAuto})
				if err != nil {
					t.Fatal(err)
				}
				if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("install is %s", op.State)
				}
				kernel := slices.ContainsFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == "load Talos' kernel" })
				image := slices.ContainsFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == "write the image" })
				if kernel != (try.want == fleet.BootKexec) || image == kernel {
					t.Errorf("its steps are %+v", op.Steps)
				}
			})
		})
	}
}

func TestKexecIsRefusedWhereItCannotWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.UsePlainImage(l.Sim.FactoryURL() + "/image/" + factory.VanillaID + "/v1.14.1/metal-amd64.raw.zst")
		_, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Boot: fleet.BootKexec})
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(fleet.HintOf(err), "--boot image") {
			t.Errorf("with an image of the settings: %v", err)
		}
	})
}

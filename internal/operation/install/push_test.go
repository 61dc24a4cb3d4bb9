package install_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// clearPublicURL removes the manager's public address.
func clearPublicURL(l *operationtest.Lab) {
	l.Ops.URL = ""
}

// Machines that cannot reach the manager get their configs through the maintenance API; the worker gets it before it has a certificate.
func TestAConfigIsPushedToMachinesThatCannotReachUs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		clearPublicURL(l)
		l.CreateCluster(t, []string{"control-plane-1"}, []string{"worker-1"})
		l.StartEngine(t, workflow.Options{})
		if _, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Delivery: fleet.Pull}); fleet.KindOf(err) != fleet.Invalid || !strings.Contains(fleet.HintOf(err), "set HOST") {
			t.Errorf("pull without an address of ours: %v, hint %q", err, fleet.HintOf(err))
		}
		first, err := l.InstallOps.Install(t.Context(), "test", "worker-1", install.Options{ViaManager: true})
		if err != nil {
			t.Fatal(err)
		}
		second := l.StartPushInstall(t, "control-plane-1")
		for _, id := range []string{first.ID, second.ID} {
			op := l.WaitSuccess(t, id)
			wantLogInOrder(t, l, op, "in maintenance mode on ", " with certificate ", "its UUID, network interfaces and disks match", fleet.Push.Note(), "config delivered to UUID ", "Applied configuration without a reboot", "!META holds")
		}
		wantLogInOrder(t, l, l.WaitSuccess(t, first.ID), "from the source, not from the manager")
		for _, name := range []string{"worker-1", "control-plane-1"} {
			m := l.Machine(t, name)
			boot, err := world.ReadBoot(m.Disks[0])
			if err != nil || strings.Contains(boot.Cmdline, "talos.config") || boot.Meta[world.MetaDownloadURLCode] != "" {
				t.Errorf("%s boots with %q, META %v, %v", name, boot.Cmdline, boot.Meta, err)
			}
			s, err := l.Store.Server(t.Context(), name)
			if err != nil || s.State != fleet.Ready || s.LastNodeUUID != strings.ToLower(m.UUID) {
				t.Errorf("%s is %s, ran as %q, %v", name, s.State, s.LastNodeUUID, err)
			}
		}
	})
}

// Nothing is sent to the wrong machine, and the error says what differs.
func TestAMachineThatIsNotTheServerGetsNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why    string
		meddle func(m *world.Machine)
		texts  []string
	}{
		{"another board", func(m *world.Machine) { m.SwapBoard("4c4c4544-0042-3510-8050-b4c04f384833") }, []string{
			"is not server worker-1: its UUID is 4c4c4544-0042-3510-8050-b4c04f384833, not ", "; it has no network interface 90:1b:",
		}},
		{"another disk", func(m *world.Machine) {
			m.CutPower()
			m.Disks[1].Serial, m.Disks[1].WWN = "OTHER", "eui.00000000000000aa"
		}, []string{
			"is not server worker-1: it has no disk eui.", "(serial number S675",
		}},
		{"an older Talos", func(m *world.Machine) {
			m.CutPower()
			m.SetFaults(func(f *world.Faults) { f.WrongTalosVersion = "v1.13.0" })
		}, []string{
			"runs Talos v1.13.0, but v",
		}},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				l.CreateCluster(t, []string{"worker-1"}, nil)
				m := l.Machine(t, "worker-1")
				m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
				l.StartEngine(t, workflow.Options{})
				op := l.StartPushInstall(t, "worker-1")
				l.WaitForReason(t, op.ID, "Talos on worker-1 to enter maintenance mode; hard reset at ")
				c.meddle(m)
				m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
				m.CutPower()
				m.PowerOn()
				op = l.Wait(t, op.ID, 60*time.Second)
				if op.State != fleet.Failed || op.Step != "hand over the config" || op.Hint == "" {
					l.LogOperation(t, op)
					t.Fatalf("it is %s at %q", op.State, op.Step)
				}
				for _, text := range c.texts {
					if !strings.Contains(op.Error, text) {
						t.Errorf("it does not say %q: %s", text, op.Error)
					}
				}
				if world.HasPartition(m.Disks[0], "STATE") {
					t.Error("it was handed a config")
				}
			})
		})
	}
}

func TestAMachineConfiguredElsewhereIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		l.CreateCluster(t, []string{"control-plane-1", "worker-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		// The worker's address leads to a node that has a config.
		m := l.Machine(t, "worker-1")
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		op := l.StartPushInstall(t, "worker-1")
		l.WaitForReason(t, op.ID, "Talos on worker-1 to enter maintenance mode")
		node := l.Machine(t, "control-plane-1")
		m.CutPower()
		node.CutPower()
		m.Disks, node.Disks = node.Disks, nil
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
		m.PowerOn()
		op = l.Wait(t, op.ID, 60*time.Second)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "already has a config that is not from this install") || !strings.Contains(op.Hint, "older Talos") {
			l.LogOperation(t, op)
			t.Errorf("it is %s: %s; hint: %s", op.State, op.Error, op.Hint)
		}
	})
}

// newServerInMaintenance adds a manual server that is in maintenance mode.
func newServerInMaintenance(t *testing.T, l *operationtest.Lab) *manualServer {
	t.Helper()
	b := newManualServer(t, l, "192.0.2.10", "", nil)
	spec, err := l.Sim.Factory.ImageSpec(factory.VanillaID, machineconfig.NewestTalos(), "metal", "amd64")
	if err != nil {
		t.Fatal(err)
	}
	if err := world.InstallImage(b.m.Disks[0], spec); err != nil {
		t.Fatal(err)
	}
	b.m.PowerOn()
	b.add(t, client.NewServer{})
	return b
}

// A user must confirm an unknown machine before it gets the cluster's secrets. The manager crashes at every point around that,
// and the machine gets exactly one config.
func TestAPushSurvivesDeath(t *testing.T) {
	t.Parallel()
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		l := operationtest.New(t)
		b := newServerInMaintenance(t, l)
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     l.Store,
			NewEngine:   l.NewEngine,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.InstallOps.Install(ctx, "test", "basement", install.Options{Wipe: true})
				return op.ID, err
			},
			Answer: func(question string) string {
				for _, text := range []string{"would receive the cluster secrets", b.m.UUID, b.m.MAC, "Compare its certificate, "} {
					if !strings.Contains(question, text) {
						t.Errorf("it does not ask about %q: %s", text, question)
					}
				}
				return b.m.UUID
			},
			Timeout: 60 * time.Second,
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("install is %s", op.State)
				}
				wantLogInOrder(t, l, op, "in maintenance mode", "config delivered to UUID "+b.m.UUID)
				if n := b.m.BootCount(); n != 1 {
					t.Errorf("the machine booted %d times", n)
				}
			},
		}
	}, []string{"read the facts", "hand over the config"})
}

// The power fails while Talos installs itself. The machine returns to the maintenance mode of its older Talos, without a config,
// and gets the config again.
func TestAMachineThatLostItsConfigGetsItAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		b := newManualServer(t, l, "192.0.2.10", "", nil)
		b.m.LiveImage = &world.BootInfo{Version: "v1.14.0", Arch: "amd64", Platform: "metal", Schematic: factory.VanillaID}
		b.m.PowerOn()
		b.add(t, client.NewServer{})
		waitForIdentity(t, l)
		var lost atomic.Bool
		l.StartEngine(t, workflow.Options{AfterStep: func(_ fleet.Operation, step string) error {
			if step != "hand over the config" || lost.Swap(true) {
				return nil
			}
			b.m.CutPower()
			b.m.Disks[0].Discard(0, b.m.Disks[0].SizeBytes)
			b.m.PowerOn()
			return nil
		}})
		op, err := l.InstallOps.Install(t.Context(), "test", "basement", install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if !l.LogContains(t, op.ID, "Sending the config again") {
			t.Error("nobody says that the machine had lost its config")
		}
	})
}

// A probe reports the other machine and keeps the known facts. An install asks the user.
func TestAnotherMachineAtTheAddressIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		b := newServerInMaintenance(t, l)
		waitForIdentity(t, l)
		was := b.m.UUID
		b.m.CutPower()
		b.m.UUID = "5c4c4544-0051-3610-8052-b4c04f4a3333"
		b.m.PowerOn()
		operationtest.Eventually(t, "the other machine to be seen", func() error {
			p, err := l.InstallOps.Probe(t.Context(), "test", "basement")
			if err == nil && !strings.Contains(p.Text, "the machine has changed: it was ") {
				err = fleet.Errorf(fleet.Unavailable, "it says %q", p.Text)
			}
			return err
		})
		if s := l.Server(t, "basement"); s.Facts.UUID != was {
			t.Errorf("what was known is gone: %s", s.Facts.UUID)
		}
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "basement", install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Asking || !strings.Contains(op.Question.Text, "its UUID is "+b.m.UUID) {
			t.Fatalf("it is %s: %s%s", op.State, op.Error, op.Question.Text)
		}
		if op = answerAndWait(t, l, op.ID, b.m.UUID, 90*time.Second); op.State != fleet.Succeeded {
			l.LogOperation(t, op)
			t.Errorf("it is %s: %s", op.State, op.Error)
		}
	})
}

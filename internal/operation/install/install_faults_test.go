package install_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAnInstallThatCannotSucceedSaysWhereWhyAndWhatNext(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why     string
		set     func(t *testing.T, l *operationtest.Lab, m *world.Machine)
		options install.Options
		step    string
		text    string
		hint    string
		code    fleet.Code
		intact  bool // the disk is unchanged
	}{
		{
			why: "the rescue system never comes", code: fleet.CodeRescueUnreachable, step: "reach the rescue system", text: "did not respond after", hint: "network must be first", intact: true,
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.RescueBootHangs = true })
			},
		},
		{
			why: "another host key than the published ones", code: fleet.CodeHostKey, step: "reach the rescue system", text: "host key", hint: "another machine has this address", intact: true,
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.WrongHostKey = true })
			},
		},
		{
			why: "a UUID that is no identity", code: fleet.CodeUUID, step: "choose the disk", text: "ends in zeros", hint: "mail to send", intact: true,
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.UUID = "4c4c4544-0042-3510-8050-000000000000"
			},
		},
		{
			why: "the factory does not have the image", code: fleet.CodeImage, step: "check the records", text: "image", intact: true,
			set: func(_ *testing.T, l *operationtest.Lab, _ *world.Machine) {
				l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.ImageMissing = 100 })
			},
		},
		{
			why: "the image has the wrong checksum", code: fleet.CodeChecksum, options: install.Options{ImageSHA256: strings.Repeat("0", 64)},
			step: "write the image", text: "nothing was written", hint: "checksum", intact: true,
		},
		{
			why: "the disk fails half way", code: fleet.CodeDiskFailing, step: "write the image", text: "nput/output error", hint: "replace it",
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.DiskFails = true })
			},
		},
		{
			why: "Talos comes up in another version", code: fleet.CodeOtherTalos, step: "check the node", text: "runs Talos v1.14.0, but v1.14.1 was installed", hint: "older Talos boots first",
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.WrongTalosVersion = "v1.14.0" })
			},
		},
		{
			why: "Talos comes up in a version that cannot read the config", code: fleet.CodeConfigRefused, step: "check the node", text: "timed out after", hint: "cannot use it",
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.WrongTalosVersion = "v1.13.0" })
			},
		},
		{
			why: "the image does not boot", code: fleet.CodeTalosUnreachable, step: "hand over the config", text: "did not respond after", hint: "see its screen",
			set: func(_ *testing.T, _ *operationtest.Lab, m *world.Machine) {
				m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
			},
		},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
				l.CreateCluster(t, []string{"control-plane-1"}, nil)
				m := l.Machine(t, "control-plane-1")
				if tc.set != nil {
					tc.set(t, l, m)
				}
				l.StartEngine(t, workflow.Options{MaxAttempts: 3, Backoff: 20 * time.Millisecond})
				op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", tc.options)
				if err != nil {
					t.Fatal(err)
				}
				op = l.Wait(t, op.ID, 60*time.Second)
				if op.State != fleet.Failed || op.Step != tc.step || !strings.Contains(op.Error, tc.text) || !strings.Contains(op.Hint, tc.hint) {
					l.LogOperation(t, op)
					t.Fatalf("%s at %q: %s; hint: %s", op.State, op.Step, op.Error, op.Hint)
				}
				if op.Cause.Code != tc.code {
					t.Errorf("its cause is %q, want %q", op.Cause.Code, tc.code)
				}
				for _, w := range op.Cause.Remedies {
					if !strings.Contains(op.Hint, w.Command) {
						t.Errorf("its hint does not say %q: %s", w.Command, op.Hint)
					}
				}
				if tc.intact && m.Disks[0].BytesWritten() != 0 {
					t.Errorf("%d bytes were written to the disk", m.Disks[0].BytesWritten())
				}
				want := fleet.Known // the server is unchanged
				if !tc.intact {
					want = fleet.Broken
				}
				if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != want {
					t.Errorf("the server is %s, want %s (%v)", s.State, want, err)
				}
				if _, err := l.Store.ConfigCodeOfServer(t.Context(), op.ServerID); fleet.KindOf(err) != fleet.NotFound {
					t.Errorf("its config can still be fetched: %v", err)
				}
			})
		})
	}
}

func TestAnInstallSurvivesTransientFaults(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why   string
		fault func(*world.Faults)
	}{
		{"the board takes five and a half minutes to boot", func(f *world.Faults) { f.RescueBootTime = 330 * time.Second }},
		{"the boot lands in the installed system first", func(f *world.Faults) { f.RescueBootSkipped = 1 }},
		{"the first reset is ignored", func(f *world.Faults) { f.ResetIgnored = 1 }},
		{"SSH sessions break", func(f *world.Faults) { f.SSHDrops = 2 }},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
				l.CreateCluster(t, []string{"control-plane-1"}, nil)
				l.Machine(t, "control-plane-1").SetFaults(tc.fault)
				l.StartEngine(t, workflow.Options{Backoff: 50 * time.Millisecond})
				op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{})
				if err != nil {
					t.Fatal(err)
				}
				if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("install is %s", op.State)
				}
			})
		})
	}
}

func TestTwoServersWithOneUUIDAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.Machine(t, "worker-1").UUID = l.Machine(t, "control-plane-1").UUID
		l.StartEngine(t, workflow.Options{})
		first, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.Wait(t, first.ID, 30*time.Second)
		op, err := l.InstallOps.Install(t.Context(), "test", "worker-1", install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 30*time.Second)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "same SMBIOS UUID") {
			t.Errorf("%s: %s", op.State, op.Error)
		}
	})
}

func TestADiskThatIsNotBlankIsOverwrittenOnlyWhenNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		m := l.Machine(t, "control-plane-1")
		spec, err := l.Sim.Factory.ImageSpec(factory.VanillaID, "v1.13.9", "metal", "amd64")
		if err != nil {
			t.Fatal(err)
		}
		if err := world.InstallImage(m.Disks[0], spec); err != nil { // an unrelated Talos
			t.Fatal(err)
		}
		before := m.Disks[0].BytesWritten()
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 30*time.Second)
		if op.State != fleet.Asking || !strings.Contains(op.Question.Text, m.Disks[0].Serial) || !strings.Contains(op.Question.Text, "META") {
			l.LogOperation(t, op)
			t.Fatalf("%s: %s", op.State, op.Question.Text)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "yes"); fleet.KindOf(err) != fleet.Invalid || m.Disks[0].BytesWritten() != before {
			t.Fatalf("a wrong answer: %v, %d bytes written", err, m.Disks[0].BytesWritten()-before)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, m.Disks[0].Serial); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(20 * time.Millisecond) {
			if op, err = l.Store.Operation(t.Context(), op.ID); err != nil || op.State.IsFinal() || time.Now().After(deadline) {
				break
			}
		}
		if op.State != fleet.Succeeded {
			l.LogOperation(t, op)
			t.Errorf("it is %s", op.State)
		}
	})
}

func TestANodeIsNotInstalledAgainByAccident(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{}); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("a second install at once: %v", err)
		}
		if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Succeeded {
			l.LogOperation(t, op)
			t.Fatalf("install is %s", op.State)
		}
		for what, try := range map[string]func() error{
			"install": func() error {
				_, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{Wipe: true})
				return err
			},
			"rescue": func() error { _, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1"); return err },
			"assign": func() error {
				role := fleet.Worker
				_, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", client.AssignmentChange{Role: new(string(role))})
				return err
			},
			"bootstrap":      func() error { _, err := l.ClusterOps.Bootstrap(t.Context(), "test", "prod"); return err },
			"delete cluster": func() error { return l.Manager.DeleteCluster(t.Context(), "test", "prod") },
		} {
			if err := try(); fleet.KindOf(err) != fleet.Refused || fleet.HintOf(err) == "" {
				t.Errorf("%s of a running node: %v, hint %q", what, err, fleet.HintOf(err))
			}
		}
	})
}

package install_test

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// cancelInstallAfter cancels an install on the server "basement" at the end of a step. Its rescue system keeps running, since
// only a user can restart it.
func cancelInstallAfter(t *testing.T, step string, o install.Options) (*operationtest.Lab, *manualServer, fleet.Operation) {
	t.Helper()
	l := operationtest.New(t)
	b := newManualServer(t, l, "192.0.2.10", "", rescuehost.DebianLive())
	b.m.Disks = append(b.m.Disks, &world.Disk{Name: "sdb", Model: "SSD", Serial: "B2", WWN: "0x5000c500a1b2c3d5", SizeBytes: 256 << 30, Transport: "sata"})
	b.boot()
	b.add(t, client.NewServer{})
	assignDisk(t, l, "serial:B1")
	l.StartEngineCancellingAfter(t, step)
	op, err := l.InstallOps.Install(t.Context(), "test", "basement", o)
	if err != nil {
		t.Fatal(err)
	}
	if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Cancelled || op.Step != step {
		l.LogOperation(t, op)
		t.Fatalf("it is %s at %q", op.State, op.Step)
	}
	return l, b, op
}

// assignDisk sets the install disk of the server "basement".
func assignDisk(t *testing.T, l *operationtest.Lab, disk string) {
	t.Helper()
	home := "home"
	if _, err := l.Manager.Assign(t.Context(), "test", "basement", client.AssignmentChange{Cluster: &home, InstallDisk: &disk}); err != nil {
		t.Fatal(err)
	}
}

func TestARetryDoesNotTrustWhatAnEarlierAttemptWrote(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, b, op := cancelInstallAfter(t, "write the image", install.Options{})
		assignDisk(t, l, "serial:B2")
		if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		// Facts read while the first disk was being written would miss the system that boots from it.
		log, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range log {
			if strings.Contains(line.Text, "waiting for an earlier attempt to finish writing") && line.Step != "read the facts" {
				t.Errorf("%s: %s", line.Step, line.Text)
			}
		}
		if n := b.m.Disks[1].BytesWritten(); n < 1<<20 {
			t.Errorf("%d bytes were written to the disk that was chosen", n)
		}
	})
}

func TestAKernelOfAnEarlierAttemptIsNotStarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _, op := cancelInstallAfter(t, "load Talos' kernel", install.Options{Boot: fleet.BootKexec})
		if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
	})
}

// An earlier write to a disk permits nothing for data added later, or for another disk.
func TestDataAddedAfterAnAttemptNeedsConfirmation(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ why, step, chosen string }{
		{"on the disk that was written", "write the boot data", "serial:B1"},
		{"on another disk", "write the boot data", "serial:B2"},
		{"on a disk that was chosen, and not written", "choose the disk", "serial:B1"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, b, op := cancelInstallAfter(t, tc.step, install.Options{})
				assignDisk(t, l, tc.chosen)
				d := b.m.Disks[0]
				if tc.chosen == "serial:B2" {
					d = b.m.Disks[1]
				}
				if err := rescuehost.WriteRAIDMember(d, 0, 100<<30, "rescue:0", 1, 2); err != nil {
					t.Fatal(err)
				}
				if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
					t.Fatal(err)
				}
				if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Asking {
					l.LogOperation(t, op)
					t.Errorf("it is %s, and asks nothing", op.State)
				}
			})
		})
	}
}

// The rescue system of a manual server may always have the same host key. After another boot it looks the same, but its disks
// may have other names.
func TestBootDataIsNotWrittenByKernelNameAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := newManualServer(t, l, "192.0.2.10", "", rescuehost.DebianLive())
		old := &world.Disk{Name: "sdb", Model: "SSD", Serial: "B2", WWN: "0x5000c500a1b2c3d5", SizeBytes: 256 << 30, Transport: "sata"}
		b.m.Disks = append(b.m.Disks, old)
		writeOldNode(t, l, old, "old", "b2xk")
		b.boot()
		b.add(t, client.NewServer{})
		assignDisk(t, l, "serial:B1")
		before := int64(0)
		var swapped atomic.Bool
		l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
			if op.Kind == verb.Install.Kind && at == "write the image" && op.WaitingFor == "" && !swapped.Swap(true) {
				b.m.CutPower()
				b.m.Disks[0].Name, old.Name = "sdb", "sda"
				before = old.BytesWritten()
				b.boot()
			}
			return nil
		}})
		op, err := l.InstallOps.Install(t.Context(), "test", "basement", install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 60*time.Second)
		if !swapped.Load() {
			l.LogOperation(t, op)
			t.Fatal("it was not booted once more")
		}
		if n := old.BytesWritten() - before; n > 0 {
			l.LogOperation(t, op)
			t.Errorf("%d bytes were written to the other disk", n)
		}
		if op.State != fleet.Failed || op.Step != "write the boot data" {
			t.Errorf("it is %s at %q", op.State, op.Step)
		}
	})
}

// The position of an image's partition table depends on the sector size, so it is not found on a disk with other sectors.
func TestAnImageForAnotherSectorSizeIsNotWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		large, err := l.Manager.CreateSchematic(t.Context(), "test", manage.SchematicEdit{Name: "4k", Parts: &fleet.Customization{SectorSize: 4096}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Manager.UpdateCluster(t.Context(), "test", c.Name, client.ClusterChange{Schematic: &large.Name}); err != nil {
			t.Fatal(err)
		}
		delivered := l.Machine(t, "control-plane-1").Disks[0].BytesWritten()
		l.StartEngine(t, workflow.Options{})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
		if op.State != fleet.Failed || op.Step != "choose the disk" || !strings.Contains(op.Error, "512-byte sectors") || op.Hint == "" {
			l.LogOperation(t, op)
			t.Errorf("it is %s at %q", op.State, op.Step)
		}
		if n := l.Machine(t, "control-plane-1").Disks[0].BytesWritten() - delivered; n > 0 {
			t.Errorf("%d bytes were written", n)
		}
	})
}

// Anything built on a disk since the last attempt is released before the disk is written again.
func TestADiskIsReleasedInEveryAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, b, op := cancelInstallAfter(t, "write the boot data", install.Options{Wipe: true})
		if err := rescuehost.WriteRAIDMember(b.m.Disks[0], 0, 100<<30, "rescue:0", 1, 2); err != nil {
			t.Fatal(err)
		}
		b.boot()
		if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		if l.WaitSuccess(t, op.ID); !l.LogContains(t, op.ID, "released: array md0 stopped") {
			t.Error("its array was not stopped")
		}
	})
}

func TestAPasswordInAnImagesAddressIsNotLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.UsePlainImage(strings.Replace(l.Sim.FactoryURL(), "http://", "http://user:geheim@", 1) + "/image/" + factory.VanillaID + "/v1.14.1/metal-amd64.raw.zst?key=geheim")
		l.StartEngine(t, workflow.Options{})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 60*time.Second)
		if l.LogContains(t, op.ID, "geheim") || strings.Contains(op.Error+op.Hint, "geheim") {
			l.LogOperation(t, op)
			t.Error("the password is in the log")
		}
		if op.State != fleet.Succeeded {
			l.LogOperation(t, op)
			t.Errorf("it is %s at %q", op.State, op.Step)
		}
	})
}

// A user notices a missing extension while the installer is being pulled, cancels, and retries with the extension. The node
// still finishes pulling the first installer.
func TestAnUpgradeThatIsTriedAgainInstallsWhatIsWantedNow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		a.FaultRand, a.InstallersSucceed, a.PullTime = rand.New(rand.NewPCG(1, 1)), true, time.Minute
		a.StartEngine(t, workflow.Options{})
		op := a.RunToStep(t, verb.Upgrade.Kind, "worker-1", `{"yes": true, "to": "v1.14.1"}`, "fetch the installer")
		a.WaitForReason(t, op.ID, "to pull the installer")
		if err := a.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.WaitUntil(t, op.ID, time.Minute, workflowtest.IsFinal)
		a.Sleep(2 * time.Minute)

		more := &fleet.Customization{Extensions: []string{"siderolabs/gvisor"}}
		wanted, err := a.Manager.CreateSchematic(t.Context(), "test", manage.SchematicEdit{Name: "more", Parts: more})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{Schematic: &wanted.Name}); err != nil {
			t.Fatal(err)
		}
		a.Retry(t, op.ID)
		a.WaitSuccess(t, op.ID)
	})
}

package install_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A failing disk blocks every query. The other disks are reported, the server is installed on one of them, and the bad disk is named.
func TestAnUnresponsiveDiskDoesNotBlockTheInstall(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why, silent string
		state       fleet.OperationState
	}{{"another disk", "sdz", fleet.Succeeded}, {"the one to install on", "", fleet.Failed}} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWith(t, 1, rescuehost.Options{})
				l.CreateCluster(t, []string{"control-plane-1"}, nil)
				m := l.Machine(t, "control-plane-1")
				m.Disks = append(m.Disks, &world.Disk{Name: "sdz", Model: "HDD", Serial: "BAD1", WWN: "0x5000c500a1b2c3d5", SizeBytes: 256 << 30, Transport: "sata"})
				bad := m.Disks[len(m.Disks)-1]
				if tc.silent == "" {
					bad = m.Disks[0]
				}
				m.SetFaults(func(f *world.Faults) { f.HangingDisk = bad.Name })
				l.StartEngine(t, workflow.Options{})
				op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 2*time.Hour)
				if op.State != tc.state || !l.LogContains(t, op.ID, "does not respond: ask Hetzner to replace it") || !l.LogContains(t, op.ID, bad.Serial) {
					l.LogOperation(t, op)
					t.Fatalf("it is %s at %q", op.State, op.Step)
				}
				if op.State == fleet.Failed && (op.Step != "choose the disk" || !strings.Contains(op.Error, "is not responding")) {
					t.Errorf("it failed at %q: %s", op.Step, op.Error)
				}
			})
		})
	}
}

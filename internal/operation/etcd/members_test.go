package etcd_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAnEtcdMemberIsNotWiped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1", "control-plane-2"})
		l.StartEngine(t, workflow.Options{})
		l.BootNodes(t, "control-plane-1", "control-plane-2")
		again := func(text, hint string) {
			t.Helper()
			m := l.Machine(t, "control-plane-2")
			boots := m.BootCount()
			op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-2", install.Options{Wipe: true})
			if err != nil {
				t.Fatal(err)
			}
			op = l.Wait(t, op.ID, 60*time.Second)
			if op.State != fleet.Failed || op.Step != "check the records" || !strings.Contains(op.Error, text) || !strings.Contains(op.Hint, hint) {
				l.LogOperation(t, op)
				t.Fatalf("%s at %q: %s", op.State, op.Step, op.Error)
			}
			if m.BootCount() != boots {
				t.Error("it was rebooted")
			}
		}
		l.SetState(t, "control-plane-2", fleet.Broken)
		again("still has control-plane-2 as a member", "reset --graceful")
		l.SetState(t, "control-plane-1", fleet.Known) // unassigned by force
		again("has no control plane other than", "cluster recover prod")
	})
}

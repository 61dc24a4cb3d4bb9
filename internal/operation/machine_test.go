package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestACloudServerWithoutASerialNumberIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"worker-1"})
		m := l.Machine(t, "worker-1")
		m.CutPower()
		m.Serial = ""
		written := m.Disks[0].BytesWritten()
		l.StartEngine(t, workflow.Options{})

		op := l.Wait(t, l.StartPushInstall(t, "worker-1").ID, time.Minute)
		if op.State != fleet.Failed || op.Cause.Code != fleet.CodeOtherMachine || !strings.Contains(op.Error, "does not report its server number") {
			t.Errorf("the install is %s: %s", op.State, op.Error)
		}
		if m.Disks[0].BytesWritten() != written || !l.Server(t, "worker-1").Facts.At.IsZero() {
			t.Error("its disk was written, or its facts were stored")
		}
	})
}

// Both nodes accept the cluster's credentials, and the records still have the old addresses.
func TestNodesThatSwappedAddressesAreNotChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t).Lab
		l.SwapAddresses(t, "worker-1", "worker-2")
		time.Sleep(time.Minute / operationtest.Speed)

		ctx := t.Context()
		l.WithNode(t, "worker-1", func(n *talos.Node) error {
			for what, err := range map[string]error{
				"reset":        n.Reset(ctx, talos.ResetOptions{Volumes: []string{"EPHEMERAL"}}),
				"wipe etcd":    n.WipeEtcd(ctx),
				"recover etcd": n.RecoverEtcd(ctx, strings.NewReader("snapshot"), true),
				"bootstrap":    n.Bootstrap(ctx),
				"install":      n.Install(ctx, "installer", func(string) {}),
				"upgrade":      n.Upgrade(ctx, "installer", false, false),
				"roll back":    n.Rollback(ctx),
				"apply":        n.ApplyWithoutReboot(ctx, []byte("machine: {}")),
				"write META":   n.WriteConfigCode(ctx, "code"),
				"reboot":       n.Reboot(ctx),
				"shut down":    n.Shutdown(ctx),
				"restart":      n.ControlService(ctx, "kubelet", talos.RestartService),
			} {
				operationtest.WantError(t, what, err, "is not server worker-1: its number is "+l.Machine(t, "worker-2").Serial, "server sync")
				if fleet.KindOf(err) != fleet.Refused {
					t.Errorf("%s: the error is of kind %v", what, fleet.KindOf(err))
				}
			}
			return nil
		})
	})
}

// A node with an unexpected UUID is accepted as the server after a board change, unless the UUID belongs to another server.
func TestANodeWithoutASerialNumberIsIdentifiedByItsUUID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1", "successor"}, nil)
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		ctx, s := t.Context(), l.Server(t, "control-plane-1")
		write := func(s fleet.Server) error {
			n, err := l.Ops.Connect(ctx, s)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			return n.WriteConfigCode(ctx, "code")
		}

		newBoard := s
		newBoard.Facts.UUID = "5c4c4544-0051-3610-8052-b4c04f4a3333"
		if err := write(newBoard); err != nil {
			t.Errorf("after a change of its board: %v", err)
		}
		renamed := newBoard
		renamed.Assignment.Hostname = "another"
		operationtest.WantError(t, "another UUID and name", write(renamed), "a different node responds", "nothing was changed")
		sameName := newBoard
		sameName.ID = l.Server(t, "successor").ID
		operationtest.WantError(t, "the node of another server, with the same name", write(sameName), "a different node responds", "nothing was changed")
	})
}

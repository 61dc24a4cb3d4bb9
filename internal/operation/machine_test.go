package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestACloudServerThatDoesNotSayItsNumberIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.cluster(t, nil, []string{"worker-1"})
		m := l.machine(t, "worker-1")
		m.PowerCut()
		m.Serial = ""
		written := m.Disks[0].Written()
		l.engine(t, workflow.Options{})

		op := l.finish(t, l.push(t, "worker-1").ID, time.Minute)
		if op.State != fleet.Failed || op.Cause.Code != fleet.CodeOtherMachine || !strings.Contains(op.Error, "does not say its number") {
			t.Errorf("the install is %s: %s", op.State, op.Error)
		}
		if m.Disks[0].Written() != written || !l.server(t, "worker-1").Facts.At.IsZero() {
			t.Error("its disk was written, or its facts were stored")
		}
	})
}

// Both nodes take the cluster's credentials, and the records still have the old addresses.
func TestNodesThatSwappedAddressesAreNotChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newCalm(t).lab
		l.swapAddresses(t, "worker-1", "worker-2")
		time.Sleep(time.Minute / speed)

		ctx := t.Context()
		l.atNode(t, "worker-1", func(n *talos.Node) error {
			for what, err := range map[string]error{
				"reset":        n.Reset(ctx, talos.Wipe{Volumes: []string{"EPHEMERAL"}}),
				"wipe etcd":    n.WipeEtcd(ctx),
				"recover etcd": n.RecoverEtcd(ctx, strings.NewReader("snapshot"), true),
				"bootstrap":    n.Bootstrap(ctx),
				"install":      n.Install(ctx, "installer", func(string) {}),
				"upgrade":      n.Upgrade(ctx, "installer", false, false),
				"roll back":    n.Rollback(ctx),
				"apply":        n.ApplyRunning(ctx, []byte("machine: {}")),
				"write META":   n.WriteCode(ctx, "code"),
				"reboot":       n.Reboot(ctx),
				"shut down":    n.Shutdown(ctx),
			} {
				refuses(t, what, err, "is not server worker-1: its number is "+l.machine(t, "worker-2").Serial, "server sync")
				if fleet.KindOf(err) != fleet.Refused {
					t.Errorf("%s: the error is of kind %v", what, fleet.KindOf(err))
				}
			}
			return nil
		})
	})
}

// A node with another UUID than its record is taken for the server after a change of its board, but not if it is another server.
func TestANodeWithoutANumberIsKnownByItsUUID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.cluster(t, []string{"control-plane-1", "successor"}, nil)
		l.engine(t, workflow.Options{})
		l.succeeds(t, l.install(t, "control-plane-1").ID)
		ctx, s := t.Context(), l.server(t, "control-plane-1")
		write := func(s fleet.Server) error {
			n, err := l.ops.OwnNode(ctx, s)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			return n.WriteCode(ctx, "code")
		}

		newBoard := s
		newBoard.Facts.UUID = "5c4c4544-0051-3610-8052-b4c04f4a3333"
		if err := write(newBoard); err != nil {
			t.Errorf("after a change of its board: %v", err)
		}
		renamed := newBoard
		renamed.Assignment.Hostname = "another"
		refuses(t, "another UUID and name", write(renamed), "another node answers", "nothing was changed")
		sameName := newBoard
		sameName.ID = l.server(t, "successor").ID
		refuses(t, "the node of another server, with the same name", write(sameName), "another node answers", "nothing was changed")
	})
}

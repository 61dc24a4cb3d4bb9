package operation_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// addLeft adds the nth server by hand, as it is after it left a cluster: with a Talos on its disk, in maintenance mode. The
// first one makes the cluster home.
func (l *lab) addLeft(t *testing.T, n int, name, version string) *world.Machine {
	t.Helper()
	ctx, address := t.Context(), fmt.Sprint("192.0.2.", 10+n)
	m := l.sim.World.AddMachine(world.Spec{
		Number: int64(100 + n), Name: name, BootTime: 5 * time.Second, IPv4: netip.MustParseAddr(address), Gateway: netip.MustParseAddr("192.0.2.254"),
		Disks: []*world.Disk{{Name: "sda", Serial: fmt.Sprint("B", n), WWN: fmt.Sprint("0x5000c500a1b2c3d", n), SizeBytes: 256 << 30, Transport: "sata"}},
	})
	spec, err := l.sim.Factory.ImageSpec(factory.Vanilla, version, "metal", "amd64")
	if err == nil {
		err = world.InstallImage(m.Disks[0], spec)
	}
	if err == nil {
		_, err = l.manager.AddServer(ctx, "test", client.NewServer{Name: name, Address: address})
	}
	if err == nil && n == 0 {
		bundle, _ := secrets()
		_, err = l.manager.CreateCluster(ctx, "test", client.NewCluster{Name: "home", Endpoint: "https://" + address + ":6443", Secrets: string(bundle)})
	}
	if err == nil {
		_, err = l.manager.Assign(ctx, "test", name, client.AssignmentChange{Cluster: new("home")})
	}
	if err != nil {
		t.Fatal(err)
	}

	m.PowerOn()
	until(t, name+" to tell its facts", func() error {
		p, err := l.ops.Probe(ctx, "test", name)
		if err == nil && (len(p.Facts.Disks) == 0 || p.Facts.Disks[0].Blank()) {
			err = fmt.Errorf("it says %q", p.Text)
		}
		return err
	})
	return m
}

func TestServersThatKeptTheirTalosGetTheVersionAndSchematicOfTheirInstall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx, newest := newLab(t), t.Context(), machineconfig.NewestTalos()
		l.engine(t, workflow.Options{})
		l.addLeft(t, 0, "cp-1", newest)
		l.said(t, l.succeeds(t, l.install(t, "cp-1").ID), "nothing is deleted", "!told to upgrade itself", "!will be lost")

		l.addLeft(t, 1, "worker-1", newest)
		iscsi, err := l.manager.CreateSchematic(ctx, "test", manage.SchematicEdit{Name: "iscsi", Parts: &fleet.Customization{Extensions: []string{"siderolabs/iscsi-tools"}}})
		if err == nil {
			_, err = l.manager.Assign(ctx, "test", "worker-1", client.AssignmentChange{Schematic: &iscsi.Name})
		}
		if err != nil {
			t.Fatal(err)
		}
		l.succeeds(t, l.install(t, "worker-1").ID)
		n, err := l.ops.OwnNode(ctx, l.server(t, "worker-1"))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if b, err := n.Booted(ctx); err != nil || !strings.Contains(strings.Join(b.Extensions, " "), "iscsi-tools") {
			t.Errorf("its extensions are %v, %v", b.Extensions, err)
		}

		// The second member of etcd takes the quorum with it.
		second := l.addLeft(t, 2, "cp-2", "v1.14.0")
		op := l.finish(t, l.install(t, "cp-2").ID, time.Minute)
		if op.State != fleet.Asking || !strings.Contains(op.Question.Text, "etcd has two members") || second.Boots() != 1 {
			l.dump(t, op)
			t.Fatalf("it is %s after %d boots, and asks %q", op.State, second.Boots(), op.Question.Text)
		}
		if op = l.answered(t, op.ID, "cp-2", time.Minute); op.State != fleet.Succeeded || l.runs(t, "cp-2") != newest {
			l.dump(t, op)
			t.Errorf("it is %s, and runs %s", op.State, l.runs(t, "cp-2"))
		}

		old := l.addLeft(t, 3, "worker-2", "v1.12.0")
		const why = "has Talos v1.12.0 on its disk, which cannot join cluster home"
		dry, err := l.ops.DryRunInstall(ctx, "worker-2", install.Options{})
		if err != nil || len(dry.Problems) != 1 || !strings.Contains(dry.Problems[0].Text, why) {
			t.Errorf("the dry run has the problems %+v, %v", dry.Problems, err)
		}
		if op = l.finish(t, l.install(t, "worker-2").ID, time.Minute); !strings.Contains(op.Error, why) || world.HasPartition(old.Disks[0], "STATE") {
			t.Errorf("it is %s: %s", op.State, op.Error)
		}
	})
}

func TestTheUpgradeOfAnInstallSurvivesDeath(t *testing.T) {
	t.Parallel()
	workflowtest.KillIn(t, func(t *testing.T) workflowtest.Scenario {
		l := newLab(t)
		l.addLeft(t, 0, "cp-1", "v1.14.0")
		return workflowtest.Scenario{
			Deaths: 3, Journal: l.store, Engine: l.newEngine, Within: time.Minute,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.ops.Install(ctx, "test", "cp-1", install.Options{})
				return op.ID, err
			},
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded || l.runs(t, "cp-1") != machineconfig.NewestTalos() {
					l.dump(t, op)
					t.Errorf("the install is %s", op.State)
				}
			},
		}
	}, []string{"upgrade the installed Talos"})
}

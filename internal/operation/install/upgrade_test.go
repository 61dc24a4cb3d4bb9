package install_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestServersThatKeptTheirTalosGetTheVersionAndSchematicOfTheirInstall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx, newest := operationtest.New(t), t.Context(), machineconfig.NewestTalos()
		l.StartEngineCancellingAfter(t, "hand over the config")
		l.AddFormerNode(t, 0, "cp-1", newest)

		// An install that stops before the join leaves no node to adopt.
		id := l.Wait(t, l.StartInstall(t, "cp-1").ID, time.Minute).ID
		operationtest.Eventually(t, "cp-1 to answer", func() error {
			_, err := l.Ops.RunningConfig(ctx, l.Server(t, "cp-1"))
			return err
		})
		_, err := l.Adopter.Adopt(ctx, "test", "cp-1")
		operationtest.WantError(t, "adopting a standalone node", err, "its install stopped before it joined", "operation retry "+id)
		if state := l.Server(t, "cp-1").State; state != fleet.Broken {
			t.Errorf("cp-1 is %s", state)
		}
		l.Retry(t, id)
		wantLogInOrder(t, l, l.WaitSuccess(t, id), "nothing is deleted", "!is rebooting to upgrade", "!will be lost")

		// An earlier release upgraded the node after its join.
		err = l.Store.UpdateAndFence(ctx, id, func(fleet.Operation) (workflow.Change, error) {
			return workflow.Change{State: fleet.Failed, Step: new("upgrade the installed Talos"), Values: map[string][]byte{
				"standalone": nil, "plan": []byte(`{"talosVersion": "` + newest + `", "boot": "image", "installer": "example.com/installer:mine"}`),
			}}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		l.Retry(t, id)
		l.WantLog(t, l.WaitSuccess(t, id), "server upgrade cp-1 --talos-version "+newest)

		l.AddFormerNode(t, 1, "worker-1", newest)
		iscsi, err := l.Manager.CreateSchematic(ctx, "test", manage.SchematicEdit{Name: "iscsi", Parts: &fleet.Customization{Extensions: []string{"siderolabs/iscsi-tools"}}})
		if err == nil {
			_, err = l.Manager.Assign(ctx, "test", "worker-1", client.AssignmentChange{Schematic: &iscsi.Name})
		}
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, l.StartInstall(t, "worker-1").ID)
		n, err := l.Ops.Connect(ctx, l.Server(t, "worker-1"))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if b, err := n.BootInfo(ctx); err != nil || !strings.Contains(strings.Join(b.Extensions, " "), "iscsi-tools") {
			t.Errorf("its extensions are %v, %v", b.Extensions, err)
		}

		// The second control plane reboots before it joins etcd, so it has no quorum to ask about.
		l.AddFormerNode(t, 2, "cp-2", "v1.14.0")
		l.WaitSuccess(t, l.StartInstall(t, "cp-2").ID)
		if version := l.TalosVersion(t, "cp-2"); version != newest || l.Server(t, "cp-2").TalosVersion != newest {
			t.Errorf("it runs %s, and %s by the records", version, l.Server(t, "cp-2").TalosVersion)
		}

		old := l.AddFormerNode(t, 3, "worker-2", "v1.12.0")
		const why = "has Talos v1.12.0 on its disk, which cannot join cluster home"
		dry, err := l.InstallOps.DryRunInstall(ctx, "worker-2", install.Options{})
		if err != nil || len(dry.Problems) != 1 || !strings.Contains(dry.Problems[0].Text, why) {
			t.Errorf("the dry run has the problems %+v, %v", dry.Problems, err)
		}
		if op := l.Wait(t, l.StartInstall(t, "worker-2").ID, time.Minute); !strings.Contains(op.Error, why) || world.HasPartition(old.Disks[0], "STATE") {
			t.Errorf("it is %s: %s", op.State, op.Error)
		}
	})
}

func TestTheUpgradeOfAnInstallSurvivesDeath(t *testing.T) {
	t.Parallel()
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		l := operationtest.New(t)
		l.AddFormerNode(t, 0, "cp-1", "v1.14.0")
		return workflowtest.Scenario{
			KillsPerRun: 3, Journal: l.Store, NewEngine: l.NewEngine, Timeout: time.Minute,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.InstallOps.Install(ctx, "test", "cp-1", install.Options{})
				return op.ID, err
			},
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded || l.TalosVersion(t, "cp-1") != machineconfig.NewestTalos() {
					l.LogOperation(t, op)
					t.Errorf("the install is %s", op.State)
				}
			},
		}
	}, []string{"upgrade the installed Talos", "join the cluster"})
}

package install_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAnInstallGivesManifestsTimeToInstallACNI(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := operationtest.New(t), t.Context()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		l.StartEngine(t, workflow.Options{})
		b := newServerInMaintenance(t, l)
		cluster := l.Server(t, "basement").Assignment.ClusterID
		_, err := l.Manager.AddPatch(ctx, "test", patches.LayerRef{Scope: fleet.ScopeServer, Owner: "basement"}, fleet.Patch{
			Name: "cni",
			Text: "apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n$patch: delete\n---\n" +
				"apiVersion: v1alpha1\nkind: KubeInlineManifestConfig\nname: app\n" +
				"manifest: \"apiVersion: v1\\nkind: Namespace\\nmetadata: {name: app}\"\n",
		}, -1, patches.SaveOptions{})
		must(err)
		op, err := l.InstallOps.Install(ctx, "test", "basement", install.Options{Wipe: true})
		must(err)
		l.Wait(t, op.ID, time.Minute)
		must(l.Ops.Approve(ctx, "test", op.ID, b.m.UUID))
		l.WaitForReason(t, op.ID, "no manifest has installed a CNI yet")

		var data bytes.Buffer
		l.WithNode(t, "basement", func(n *talos.Node) error { return n.WriteEtcdSnapshot(ctx, &data) })
		snapshot, err := l.ClusterOps.ImportSnapshot(ctx, "test", cluster, "etcd.db", time.Time{}, &data)
		must(err)
		_, err = l.TryStart(t, verb.Recover.Kind, cluster, `{"yes": true, "rollBack": true, "snapshot": "`+snapshot.ID+`"}`)
		operationtest.WantError(t, "a recovery meanwhile", err, "another operation", "operation skip "+op.ID)

		must(l.Ops.Cancel(ctx, "test", op.ID))
		l.Wait(t, op.ID, time.Minute)
		if state := l.Server(t, "basement").State; state != fleet.Broken {
			t.Errorf("Talos runs with its config, and the cancelled install leaves the server %s", state)
		}
		l.Retry(t, op.ID)
		if op = l.WaitSuccess(t, op.ID); op.Outcome != operation.NoCNIOutcome {
			t.Errorf("the install ends with outcome %q", op.Outcome)
		}
	})
}

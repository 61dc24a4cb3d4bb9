package node_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A worker's config has a taint that it may not set, so its Talos can neither update nor cordon its Node.
func TestAWorkerWithAForbiddenTaintIsUpgradedAndFollowsRules(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "worker-1"
		l := operationtest.NewWithClusterVersions(t, "v1.12.4", "v1.34.1", "control-plane-1", name)
		configure := func(patch string) {
			l.SetPatch(t, "marks", patch)
			applyConfig(t, l, "test", name, `{"yes": true}`)
		}
		configure("machine: {nodeLabels: {rack: a, node-role.kubernetes.io/db: ''}, nodeTaints: {pool: 'db:NoSchedule'}}")
		if n := l.KubeNodeAfterReconcile(t, name); n.Labels["rack"] != "" || len(n.Taints) > 0 {
			t.Fatalf("it has set %v and %v", n.Labels, n.Taints)
		}

		l.WaitSuccess(t, l.Start(t, verb.Upgrade, name, `{"to": "v1.12.11", "yes": true, "pods": "stop"}`).ID)
		if n, err := l.Kube(t).Node(t.Context(), name); err != nil || n.Unschedulable {
			t.Errorf("it stays cordoned: %v", err)
		}

		pool := fleet.Taint{Key: "pool", Value: "db", Effect: fleet.NoSchedule}
		rule := l.AddRule(t, name, map[string]string{"node-role.kubernetes.io/db": ""}, pool)
		if n := l.KubeNodeAfterReconcile(t, name); n.Labels["rack"] != "a" {
			t.Errorf("a rule has set the same, and it has %v", n.Labels)
		}
		configure("machine: {nodeLabels: {rack: b}}")
		if n := l.KubeNodeAfterReconcile(t, name); n.Labels["rack"] != "b" || !slices.Contains(n.Taints, pool) {
			t.Errorf("taint and label have moved to the rule, and it has %v and %v", n.Labels, n.Taints)
		}
		if err := l.Manager.DeleteRule(t.Context(), "test", rule.ID); err != nil {
			t.Fatal(err)
		}
		if n := l.KubeNodeAfterReconcile(t, name); len(n.Taints) > 0 {
			t.Errorf("the rule is gone, and it has %v", n.Taints)
		}
	})
}

func TestAWorkerWithAForbiddenTaintIsUpgradedByItsInstall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.StartEngine(t, workflow.Options{})
		l.AddFormerNode(t, 0, "cp-1", machineconfig.NewestTalos())
		l.WaitSuccess(t, l.StartInstall(t, "cp-1").ID)
		l.AddFormerNode(t, 1, "worker-1", "v1.14.0")
		ref := patches.LayerRef{Scope: fleet.ScopeServer, Owner: "worker-1"}
		role := fleet.Patch{Name: "role", Text: "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {node-role.kubernetes.io/db: ''}\n"}
		if _, err := l.Manager.AddPatch(t.Context(), "test", ref, role, -1, patches.SaveOptions{}); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, l.StartInstall(t, "worker-1").ID)

		k, err := l.Ops.Kubernetes(t.Context(), l.Server(t, "worker-1").Assignment.ClusterID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if n, err := k.Node(t.Context(), "worker-1"); err != nil || n.Unschedulable || n.TalosVersion != machineconfig.NewestTalos() {
			t.Errorf("its node is %+v, %v", n, err)
		}
	})
}

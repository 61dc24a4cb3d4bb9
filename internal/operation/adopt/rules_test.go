package adopt_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func TestAnAdoptedNodeKeepsWhatAnotherManagersRulesSet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "control-plane-1"
		l, ctx := operationtest.New(t), t.Context()
		l.CreateCluster(t, nil, []string{name})
		l.BootNodes(t, name)
		k, err := l.Ops.Kubernetes(ctx, l.ClusterRecord(t).ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		taint := fleet.Taint{Key: "dedicated", Value: "db", Effect: fleet.NoSchedule}
		if err := k.ApplyRules(ctx, name, map[string]string{"tier": "db"}, []fleet.Taint{taint}); err != nil {
			t.Fatal(err)
		}

		l.SetState(t, name, fleet.Known)
		if _, err := l.Adopter.Adopt(ctx, "test", name); err != nil {
			t.Fatal(err)
		}
		n, err := k.Node(ctx, name)
		if labels, taints := n.AfterRules(nil, nil); labels["tier"] != "db" || !slices.Contains(taints, taint) {
			t.Errorf("without rules, the node would have %v and %v; %v", labels, taints, err)
		}
	})
}

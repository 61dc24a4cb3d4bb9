package operation_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestSwitchingARuleDoesWhatItsPreviewSays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "db-1", "db-2")
		const byKubectl = `{"metadata": {"labels": {"tier": "db"}}, "spec": {"taints": [{"key": "db", "effect": "NoExecute"}]}}`
		if _, err := l.Clientset(t).Core.Nodes().Patch(t.Context(), "db-1", types.MergePatchType, []byte(byKubectl), metav1.PatchOptions{FieldManager: "kubectl"}); err != nil {
			t.Fatal(err)
		}
		rule, err := l.Manager.AddRule(t.Context(), "test", fleet.Rule{
			Match: "db", Labels: map[string]string{"tier": "db"}, Taints: []fleet.Taint{{Key: "db", Effect: fleet.NoExecute}}, Off: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		wantPreview := func(r fleet.Rule, want ...string) {
			t.Helper()
			effects, err := l.Ops.PreviewRule(t.Context(), r)
			if got := strings.TrimSpace(fmt.Sprint(effects, " ", r.EvictionWarning(effects))); err != nil || got != strings.Join(want, " ") {
				t.Errorf("the preview is %q, %v; want %q", got, err, want)
			}
		}

		const has, lacks = "db [db:NoExecute]", " []"
		for _, step := range []struct {
			off     bool
			preview []string
			db2     string
		}{
			{true, []string{"[db-1, db-2: no change]"}, lacks},
			{false, []string{"[db-2: sets label tier=db, taint db:NoExecute", "db-1: no change]", "a NoExecute taint evicts the pods that do not tolerate it from db-2"}, has},
			{true, []string{"[db-2: removes label tier=db, taint db:NoExecute", "db-1: no change]"}, lacks},
		} {
			rule.Off = step.off
			wantPreview(rule, step.preview...)
			if _, err := l.Manager.ChangeRule(t.Context(), "test", rule.ID, manage.RuleChange{Off: &step.off}); err != nil {
				t.Fatal(err)
			}
			for name, want := range map[string]string{"db-1": has, "db-2": step.db2} {
				if n := l.KubeNodeAfterReconcile(t, name); fmt.Sprint(n.Labels["tier"], " ", n.Taints) != want {
					t.Errorf("off %t: %s has %v and %v, want %s", step.off, name, n.Labels, n.Taints, want)
				}
			}
		}

		wantPreview(fleet.Rule{Match: "tier=db", Labels: map[string]string{"disk": "nvme"}}, "[db-1: sets label disk=nvme]")
		rule.Off = false
		l.SetState(t, "db-1", fleet.Known)
		l.Machine(t, "control-plane-1").CutPower()
		wantPreview(rule, "[db-2: changes unknown; Kubernetes is unreachable or lacks the node", "db-1: no change until installed or adopted]",
			"a NoExecute taint evicts the pods that do not tolerate it from db-2")
	})
}

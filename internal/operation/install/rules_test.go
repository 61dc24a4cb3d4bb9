package install_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestARulesTaintIsOnANodeBeforeItCanTakeAPod(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := operationtest.New(t), t.Context()
		l.StartEngine(t, workflow.Options{})
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.SetPatch(t, "label", "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {tier: db}\n")
		l.BootNodes(t, "control-plane-1")
		taint := fleet.Taint{Key: "dedicated", Value: "db", Effect: fleet.NoSchedule}
		rule := l.AddRule(t, "role=worker,tier=db", nil, taint) // Talos sets the label after the node has registered
		pods := l.Clientset(t).Core.Pods("default")
		pod, err := pods.Create(ctx, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "waiting"},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app"}}},
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}

		l.WantLog(t, l.WaitSuccess(t, l.StartInstall(t, "worker-1").ID), "removed the startup taint")
		if pod, err = pods.Get(ctx, pod.Name, metav1.GetOptions{}); err != nil || pod.Spec.NodeName != "" {
			t.Errorf("the pod is on %q: %v", pod.Spec.NodeName, err)
		}
		if got := l.KubeNode(t, "worker-1").Taints; !slices.Equal(got, []fleet.Taint{taint}) {
			t.Errorf("taints %v, want %v", got, taint)
		}
		if drift := l.ConfigDiff(t); drift != "" {
			t.Errorf("config drift: %s", drift)
		}
		report, err := health.Inspect(ctx, l.Ops, "prod")
		if err != nil || !strings.Contains(report.Kubernetes.SchedulingWarning, "every node is tainted") {
			t.Errorf("no warning in %+v: %v", report.Kubernetes, err)
		}

		if err := l.Store.RemoveRule(ctx, rule.ID); err != nil {
			t.Fatal(err)
		}
		if got := l.KubeNodeAfterReconcile(t, "worker-1").Taints; len(got) > 0 {
			t.Errorf("without the rule, the taints are %v", got)
		}
	})
}

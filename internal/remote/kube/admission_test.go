package kube_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// webPod returns the pod named web from a node's drain list.
func (l *lab) webPod(node string) kube.DrainPod {
	l.Helper()
	all := l.tryDrain(node)
	i := slices.IndexFunc(all, func(g kube.DrainPod) bool { return g.Name == "web" })
	if i < 0 {
		l.Fatalf("the guests are %v", all)
	}
	return all[i]
}

func TestAPodInANamespaceThatIsBeingDeletedIsWaitedFor(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		l.addNode("preview-1", nil)
		l.addNode("preview-2", nil)
		core := l.admin.CoreV1()
		_, err := core.Namespaces().Create(l.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "preview", Finalizers: []string{"example.com/slow"}}}, metav1.CreateOptions{})
		if err != nil {
			l.Fatal(err)
		}
		owner := metav1.OwnerReference{APIVersion: "batch/v1", Kind: "Job", Name: "web", UID: "1", Controller: new(true)}
		_, err = core.Pods("preview").Create(l.Context(), &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "web", OwnerReferences: []metav1.OwnerReference{owner}},
			Spec: corev1.PodSpec{
				NodeName: "preview-1", Containers: []corev1.Container{{Name: "c", Image: "nginx"}}, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			},
		}, metav1.CreateOptions{})
		if err != nil {
			l.Fatal(err)
		}
		if err := core.Namespaces().Delete(l.Context(), "preview", metav1.DeleteOptions{}); err != nil {
			l.Fatal(err)
		}

		const reason = "its namespace is being deleted"
		l.waitFor("the API server knows that the namespace goes", func() bool { return l.webPod("preview-1").BlockReason == reason })
		if blockReason, err := l.Evict(l.Context(), l.webPod("preview-1")); blockReason != reason || err != nil {
			l.Errorf("evicting it: %q, %v", blockReason, err)
		}
	})
}

func TestAnAPIServerThatHasJustStartedIsRetried(t *testing.T) {
	l := newSimulatedLab(t)
	l.addNode("warm-1", nil)
	l.addNode("warm-2", nil)
	l.runPod("warm-1", "web", "Job", nil, nil)

	l.sim.SetWarmingUp("prod", true)
	g := l.webPod("warm-1")
	if _, err := l.Evict(l.Context(), g); g.SkipReason+g.BlockReason != "" || fleet.KindOf(err) != fleet.Unavailable {
		t.Errorf("%#v: %v", g, err)
	}
	l.sim.SetWarmingUp("prod", false)
	if blockReason, err := l.Evict(l.Context(), g); blockReason != "" || err != nil {
		t.Errorf("a moment later: %q, %v", blockReason, err)
	}
}

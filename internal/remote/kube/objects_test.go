package kube_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/expression"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

func TestObjectsOfAnyKindAreRead(t *testing.T) {
	t.Parallel()
	onSimulatorAndReal(t, func(l *lab) {
		l.addNode("objects-1", func(n *corev1.Node) { n.Labels["objects"], n.Labels["tier"] = "yes", "web" })
		l.addNode("objects-2", func(n *corev1.Node) { n.Labels["objects"] = "yes" })
		for _, c := range []struct {
			which kube.ObjectQuery
			want  int
			is    string // expression that is true of every object
		}{
			{kube.ObjectQuery{Kind: "v1/Node", Selector: "objects=yes"}, 2, "object.kind != 'Pod' && object.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')"},
			{kube.ObjectQuery{Kind: "v1/Node", Selector: "objects=yes,tier=web"}, 1, "object.metadata.name == 'objects-1'"},
			{kube.ObjectQuery{Kind: "v1/Node", Name: "objects-2", Namespace: "ignored"}, 1, "object.metadata.name == 'objects-2'"},
			{kube.ObjectQuery{Kind: "v1/Namespace", Name: "default"}, 1, "object.status.phase == 'Active'"},
			{kube.ObjectQuery{Kind: "v1/Pod", Namespace: "kube-public"}, 0, "false"},
		} {
			all, err := l.Objects(l.Context(), c.which)
			if err != nil || len(all) != c.want {
				l.Errorf("%+v: %d objects, %v", c.which, len(all), err)
				continue
			}
			e, err := expression.Compile(c.is)
			if err != nil {
				l.Fatal(err)
			}
			for _, o := range all {
				if is, reason := e.Eval(l.Context(), o); !is {
					l.Errorf("%s is not true of %v: %s", c.is, o["metadata"], reason)
				}
			}
		}
		for which, words := range map[kube.ObjectQuery]string{
			{Kind: "v1/Node", Name: "nobody"}: "nobody",
			{Kind: "v1/Nothing"}:              "has no Nothing in version v1",
			{Kind: "example.com/v1/Thing"}:    "has no Thing in version example.com/v1",
		} {
			if _, err := l.Objects(l.Context(), which); fleet.KindOf(err) != fleet.NotFound || !strings.Contains(err.Error(), words) {
				l.Errorf("%+v: %v", which, err)
			}
		}
	})
}

func TestUnreadyPodsAreNamed(t *testing.T) {
	t.Parallel()
	onSimulatorAndReal(t, func(l *lab) {
		if _, err := l.admin.CoreV1().Namespaces().Create(l.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "unready"}}, metav1.CreateOptions{}); err != nil {
			l.Fatal(err)
		}
		no := false
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: corev1.PodSpec{AutomountServiceAccountToken: &no, Containers: []corev1.Container{{Name: "web", Image: "web"}}}}
		if _, err := l.admin.CoreV1().Pods("unready").Create(l.Context(), pod, metav1.CreateOptions{}); err != nil {
			l.Fatal(err)
		}
		if all, err := l.UnreadyPods(l.Context()); err != nil || !slices.Contains(all, "unready/web") {
			l.Errorf("unready: %v, %v", all, err)
		}
	})
}

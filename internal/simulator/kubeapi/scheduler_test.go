package kubeapi_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestAPodStaysPendingUntilANodeHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		l.startWorkers(c, "w-1", "w-2")
		l.patchNode(c, "w-2", `{"spec":{"unschedulable":true}}`)
		pods := c.CoreV1().Pods("default")
		for _, name := range []string{"first", "second"} {
			limits := corev1.ResourceRequirements{Limits: corev1.ResourceList{"cpu": resource.MustParse("3")}}
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}}
			pod.Spec.Containers = []corev1.Container{{Name: "c", Image: "nginx", Resources: limits}}
			if _, err := pods.Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
		}

		time.Sleep(time.Second)
		second, err := pods.Get(t.Context(), "second", metav1.GetOptions{})
		if err != nil || len(second.Status.Conditions) != 1 {
			t.Fatalf("%+v, %v", second.Status, err)
		}
		const want = "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) were unschedulable. "
		if got := second.Status.Conditions[0]; got.Reason != "Unschedulable" || !strings.HasPrefix(got.Message, want) {
			t.Errorf("the condition is %+v, want %q", got, want)
		}

		load := world.NewLoad(&world.Machine{Spec: world.Spec{Cores: 4, MemoryBytes: 8 << 30}}, time.Now())
		l.startKubelet("w-3", func(k *world.Kubelet) { k.Load = load })
		l.eventually("the pod to load the new node", func() bool { return load.Read().Cores > 1 })
	})
}

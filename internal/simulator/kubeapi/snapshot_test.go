package kubeapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestARestoredClusterHasTheObjectsOfItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		settle := func() { time.Sleep(l.world.RealDuration(2 * time.Minute)) }
		stopLeft, stopStays := l.startKubelet("left", nil), l.startKubelet("stays", nil)
		settle()
		l.patchNode(c, "stays", `{"spec":{"unschedulable":true}}`)
		settle()
		number, before := l.kube.Snapshot("prod"), l.getNode(c, "left")

		stopLeft()
		stopStays()
		if err := c.CoreV1().Nodes().Delete(t.Context(), "left", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		l.patchNode(c, "stays", `{"metadata":{"labels":{"later":"yes"}},"spec":{"unschedulable":false}}`)
		l.startKubelet("stays", func(k *world.Kubelet) { k.TalosVersion = "v1.14.2" })
		stopJoined := l.startKubelet("joined", nil)
		settle()
		watch, err := c.CoreV1().Nodes().Watch(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer watch.Stop()

		l.kube.Restore("prod", number)
		restored := time.Now()
		for range watch.ResultChan() {
		}
		if n := l.getNode(c, "left"); n.ResourceVersion != before.ResourceVersion || time.Since(restored) > time.Second {
			t.Errorf("the watch ended after %s, and the node that left is %v", time.Since(restored), n)
		}
		settle()
		if n := l.getNode(c, "left"); readyCondition(n).Status != corev1.ConditionUnknown {
			t.Errorf("the node that left is %v", readyCondition(n))
		}
		if n := l.getNode(c, "stays"); !n.Spec.Unschedulable || n.Labels["later"] != "" || n.Status.NodeInfo.OSImage != "Talos (v1.14.2)" {
			t.Errorf("the node that stayed is %v", n)
		}
		if l.getNode(c, "joined").Name != "" {
			t.Error("a running kubelet has registered again")
		}
		stopJoined()
		l.startKubelet("joined", nil)
		l.eventually("a new kubelet registers", func() bool { return l.getNode(c, "joined").Name != "" })
	})
}

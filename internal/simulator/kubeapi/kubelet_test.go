package kubeapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestANodeRegistersNotReadyAndTurnsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 20)
		c := l.adminClient()
		l.startKubelet("cp-1", asControlPlane)
		l.eventually("cp-1 registered", func() bool { return l.getNode(c, "cp-1").Name != "" })

		n := l.getNode(c, "cp-1")
		if r := readyCondition(n); r.Status != corev1.ConditionFalse || r.Reason != "KubeletNotReady" {
			t.Errorf("at first Ready is %s %s, want False KubeletNotReady", r.Status, r.Reason)
		}
		if _, there := n.Labels["node-role.kubernetes.io/control-plane"]; there {
			t.Error("the role label is there from the start; Talos adds it later")
		}
		if !hasTaint(n, "node-role.kubernetes.io/control-plane") {
			t.Errorf("no control plane taint from the start: %v", n.Spec.Taints)
		}
		if got := n.Status.NodeInfo.OSImage; got != "Talos (v1.14.1)" {
			t.Errorf("osImage %q", got)
		}

		l.eventually("cp-1 Ready", func() bool { return readyCondition(l.getNode(c, "cp-1")).Status == corev1.ConditionTrue })
		l.eventually("not-ready taint gone", func() bool { return !hasTaint(l.getNode(c, "cp-1"), corev1.TaintNodeNotReady) })
		l.eventually("role label and its owner", func() bool {
			n := l.getNode(c, "cp-1")
			_, role := n.Labels["node-role.kubernetes.io/control-plane"]
			return role && n.Annotations["talos.dev/owned-labels"] == `["node-role.kubernetes.io/control-plane","node.kubernetes.io/exclude-from-external-load-balancers"]`
		})
		l.eventually("static, daemon and DNS pods Running", func() bool {
			pods, err := c.CoreV1().Pods("kube-system").List(t.Context(), metav1.ListOptions{FieldSelector: "status.phase=Running,spec.nodeName=cp-1"})
			return err == nil && len(pods.Items) == 7
		})
		lease, err := c.CoordinationV1().Leases("kube-node-lease").Get(t.Context(), "cp-1", metav1.GetOptions{})
		if err != nil || *lease.Spec.LeaseDurationSeconds != 40 {
			t.Errorf("lease %v, %v", lease.Spec, err)
		}
	})
}

func TestAPowerCutTurnsTheNodeUnknownAfter40Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		stop := l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
		uid := l.getNode(c, "w-1").UID
		stop()
		cut := time.Now()
		l.eventually("w-1 Unknown", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionUnknown })
		if took := time.Since(cut) * 100; took < 35*time.Second {
			t.Errorf("Unknown after %s of the world already", took)
		}
		l.eventually("unreachable taints", func() bool { return hasTaint(l.getNode(c, "w-1"), corev1.TaintNodeUnreachable) })

		l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready again without taints", func() bool {
			n := l.getNode(c, "w-1")
			return readyCondition(n).Status == corev1.ConditionTrue && len(n.Spec.Taints) == 0
		})
		if l.getNode(c, "w-1").UID != uid {
			t.Error("the node came back as another object")
		}
	})
}

func TestARestartWithin40SecondsIsNotNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 50)
		c := l.adminClient()
		stop := l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
		since := readyCondition(l.getNode(c, "w-1")).LastTransitionTime
		stop()
		l.startKubelet("w-1", nil)
		l.eventually("the new kubelet's second boot id", func() bool { return len(l.listEvents(c, "Starting")) == 2 })
		if r := readyCondition(l.getNode(c, "w-1")); r.Status != corev1.ConditionTrue || r.LastTransitionTime != since {
			t.Errorf("Ready changed: %+v", r)
		}
	})
}

func TestShutdownCordonsAndIsNotReadyAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 50)
		c := l.adminClient()
		stop := l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })

		l.kube.NodeShutdown("prod", "w-1", true)
		n := l.getNode(c, "w-1")
		if r := readyCondition(n); r.Status != corev1.ConditionFalse || r.Message != "node is shutting down" {
			t.Errorf("Ready %+v", r)
		}
		if !n.Spec.Unschedulable || n.Annotations["talos.dev/cordoned"] != "true" {
			t.Errorf("unschedulable %v, annotations %v", n.Spec.Unschedulable, n.Annotations)
		}
		stop()
		l.eventually("Unknown", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionUnknown })

		l.startKubelet("w-1", nil)
		l.eventually("Ready and uncordoned", func() bool {
			n := l.getNode(c, "w-1")
			_, marked := n.Annotations["talos.dev/cordoned"]
			return readyCondition(n).Status == corev1.ConditionTrue && !n.Spec.Unschedulable && !marked
		})
	})
}

func TestExternalCordonSurvivesReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		stop := l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
		l.patchNode(c, "w-1", `{"spec":{"unschedulable":true}}`)
		l.kube.NodeShutdown("prod", "w-1", true)
		stop()
		l.startKubelet("w-1", func(k *world.Kubelet) { k.Labels = map[string]string{"seen": "yes"} })
		l.eventually("Talos was there", func() bool { return l.getNode(c, "w-1").Labels["seen"] == "yes" })
		if !l.getNode(c, "w-1").Spec.Unschedulable {
			t.Error("Talos took back a cordon that it did not make")
		}
	})
}

func TestLabelsAndTaintsOfAControlPlaneFollowTheConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		stop := l.startKubelet("cp-1", func(k *world.Kubelet) {
			k.ControlPlane, k.Schedulable = true, true
			k.Labels, k.Taints = map[string]string{"disk": "nvme"}, map[string]string{"dedicated": "db:NoSchedule"}
		})
		l.eventually("label and taint", func() bool {
			n := l.getNode(c, "cp-1")
			return n.Labels["disk"] == "nvme" && hasTaint(n, "dedicated") && n.Annotations["talos.dev/owned-taints"] == `["dedicated"]`
		})
		stop()
		l.startKubelet("cp-1", asControlPlane)
		l.eventually("both gone with the config", func() bool {
			n := l.getNode(c, "cp-1")
			return n.Name != "" && n.Labels["disk"] == "" && !hasTaint(n, "dedicated")
		})
	})
}

func TestADeletedClusterStartsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
		uid := l.getNode(c, "w-1").UID
		l.kube.DeleteCluster("prod")
		l.eventually("w-1 is another object", func() bool { n := l.getNode(c, "w-1"); return n.UID != "" && n.UID != uid })
	})
}

func TestADeletedNodeDoesNotComeBackByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 200)
		c := l.adminClient()
		stop := l.startKubelet("w-1", nil)
		l.startKubelet("w-2", nil)
		l.eventually("both Ready", func() bool {
			return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue && readyCondition(l.getNode(c, "w-2")).Status == corev1.ConditionTrue
		})
		if err := c.CoreV1().Nodes().Delete(t.Context(), "w-1", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		l.eventually("its pods and lease collected", func() bool {
			pods, err := c.CoreV1().Pods("").List(t.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=w-1"})
			_, gone := c.CoordinationV1().Leases("kube-node-lease").Get(t.Context(), "w-1", metav1.GetOptions{})
			return err == nil && len(pods.Items) == 0 && gone != nil
		})
		if l.getNode(c, "w-1").Name != "" {
			t.Error("a running kubelet registered its deleted node again")
		}
		stop()
		l.startKubelet("w-1", nil)
		l.eventually("a new kubelet registers it", func() bool { return l.getNode(c, "w-1").Name != "" })
	})
}

func TestDisconnectedKubeletSendsNoHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		reach := make(chan bool, 1)
		reach <- true
		l.startKubelet("w-1", func(k *world.Kubelet) {
			k.CanReachAPI = func() bool { v := <-reach; reach <- v; return v }
		})
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
		<-reach
		reach <- false
		l.eventually("w-1 Unknown", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionUnknown })
		<-reach
		reach <- true
		l.eventually("w-1 Ready again", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
	})
}

func TestTheCloudControllerDeletesTheNodeOfAMachineThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		l.kube.SetCloudController(true)
		l.world.AddMachine(world.Spec{Kind: world.Cloud, Number: 1, Name: "silent"})
		m := l.world.AddMachine(world.Spec{Kind: world.Cloud, Number: 2, Name: "gone"})
		stopSilent, stopGone := l.startKubelet("silent", nil), l.startKubelet("gone", nil)
		l.eventually("a provider ID", func() bool { return l.getNode(c, "gone").Spec.ProviderID == "hcloud://2" })
		stopSilent()
		l.eventually("silent Unknown", func() bool { return readyCondition(l.getNode(c, "silent")).Status == corev1.ConditionUnknown })
		stopGone()
		l.world.RemoveMachine(m)
		l.eventually("the Node deleted", func() bool { return l.getNode(c, "gone").Name == "" })
		if l.getNode(c, "silent").Name == "" {
			t.Error("the Node of a machine that exists is deleted")
		}
	})
}

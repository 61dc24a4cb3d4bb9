package kubeapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestOneRefusedChangeBlocksAllChangesOfAWorker(t *testing.T) {
	const taint = `{"spec":{"taints":[{"key":"pool","value":"db","effect":"NoSchedule"}]}}`
	tainted := func(k *world.Kubelet) { k.Taints = map[string]string{"pool": "db:NoSchedule"} }
	joinsTainted := func(k *world.Kubelet) {
		tainted(k)
		k.JoinTaints = []world.Taint{{Key: "pool", Value: "db", Effect: "NoSchedule"}}
	}
	plain := func(*world.Kubelet) {}
	for _, c := range []struct {
		why           string
		before, after func(*world.Kubelet)
		remedy        string // an admin's patch
	}{
		{"a new taint", plain, tainted, taint},
		{"a taint that is taken away", joinsTainted, plain, `{"spec":{"taints":null}}`},
		{"a reserved label", plain, func(k *world.Kubelet) { k.Labels["node-role.kubernetes.io/db"] = "" }, `{"metadata":{"labels":{"node-role.kubernetes.io/db":""}}}`},
	} {
		t.Run(c.why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 100)
				admin := l.adminClient()
				run := func(rack string, change func(*world.Kubelet)) func() {
					return l.startKubelet("w-1", func(k *world.Kubelet) {
						k.Labels, k.Annotations = map[string]string{"rack": rack}, map[string]string{"rack": rack}
						change(k)
					})
				}
				has := func(rack string) bool {
					n := l.getNode(admin, "w-1")
					return n.Labels["rack"] == rack && n.Annotations["rack"] == rack
				}
				stop := run("a", c.before)
				l.eventually("the first config is in effect", func() bool { return has("a") })
				stop()

				stop = run("b", c.after)
				time.Sleep(l.world.RealDuration(3 * time.Minute))
				if refused := l.kube.NodeShutdown("prod", "w-1", true); !refused || !has("a") || l.getNode(admin, "w-1").Spec.Unschedulable {
					t.Fatalf("cordon refused: %v; the node is %v", refused, l.getNode(admin, "w-1"))
				}
				stop()

				run("b", c.after)
				time.Sleep(l.world.RealDuration(time.Minute))
				l.patchNode(admin, "w-1", c.remedy)
				l.eventually("the second config is in effect", func() bool { return has("b") })
			})
		})
	}
}

func TestAKubeletSetsItsLabelsAndTaintsOnlyWhenItRegisters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		admin := l.adminClient()
		for _, key := range []string{"first", "second"} {
			stop := l.startKubelet("w-1", func(k *world.Kubelet) {
				k.JoinLabels, k.JoinTaints = map[string]string{key: "yes"}, []world.Taint{{Key: key, Effect: "NoSchedule"}}
			})
			time.Sleep(l.world.RealDuration(time.Minute))
			stop()
		}
		if n := l.getNode(admin, "w-1"); n.Labels["first"] == "" || !hasTaint(n, "first") || n.Labels["second"] != "" || hasTaint(n, "second") {
			t.Errorf("labels %v, taints %v", n.Labels, n.Spec.Taints)
		}
	})
}

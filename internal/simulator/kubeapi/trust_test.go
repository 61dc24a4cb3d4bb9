package kubeapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestAKubeletAndItsAPIServerMustAcceptEachOther(t *testing.T) {
	for _, c := range []struct {
		why, server, authority, trusts string
		want                           corev1.ConditionStatus
	}{
		{"both accept", "cp-2", "old", "old new", corev1.ConditionTrue},
		{"only another API server accepts its certificate", "cp-3", "old", "old new", corev1.ConditionUnknown},
		{"it does not trust the API server", "cp-2", "old", "old", corev1.ConditionUnknown},
	} {
		t.Run(c.why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 100)
				admin := l.adminClient()
				l.startServerWith(world.APIServer{Node: "cp-2", IssuerCA: []byte("new"), AcceptedCAs: []byte("old new")}, "10.0.0.12:6443")
				l.startServerWith(world.APIServer{Node: "cp-3", IssuerCA: []byte("new"), AcceptedCAs: []byte("new")}, "10.0.0.13:6443")
				stop := l.startKubelet("w-1", nil)
				l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(admin, "w-1")).Status == corev1.ConditionTrue })
				stop()

				l.startKubelet("w-1", func(k *world.Kubelet) {
					k.IssuerCA, k.TrustedCAs, k.APIServerNode = []byte(c.authority), []byte(c.trusts), func() string { return c.server }
				})
				time.Sleep(l.world.RealDuration(2 * time.Minute))
				if got := readyCondition(l.getNode(admin, "w-1")).Status; got != c.want {
					t.Errorf("Ready is %s, want %s", got, c.want)
				}
			})
		})
	}
}

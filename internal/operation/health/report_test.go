// Thousands of post-quantum handshakes would cost time and test nothing of ours.
//
//go:debug tlsmlkem=0

package health_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
)

// The cluster is inspected before it runs, while it runs, and while one machine is unreachable.
func TestAClusterReportListsUnreachableNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		before, err := health.Inspect(t.Context(), l.Ops, c.Name)
		if err != nil || len(before.Nodes) != 0 || !strings.Contains(before.Kubernetes.Problem, "not bootstrapped") {
			t.Errorf("before anything is installed: %+v, %v", before, err)
		}
		l.BootNodes(t, "control-plane-1", "worker-1")
		report, err := health.Inspect(t.Context(), l.Ops, c.ID)
		if err != nil || len(report.Nodes) != 2 {
			t.Fatalf("it tells of %d nodes, %v", len(report.Nodes), err)
		}
		plane, worker := report.Nodes[0], report.Nodes[1]
		if plane.Problem != "" || worker.Problem != "" || plane.Talos != c.TalosVersion || plane.Etcd != "Running" || worker.Etcd != "" {
			t.Errorf("the nodes say %+v and %+v", plane, worker)
		}
		if len(report.Members) != 1 || report.Members[0].ServerID != plane.Server.ID || report.Members[0].State != "Running" || !slices.Equal(report.Members[0].SeenBy, []string{"control-plane-1"}) {
			t.Errorf("etcd's members are %+v", report.Members)
		}
		known := func(n health.KubeNode) bool {
			return n.Ready && n.ServerID != "" && n.Kubelet == c.KubernetesVersion
		}
		if k := report.Kubernetes; k.Problem != "" || k.Version != c.KubernetesVersion || len(k.Nodes) != 2 || !known(k.Nodes[0]) || !known(k.Nodes[1]) {
			t.Errorf("Kubernetes says %+v", k)
		}
		l.Machine(t, "worker-1").CutPower()
		if report, err = health.Inspect(t.Context(), l.Ops, c.ID); err != nil || report.Nodes[0].Problem != "" || report.Nodes[1].Problem == "" {
			t.Errorf("with a dark worker: %+v, %v", report.Nodes, err)
		}
		if _, err := health.Inspect(t.Context(), l.Ops, "nobody"); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("no cluster: %v", err)
		}
	})
}

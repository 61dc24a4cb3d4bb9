package adopt_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func TestADistantClusterIsAdopted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		uc := newUnmanagedCluster(t, "v1.13.9", manualPatch)
		uc.TalosLatency.Store(int64(operationtest.LongLatency))
		if _, err := uc.adopt(t, adopt.ClusterOptions{Talosconfig: string(uc.talosconfig())}); err != nil {
			t.Fatal(err)
		}
		report, err := health.Inspect(t.Context(), uc.Ops, "home")
		if err != nil || len(report.Nodes) != 4 {
			t.Fatalf("got %d nodes: %v", len(report.Nodes), err)
		}
		for _, n := range report.Nodes {
			if disk := n.Server.Assignment.InstallDisk; n.Problem != "" || disk == "" {
				t.Errorf("%s has the disk %q and the problem %q", n.Server.Name, disk, n.Problem)
			}
		}
	})
}

// At this latency, each query takes less than a probe's timeout, but all of them together take more.
func TestSlowNodesAreIdentified(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		uc := newUnmanagedCluster(t, "v1.13.9", manualPatch)
		uc.TalosLatency.Store(int64(500 * time.Millisecond))
		result, err := uc.adopt(t, adopt.ClusterOptions{Talosconfig: string(uc.talosconfig())})
		if err != nil || len(result.Nodes) != 4 {
			t.Fatalf("got %d nodes: %v", len(result.Nodes), err)
		}
		cluster, err := uc.Store.Cluster(t.Context(), "home")
		if err != nil {
			t.Fatal(err)
		}
		// Adoption without a talosconfig finds its nodes this way.
		for _, want := range result.Nodes {
			got, err := uc.Ops.IdentifyNode(t.Context(), &cluster, want.Server)
			if err != nil || got.Hostname != want.Hostname || got.Role != want.Role {
				t.Errorf("%s: got %+v, %v; want %s %s", want.Server.Name, got, err, want.Role, want.Hostname)
			}
		}
	})
}

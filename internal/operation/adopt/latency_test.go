package adopt_test

import (
	"testing"
	"testing/synctest"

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

package rollout_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// BenchmarkRolloutPlan plans a roll-out over 1,000 nodes. It queries each node's running state, and asks Kubernetes which pods
// can be evicted.
func BenchmarkRolloutPlan(b *testing.B) {
	names := append([]string(nil), operationtest.SmallNames[:3]...)
	for i := range 997 {
		names = append(names, fmt.Sprintf("worker-%d", i+1))
	}
	l := operationtest.NewSmallWithServers(b, names)
	for b.Loop() {
		begun := time.Now()
		f, err := l.Ops.DryRun(b.Context(), verb.RebootCluster.Kind, "prod", nil)
		if err != nil || f.Problem != nil || f.Question.Text == "" {
			b.Fatalf("%v, %v, %q", err, f.Problem, f.Question.Text)
		}
		b.ReportMetric(time.Since(begun).Seconds(), "s-plan-of-1000(<2)")
	}
}

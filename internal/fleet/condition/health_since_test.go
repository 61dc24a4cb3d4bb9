package condition_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

func TestOnlyAnUnhealthyNodeRestartsTheHealthyTime(t *testing.T) {
	start := time.Now()
	c := fleet.Cluster{BootstrappedAt: start}
	first := fleet.Server{State: fleet.Ready, StateSince: start}
	check := func(state fleet.State, after time.Duration) time.Duration {
		added := fleet.Server{State: state, StateSince: start.Add(after)}
		c.Health.NodesSince = condition.NodesHealthySince(c.Health.NodesSince, added.StateSince, []fleet.Server{first, added})
		node := condition.Node{Role: fleet.ControlPlane, State: state, Condition: condition.OfServer(added, nil)}
		return condition.OfCluster(c, []condition.Node{node}).Since.Sub(start)
	}

	c.Health.NodesSince = condition.NodesHealthySince(time.Time{}, start, []fleet.Server{first})
	if got := check(fleet.Ready, time.Hour); got != 0 {
		t.Errorf("a new node moved the time by %s", got)
	}
	check(fleet.Unhealthy, 2*time.Hour)
	if got := check(fleet.Ready, 3*time.Hour); got != 3*time.Hour {
		t.Errorf("a recovery after 3h moved the time by %s", got)
	}
	removal := start.Add(4 * time.Hour)
	if got := condition.NodesHealthySince(time.Time{}, removal, []fleet.Server{first}); !got.Equal(removal) {
		t.Errorf("after the removal of a dead node, the cluster is healthy since %s", got)
	}
}

package cloud_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAPausedPoolNeitherRepairsNorDeletes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(2))
		l.settle("2 of 2")

		l.set(client.WorkerGroupChange{Pause: true})
		l.hang("prod-worker-1", false)
		l.pass(20 * time.Minute)
		if g := l.group(); g.Ready != 1 || !g.Paused || g.NeedsPerson {
			t.Fatalf("while paused: %+v", g)
		}
		if plan := l.set(client.WorkerGroupChange{Count: new(2)}); plan.Change.Monthly != "" {
			t.Errorf("resuming needs new consent to the cost: %v", plan.Does)
		}
		l.settle("2 of 2")

		_, err := l.Pools.Set(ctx, "ada", "prod", "", client.WorkerGroupChange{Delete: true})
		if fleet.KindOf(err) != fleet.Refused {
			t.Fatalf("deleting without naming the servers: %v", err)
		}
		l.set(client.WorkerGroupChange{Delete: true})
		l.set(client.WorkerGroupChange{Pause: true})
		l.pass(20 * time.Minute)
		if g := l.group(); len(g.Members) != 1 {
			t.Fatalf("only the running removal may finish: %+v", g)
		}

		if plan := l.set(client.WorkerGroupChange{Count: new(0)}); len(plan.Change.Remove) != 1 {
			t.Errorf("resuming does not name the server that it deletes: %v", plan.Does)
		}
		l.passUntil("the end of the pool", func() bool {
			all, err := l.Pools.List(ctx, "prod")
			return err == nil && len(all) == 0
		})
		l.wantLedger("-1 -2")
	})
}

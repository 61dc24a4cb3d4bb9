package rollout

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// mayWork says whether the next node may begin now, by the policy that has ordered the roll-out: only in a maintenance window, and only so many nodes
// in one. A person may have it go on at any time.
func (w *walk) mayWork(ctx context.Context) (bool, error) {
	if w.run.Operation().Actor != fleet.PolicyActor || w.wish.Free != "" {
		return true, nil
	}
	p, err := w.c.ops.Store.Policy(ctx, w.in.Cluster.ID)
	if err != nil {
		return false, err
	}
	now := w.c.ops.Now()
	window, found := p.NextWindow(now)
	if !found || p.Channel == fleet.NoChannel || p.Channel == fleet.PinnedChannel {
		w.against, w.again = "somebody to resume it: the policy is off", w.c.ops.Paced(pausedLook)
		return false, nil
	}
	if n := &w.r.Night; !n.From.Equal(window.From) {
		n.From, n.Nodes = window.From, 0
	}
	why := ""
	if window.Contains(now) {
		if p.Nodes == 0 || w.r.Night.Nodes < p.Nodes {
			return true, nil
		}
		why = ": this one has had " + CountNodes(w.r.Night.Nodes)
		if window, found = p.NextWindow(window.To); !found {
			w.against, w.again = "somebody to resume it: there is no other maintenance window", w.c.ops.Paced(pausedLook)
			return false, nil
		}
	}
	w.against = "the maintenance window on " + fleet.FormatDayAndTime(window.From) + why
	w.again = min(max(window.From.Sub(now), time.Second), w.c.ops.Paced(pausedLook))
	return false, nil
}

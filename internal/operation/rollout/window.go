package rollout

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// isAllowedByWindow reports whether the policy that started the roll-out lets the next node start now: only in a maintenance
// window, and up to its limit of nodes per window. A person can override that at any time.
func (sc *scheduler) isAllowedByWindow(ctx context.Context) (bool, error) {
	if sc.run.Operation().Actor != fleet.PolicyActor || sc.control.WindowOverriddenBy != "" {
		return true, nil
	}
	p, err := sc.c.ops.Store.Policy(ctx, sc.req.Cluster.ID)
	if err != nil {
		return false, err
	}
	now := sc.c.ops.Now()
	window, found := p.NextWindow(now)
	if !found || p.Channel == fleet.NoChannel || p.Channel == fleet.PinnedChannel {
		sc.waitingFor, sc.pollInterval = "somebody to resume it: the policy is off", sc.c.ops.Paced(pausedPollInterval)
		return false, nil
	}
	if usage := &sc.state.Window; !usage.From.Equal(window.From) {
		usage.From, usage.NodesStarted = window.From, 0
	}
	why := ""
	if window.Contains(now) {
		if p.Nodes == 0 || sc.state.Window.NodesStarted < p.Nodes {
			return true, nil
		}
		why = ": this one has had " + FormatNodeCount(sc.state.Window.NodesStarted)
		if window, found = p.NextWindow(window.To); !found {
			sc.waitingFor, sc.pollInterval = "somebody to resume it: there is no other maintenance window", sc.c.ops.Paced(pausedPollInterval)
			return false, nil
		}
	}
	sc.waitingFor = "the maintenance window on " + fleet.FormatDayAndTime(window.From) + why
	sc.pollInterval = min(max(window.From.Sub(now), time.Second), sc.c.ops.Paced(pausedPollInterval))
	return false, nil
}

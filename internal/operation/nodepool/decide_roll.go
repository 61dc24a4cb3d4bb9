package nodepool

import (
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A roll stores only the members that may be deleted. Each check derives its step from the pool's size, so it needs no
// recovery after a crash:
//
//	count members, all new ones Ready    order one more
//	one more, all new ones Ready         add an old one to the removals
//	a member is joining or leaving       wait

// rollMayAdvance reports whether a roll is active, and no member is joining or leaving.
func (f facts) rollMayAdvance() bool {
	return f.group.Roll.Active() && !slices.ContainsFunc(f.members, func(m memberFacts) bool {
		return m.State == client.MemberLeaving || m.Order.State.IsUnfinished()
	})
}

// decideOnRoll adds the next step of a roll to d, which orders and repairs nothing.
func decideOnRoll(f facts, d decision) decision {
	old := lists.Filter(f.members, func(m memberFacts) bool { return f.group.Roll.Includes(m.ID) })
	if len(old) == 0 || !f.rollMayAdvance() || d.hold.Reason != "" {
		return d
	}
	switch awaited := rollAwaits(f); {
	case awaited != "":
		d.hold = fleet.GroupHold{Reason: "waiting for " + awaited, Transient: true}
	case f.group.Missing(f.orders) < 0:
		down := slices.IndexFunc(old, func(m memberFacts) bool { return m.State != client.MemberReady })
		d.retire = old[max(0, down)].ID
	case len(f.detached) > 0:
		d.hold = detachedHold(f)
	default:
		if d.hold = orderHold(f); d.hold.Reason == "" {
			d.order, d.surge = 1, 1
		}
	}
	return d
}

// rollAwaits returns what must happen before a roll orders or removes a server, or "".
func rollAwaits(f facts) string {
	switch {
	case !f.seesCluster:
		return "all control planes to be healthy"
	case f.isBusy:
		return "another operation on the cluster"
	case f.replacement.ID != "" && !f.replacement.State.IsFinal():
		return "auto-repair"
	}
	for _, m := range f.members {
		if takesPods := m.State == client.MemberReady && m.heldBy == untouched; !takesPods && !f.group.Roll.Includes(m.ID) {
			return m.Name + " to be Ready and schedulable"
		}
	}
	return ""
}

// failedRollHold stops a roll at its first failure, because the new settings may be the cause.
func failedRollHold(f facts, failed memberFacts) fleet.GroupHold {
	g, cluster := f.group, f.cluster.Name
	return fleet.GroupHold{
		Reason: "the roll has stopped: " + failed.Name + " has not joined", NeedsPerson: true,
		Hint: fleet.Advicef("see why: %s\nTo continue with another server: %s\nTo cancel the roll: %s",
			fleet.Command("server orders", ""),
			g.Command("scale", cluster, "--count", fmt.Sprint(g.Count), "--remove", failed.Name),
			g.Command("update", cluster, "--cancel-roll")),
	}
}

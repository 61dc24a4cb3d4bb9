package robot

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetVSwitch implements provider.Driver. Robot allows 100 changes an hour, and rejects a change while another runs on the same
// vSwitch or server. Servers are therefore moved together: first all leave the wrong vSwitches, then all join at once.
func (d *Driver) SetVSwitch(ctx context.Context, ids []string, vswitch string) (done []string, err error) {
	wantID := int64(0)
	if vswitch != "" {
		if wantID, err = strconv.ParseInt(vswitch, 10, 64); err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%q is not a vSwitch number", vswitch)
		}
	}
	servers := make([]int64, len(ids))
	for i, id := range ids {
		if servers[i], err = parseServerNumber(id); err != nil {
			return nil, err
		}
	}
	plan, err := d.planMoves(ctx, servers, wantID)
	if err != nil {
		return nil, err
	}
	for i, n := range servers {
		if slices.Contains(plan.done, n) {
			done = append(done, ids[i])
		}
	}
	return done, d.startMoves(ctx, plan, wantID)
}

// movePlan is the remaining work to get servers into one vSwitch.
type movePlan struct {
	done       []int64           // already in the wanted vSwitch
	leave      map[int64][]int64 // by their current vSwitch
	join       []int64
	inProgress string // describes a change that is already running, or ""
}

// planMoves reads which vSwitch each server is in. A server that failed to join is removed and then retried. It stops reading at
// a vSwitch that Robot is changing; since the wanted one comes first and cancelled ones last, that saves most calls.
func (d *Driver) planMoves(ctx context.Context, servers []int64, wantID int64) (plan movePlan, err error) {
	all, err := d.api.VSwitches(ctx)
	if err != nil {
		return plan, err
	}
	if wantID != 0 && !slices.ContainsFunc(all, func(v VSwitch) bool { return v.ID == wantID }) {
		return plan, fleet.Errorf(fleet.NotFound, "the account has no vSwitch %d", wantID).
			WithHint("`%s` refreshes the vSwitches", fleet.Command("server sync", ""))
	}

	slices.SortStableFunc(all, func(a, b VSwitch) int { return cmp.Compare(a.readPriority(wantID), b.readPriority(wantID)) })
	plan.leave = map[int64][]int64{}
	inVSwitch := map[int64]bool{}
	for _, v := range all {
		if v, err = d.api.VSwitch(ctx, v.ID); err != nil {
			return plan, err
		}
		concerned := v.ID == wantID
		for _, n := range servers {
			member, isMember := v.Member(n)
			switch {
			case !isMember:
				continue
			case v.ID == wantID && member.Status == "ready":
				plan.done = append(plan.done, n)
			case member.isSettled():
				plan.leave[v.ID] = append(plan.leave[v.ID], n)
			}
			inVSwitch[n], concerned = true, true
		}
		if concerned && slices.ContainsFunc(v.Members, func(o VSwitchMember) bool { return !o.isSettled() }) {
			plan.inProgress = "vSwitch " + strconv.FormatInt(v.ID, 10) + " is being changed"
			return plan, nil
		}
	}

	for _, n := range servers {
		if !inVSwitch[n] && wantID == 0 {
			plan.done = append(plan.done, n)
		} else if !inVSwitch[n] {
			plan.join = append(plan.join, n)
		}
	}
	return plan, nil
}

// readPriority ranks the wanted vSwitch first and cancelled ones last.
func (v VSwitch) readPriority(wantID int64) int {
	switch {
	case v.ID == wantID:
		return 0
	case !v.Cancelled:
		return 1
	}
	return 2
}

// startMoves starts the next changes. No server joins while others are still leaving, so that all join together.
func (d *Driver) startMoves(ctx context.Context, plan movePlan, wantID int64) error {
	switch {
	case plan.inProgress != "":
		return inProgressError(plan.inProgress)
	case len(plan.leave) > 0:
		for v, servers := range plan.leave {
			if err := d.api.LeaveVSwitch(ctx, v, servers...); err != nil {
				return wrapf(err, "remove servers %v from vSwitch %d", servers, v)
			}
		}
		return inProgressError("servers are being removed from another vSwitch")
	case len(plan.join) > 0:
		if err := d.api.JoinVSwitch(ctx, wantID, plan.join...); err != nil {
			return wrapf(err, "add servers %v to vSwitch %d", plan.join, wantID)
		}
		return inProgressError("servers are being added to vSwitch " + strconv.FormatInt(wantID, 10))
	}
	return nil
}

// inProgressError returns the Conflict error for a change that Robot is still working on, which takes 10 to 120 s.
func inProgressError(description string) error {
	return fleet.Errorf(fleet.Conflict, "%s", description).WithHint("Robot can take up to two minutes: check again")
}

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
	want := int64(0)
	if vswitch != "" {
		if want, err = strconv.ParseInt(vswitch, 10, 64); err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%q is not the number of a vSwitch", vswitch)
		}
	}
	servers := make([]int64, len(ids))
	for i, id := range ids {
		if servers[i], err = parseServerNumber(id); err != nil {
			return nil, err
		}
	}
	m, err := d.planMoves(ctx, servers, want)
	if err != nil {
		return nil, err
	}
	for i, n := range servers {
		if slices.Contains(m.done, n) {
			done = append(done, ids[i])
		}
	}
	return done, d.startMoves(ctx, m, want)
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
func (d *Driver) planMoves(ctx context.Context, servers []int64, want int64) (m movePlan, err error) {
	all, err := d.api.VSwitches(ctx)
	if err != nil {
		return m, err
	}
	if want != 0 && !slices.ContainsFunc(all, func(v VSwitch) bool { return v.ID == want }) {
		return m, fleet.Errorf(fleet.NotFound, "the account has no vSwitch %d", want).
			WithHint("`%s` reads the vSwitches again", fleet.Command("server sync", ""))
	}

	slices.SortStableFunc(all, func(a, b VSwitch) int { return cmp.Compare(a.readOrder(want), b.readOrder(want)) })
	m.leave = map[int64][]int64{}
	in := map[int64]bool{}
	for _, v := range all {
		if v, err = d.api.VSwitch(ctx, v.ID); err != nil {
			return m, err
		}
		concerned := v.ID == want
		for _, n := range servers {
			member, is := v.Member(n)
			switch {
			case !is:
				continue
			case v.ID == want && member.Status == "ready":
				m.done = append(m.done, n)
			case member.isSettled():
				m.leave[v.ID] = append(m.leave[v.ID], n)
			}
			in[n], concerned = true, true
		}
		if concerned && slices.ContainsFunc(v.Members, func(o VSwitchMember) bool { return !o.isSettled() }) {
			m.inProgress = "vSwitch " + strconv.FormatInt(v.ID, 10) + " is being changed"
			return m, nil
		}
	}

	for _, n := range servers {
		if !in[n] && want == 0 {
			m.done = append(m.done, n)
		} else if !in[n] {
			m.join = append(m.join, n)
		}
	}
	return m, nil
}

// readOrder ranks the wanted vSwitch first and cancelled ones last.
func (v VSwitch) readOrder(want int64) int {
	switch {
	case v.ID == want:
		return 0
	case !v.Cancelled:
		return 1
	}
	return 2
}

// startMoves starts the next changes. No server joins while others are still leaving, so that all join together.
func (d *Driver) startMoves(ctx context.Context, m movePlan, want int64) error {
	switch {
	case m.inProgress != "":
		return inProgressError(m.inProgress)
	case len(m.leave) > 0:
		for v, servers := range m.leave {
			if err := d.api.LeaveVSwitch(ctx, v, servers...); err != nil {
				return wrapf(err, "take servers %v out of vSwitch %d", servers, v)
			}
		}
		return inProgressError("servers are being taken out of another vSwitch")
	case len(m.join) > 0:
		if err := d.api.JoinVSwitch(ctx, want, m.join...); err != nil {
			return wrapf(err, "put servers %v into vSwitch %d", m.join, want)
		}
		return inProgressError("servers are being put into vSwitch " + strconv.FormatInt(want, 10))
	}
	return nil
}

// inProgressError returns the Conflict error for a change that Robot is still working on, which takes 10 to 120 s.
func inProgressError(what string) error {
	return fleet.Errorf(fleet.Conflict, "%s", what).WithHint("Robot works on it, up to two minutes: look again")
}

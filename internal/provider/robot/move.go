package robot

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetVSwitch implements provider.Driver. Robot allows 100 changes an hour, and refuses one while another runs at the same
// vSwitch or server: servers are moved together. First they leave where they are not to be, then all enter at once.
func (d *Driver) SetVSwitch(ctx context.Context, ids []string, vswitch string) (there []string, err error) {
	want := int64(0)
	if vswitch != "" {
		if want, err = strconv.ParseInt(vswitch, 10, 64); err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%q is not the number of a vSwitch", vswitch)
		}
	}
	servers := make([]int64, len(ids))
	for i, id := range ids {
		if servers[i], err = number(id); err != nil {
			return nil, err
		}
	}
	m, err := d.look(ctx, servers, want)
	if err != nil {
		return nil, err
	}
	for i, n := range servers {
		if slices.Contains(m.there, n) {
			there = append(there, ids[i])
		}
	}
	return there, d.move(ctx, m, want)
}

// moves are what is left to do for servers that are to be in one vSwitch.
type moves struct {
	there  []int64           // where they are to be
	leave  map[int64][]int64 // by the vSwitch that they are in
	enter  []int64
	during string // what runs already, ""
}

// look says where the servers are. One that failed to enter a vSwitch is taken out, then tried again. While Robot works on a change,
// the vSwitches behind it are not read: with the wanted one first and those that end last, that is most of them.
func (d *Driver) look(ctx context.Context, servers []int64, want int64) (m moves, err error) {
	all, err := d.api.VSwitches(ctx)
	if err != nil {
		return m, err
	}
	if want != 0 && !slices.ContainsFunc(all, func(v VSwitch) bool { return v.ID == want }) {
		return m, fleet.Errorf(fleet.NotFound, "the account has no vSwitch %d", want).
			WithHint("`%s` reads the vSwitches again", fleet.Command("server sync", ""))
	}

	slices.SortStableFunc(all, func(a, b VSwitch) int { return cmp.Compare(a.rank(want), b.rank(want)) })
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
				m.there = append(m.there, n)
			case member.settled():
				m.leave[v.ID] = append(m.leave[v.ID], n)
			}
			in[n], concerned = true, true
		}
		if concerned && slices.ContainsFunc(v.Members, func(o VSwitchMember) bool { return !o.settled() }) {
			m.during = "vSwitch " + strconv.FormatInt(v.ID, 10) + " is being changed"
			return m, nil
		}
	}

	for _, n := range servers {
		if !in[n] && want == 0 {
			m.there = append(m.there, n)
		} else if !in[n] {
			m.enter = append(m.enter, n)
		}
	}
	return m, nil
}

// rank is when a vSwitch is read.
func (v VSwitch) rank(want int64) int {
	switch {
	case v.ID == want:
		return 0
	case !v.Cancelled:
		return 1
	}
	return 2
}

// move begins the next changes. Nobody enters while others still leave: they go in together.
func (d *Driver) move(ctx context.Context, m moves, want int64) error {
	switch {
	case m.during != "":
		return underWay(m.during)
	case len(m.leave) > 0:
		for v, servers := range m.leave {
			if err := d.api.LeaveVSwitch(ctx, v, servers...); err != nil {
				return during(err, "take servers %v out of vSwitch %d", servers, v)
			}
		}
		return underWay("servers are being taken out of another vSwitch")
	case len(m.enter) > 0:
		if err := d.api.JoinVSwitch(ctx, want, m.enter...); err != nil {
			return during(err, "put servers %v into vSwitch %d", m.enter, want)
		}
		return underWay("servers are being put into vSwitch " + strconv.FormatInt(want, 10))
	}
	return nil
}

// underWay is what a look returns while Robot works on a change: it takes 10 to 120 s.
func underWay(what string) error {
	return fleet.Errorf(fleet.Conflict, "%s", what).WithHint("Robot works on it, up to two minutes: look again")
}

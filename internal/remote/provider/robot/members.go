package robot

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// memberReadTimes remembers when the members of each vSwitch were read, so that listings rotate through them.
type memberReadTimes struct {
	mu     sync.Mutex
	readAt map[int64]time.Time
}

// oldestFirst returns the vSwitches sorted by when their members were last read.
func (m *memberReadTimes) oldestFirst(all []VSwitch) []VSwitch {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(all), func(a, b VSwitch) int { return m.readAt[a.ID].Compare(m.readAt[b.ID]) })
}

func (m *memberReadTimes) markRead(id int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readAt == nil {
		m.readAt = map[int64]time.Time{}
	}
	m.readAt[id] = time.Now()
}

// addVSwitches adds the vSwitches that are not cancelled to a listing, and as many of their members as the budget allows.
func (d *Driver) addVSwitches(ctx context.Context, l *provider.Listing) error {
	all, err := d.api.VSwitches(ctx)
	if kind := fleet.KindOf(err); kind == fleet.Forbidden || kind == fleet.Exhausted {
		l.VSwitchesUnknown = true
		return nil
	}
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(v VSwitch) bool { return v.Cancelled })
	members, err := d.readMembers(ctx, all)
	if err != nil {
		return err
	}

	vswitchOf := map[string]string{}
	for _, v := range all {
		id := strconv.FormatInt(v.ID, 10)
		l.VSwitches = append(l.VSwitches, fleet.VSwitch{ProviderID: id, Name: v.Name, VLAN: v.VLAN})
		if _, read := members[v.ID]; !read {
			l.UnreadVSwitches = append(l.UnreadVSwitches, id)
		}
		for _, m := range members[v.ID] {
			vswitchOf[strconv.FormatInt(m.Number, 10)] = id
		}
	}
	for i, s := range l.Servers {
		l.Servers[i].VSwitch = vswitchOf[s.ProviderID]
	}
	return nil
}

// readMembers returns the members by vSwitch, at one call each. It omits the vSwitches for which no call was left.
func (d *Driver) readMembers(ctx context.Context, all []VSwitch) (map[int64][]VSwitchMember, error) {
	members := map[int64][]VSwitchMember{}
	if !d.listMembers {
		return members, nil
	}
	for _, v := range d.memberReads.oldestFirst(all) {
		var detailed VSwitch
		err := d.takeMemberListBudget(ctx)
		if err == nil {
			detailed, err = d.api.VSwitch(ctx, v.ID)
		}
		kind := fleet.KindOf(err)
		if kind == fleet.Exhausted || kind == fleet.Forbidden {
			break
		}
		if err != nil && kind != fleet.NotFound { // a vSwitch that was deleted meanwhile has no members
			return nil, err
		}
		members[v.ID] = detailed.Members
		d.memberReads.markRead(v.ID)
	}
	return members, nil
}

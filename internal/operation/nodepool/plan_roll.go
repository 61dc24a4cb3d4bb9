package nodepool

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// planRoll chooses the members that a roll replaces. Repeating the request continues a roll. So does resuming its pool,
// which needs consent again, because the disks may have gained data since.
func (p *Plan) planRoll() {
	roll := &p.group.Roll
	roll.Members = lists.Filter(roll.Members, func(id string) bool {
		return !slices.ContainsFunc(p.removed, func(m Member) bool { return m.ID == id })
	})
	if !p.request.Roll && !p.resumes() {
		return
	}

	if startsOver := !p.isRolling() || p.changesOffer() || p.changesRefs(); p.request.Roll && startsOver {
		*roll = fleet.GroupRoll{}
		for _, member := range p.staying {
			if member.Order.ID != "" { // any other server would still be billed, beside its successor
				roll.Members = append(roll.Members, member.ID)
			}
		}
	}
	p.rolled = lists.Filter(p.staying, func(m Member) bool { return roll.Includes(m.ID) })
}

// checkVolumesCanFollow refuses a roll that would strand pods: a volume attaches only to servers in its own location.
func (p *Plan) checkVolumesCanFollow(ctx context.Context, driver provider.Driver) error {
	moving := lists.Filter(p.rolled, func(m Member) bool {
		return m.Server.ID != "" && !slices.Contains(p.group.Locations, m.location())
	})
	project, ok := driver.(provider.ResourceDriver)
	if !ok || len(moving) == 0 {
		return nil
	}
	resources, err := project.Resources(ctx)
	for _, r := range resources {
		i := slices.IndexFunc(moving, func(m Member) bool { return m.Server.ProviderID == r.ServerID })
		if r.Kind == provider.Volume && i >= 0 {
			return fleet.Errorf(fleet.Refused, "%s uses %s, which cannot leave %s", moving[i].Name, r.Title(), r.Location).
				WithHint("keep %s among the pool's locations, or first copy its data to a volume elsewhere and delete its claim", r.Location)
		}
	}
	return err
}

func (p *Plan) findLargerType(catalog provider.Catalog) string {
	next, _ := catalog.FindType(p.group.Type) // planPrice has checked it
	for _, m := range p.rolled {
		old, _ := catalog.FindType(m.serverType()) // zero if it is no longer sold
		if old.Cores > next.Cores || old.MemoryGB > next.MemoryGB {
			return old.Name
		}
	}
	return ""
}

// isRolling reports whether the roll will remove one of the staying members.
func (p *Plan) isRolling() bool {
	return slices.ContainsFunc(p.staying, func(m Member) bool { return p.group.Roll.Includes(m.ID) })
}

func (p *Plan) cancelRoll() {
	g := &p.group
	g.Removals = lists.Filter(g.Removals, func(r fleet.GroupRemoval) bool { return !g.Roll.Includes(r.MemberID) })
	g.Roll = fleet.GroupRoll{}
	if !g.Hold.Paused {
		g.Hold = fleet.GroupHold{}
	}
}

func (p *Plan) checkRollConsent() error {
	for _, m := range p.rolled {
		if !slices.Contains(p.request.Replace, m.Name) {
			return fleet.Errorf(fleet.Refused, "the roll would delete %s, but the request does not confirm this", m.Name).
				WithHint("preview the change again with a current client, and send the request from that preview")
		}
	}
	return nil
}

func (p *Plan) describeRoll() (all []string) {
	switch g := p.group; {
	case p.request.CancelRoll && !p.old.Roll.Active():
		all = append(all, "No roll is in progress.")
	case p.request.CancelRoll:
		scale := g.Command("scale", p.cluster.Name, "--count", fmt.Sprint(g.Count))
		all = append(all, "The roll is cancelled. A running install or removal finishes.",
			"An extra server may remain, and is billed. To scale back: "+scale.Command)
	case len(p.rolled) > 0:
		all = append(all, "Members are replaced one at a time. Each new node is Ready before an old one is drained.")
	case p.request.Roll:
		all = append(all, "It has no members to replace.")
	}
	for _, m := range p.staying {
		if p.request.Roll && m.Order.ID == "" {
			all = append(all, m.Name+" is not replaced, because the manager did not create it and cannot delete it.")
		}
	}
	return all
}

func memberNames(members []Member) []string {
	return lists.Map(members, func(m Member) string { return m.Name })
}

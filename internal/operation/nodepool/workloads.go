package nodepool

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// workloads is what a change of a node pool does to workloads.
type workloads struct {
	snapshot    *kube.DrainSnapshot // nil until it is needed; empty after an error
	snapshotErr error
	impacts     map[string]kube.Impact // by the IDs of removed and rolled members
}

func (ps *Pools) readWorkloads(ctx context.Context, p *Plan) {
	if p.snapshot != nil {
		return
	}
	if p.snapshot, p.snapshotErr = ps.Workloads.DrainSnapshot(ctx, p.cluster); p.snapshotErr != nil {
		p.snapshot = &kube.DrainSnapshot{}
	}
}

// removeSurplus chooses n members to remove. Without an answer from Kubernetes, any node may have the only copy of some
// data, so it chooses none.
func (ps *Pools) removeSurplus(ctx context.Context, p *Plan, n int) error {
	if n >= len(p.staying) { // there is no choice
		slices.Reverse(p.staying)
		p.removed, p.staying = append(p.removed, p.staying...), nil
		return nil
	}
	for range n {
		ps.readWorkloads(ctx, p)
		next := p.leastMissed()
		if isNew := next.State == client.MemberOrdered || next.State == client.MemberJoining; p.snapshotErr != nil && !isNew {
			return fleet.Errorf(fleet.Refused, "cannot tell which members of %s hold data: %w", p.title(), p.snapshotErr).
				WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
				WithHint("try again when Kubernetes responds, or name the members: %s",
					p.group.Command("scale", p.cluster.Name, "--remove", fleet.NamePlaceholder))
		}
		p.remove(next)
	}
	return nil
}

// leastMissed prefers a member that no volume needs. Ties go to a member that has no working node, then to one whose
// pods can move, that awaits a roll, has a former type, is in the fullest location, or is the newest.
func (p *Plan) leastMissed() Member {
	inLocation, impacts := map[string]int{}, map[string]kube.Impact{}
	gone := hostnames(slices.Concat(p.removed, p.alreadyLeaving))
	for _, m := range p.staying {
		inLocation[m.Server.Location]++
		impacts[m.ID] = p.snapshot.Assess(kube.Stop{Node: m.hostname(), Fate: kube.Leaves, Gone: gone})
	}
	states := []string{
		client.MemberFailed, client.MemberNotReady, client.MemberOrdered, client.MemberJoining, client.MemberReady,
	}
	lacksRoom := func(pod kube.DrainPod) bool { return pod.LacksRoom }
	return slices.MinFunc(p.staying, func(a, b Member) int {
		x, y := impacts[a.ID], impacts[b.ID]
		return cmp.Or(
			cmp.Compare(len(x.LostClaims), len(y.LostClaims)),
			cmp.Compare(len(x.StrandedClaims), len(y.StrandedClaims)),
			cmp.Compare(slices.Index(states, a.State), slices.Index(states, b.State)),
			cmp.Compare(len(x.StoppedWorkloads()), len(y.StoppedWorkloads())),
			falseFirst(slices.ContainsFunc(x.Pods, kube.DrainPod.IsBlocked), slices.ContainsFunc(y.Pods, kube.DrainPod.IsBlocked)),
			falseFirst(slices.ContainsFunc(x.Pods, lacksRoom), slices.ContainsFunc(y.Pods, lacksRoom)),
			falseFirst(!p.group.Roll.Includes(a.ID), !p.group.Roll.Includes(b.ID)),
			falseFirst(a.Server.Product == p.group.Type, b.Server.Product == p.group.Type),
			cmp.Compare(inLocation[b.Server.Location], inLocation[a.Server.Location]),
			fleet.CompareNames(b.Name, a.Name),
		)
	})
}

func falseFirst(a, b bool) int {
	rank := map[bool]int{true: 1}
	return rank[a] - rank[b]
}

func (m Member) hostname() string { return cmp.Or(m.Server.Hostname(), m.Name) }

func hostnames(members []Member) []string { return lists.Map(members, Member.hostname) }

// assessRemovals assesses each member that leaves as if the others were gone, because its pods must not count on them.
func (ps *Pools) assessRemovals(ctx context.Context, p *Plan) {
	leaving := lists.Filter(slices.Concat(p.removed, p.rolled), func(m Member) bool { return m.Server.ID != "" })
	if len(leaving) == 0 {
		return
	}
	ps.readWorkloads(ctx, p)
	stop := kube.Stop{Fate: kube.Leaves, Gone: hostnames(leaving), Successors: map[string]bool{}}
	for _, member := range p.rolled {
		stop.Successors[member.hostname()] = slices.Contains(p.group.Locations, member.location())
	}
	for _, member := range p.alreadyLeaving {
		stop.Gone = append(stop.Gone, member.hostname())
	}

	p.impacts = map[string]kube.Impact{}
	var stranded []string
	impacts := p.snapshot.AssessInTurn(stop, hostnames(leaving)...)
	for i, member := range slices.Backward(leaving) { // only the last to go strands a volume
		impact := impacts[i]
		impact.StrandedClaims = lists.Filter(impact.StrandedClaims, func(c string) bool { return !slices.Contains(stranded, c) })
		p.impacts[member.ID], stranded = impact, append(stranded, impact.StrandedClaims...)
	}
}

// dataAtRisk returns the members whose removal deletes or strands volumes, and the affected claims.
func (p *Plan) dataAtRisk() (members, claims []string) {
	for _, m := range slices.Concat(p.removed, p.rolled) {
		if own := p.impacts[m.ID].Claims(); len(own) > 0 {
			members, claims = append(members, m.Ref()), append(claims, own...)
		}
	}
	return members, claims
}

// stoppedWorkloads returns the workloads that cannot run without the removed and rolled members.
func (p *Plan) stoppedWorkloads() (all []string) {
	for _, impact := range p.impacts {
		all = append(all, impact.StoppedWorkloads()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// acceptedLosses returns what the removals may lose without asking again. Pods move from member to member, so one list
// serves all of them.
func (p *Plan) acceptedLosses() []string {
	return kube.Losses(p.request.Claims, p.request.Workloads)
}

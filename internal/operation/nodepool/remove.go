package nodepool

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// loadTidy is load, after the pool has forgotten the members that have left and the removals that are done.
func (ps *Pools) loadTidy(ctx context.Context, id string) (facts, error) {
	f, err := ps.load(ctx, id)
	isMember := func(id string) bool { _, ok := f.member(id); return ok }
	isDone := func(r fleet.GroupRemoval) bool { return !isMember(r.MemberID) }
	toReplace := lists.Filter(f.group.Roll.Members, isMember)
	replaced := len(f.group.Roll.Members) - len(toReplace)
	left := slices.DeleteFunc(slices.Clone(f.members), func(m memberFacts) bool { return !m.HasLeft })
	if err != nil || len(left)+replaced == 0 && !slices.ContainsFunc(f.group.Removals, isDone) {
		return f, err
	}

	err = ps.edit(ctx, f.group, func(e *store.Edit, g *fleet.WorkerGroup) error {
		g.Revision++
		g.Removals = slices.DeleteFunc(g.Removals, isDone)
		g.Roll.Members, g.Roll.Replaced = toReplace, g.Roll.Replaced+replaced
		for _, m := range left {
			if err := releaseMember(ctx, e, g, m.Member, false); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return f, err
	}
	return ps.load(ctx, id)
}

func (f facts) member(id string) (memberFacts, bool) {
	if i := slices.IndexFunc(f.members, func(m memberFacts) bool { return m.ID == id || m.Server.ID == id }); i >= 0 {
		return f.members[i], true
	}
	return memberFacts{}, false
}

// releaseMember takes a member out of a locked pool, and leaves its server as it is.
func releaseMember(ctx context.Context, e *store.Edit, g *fleet.WorkerGroup, m Member, replaced bool) error {
	g.Added = slices.DeleteFunc(g.Added, func(id string) bool { return id == m.ID })
	g.Removals = slices.DeleteFunc(g.Removals, func(r fleet.GroupRemoval) bool { return r.MemberID == m.ID })
	if m.Order.ID == "" {
		return nil
	}
	g.Detached = append(g.Detached, fleet.DetachedMember{OrderID: m.ID, Replaced: replaced})
	return e.SetOrderGroup(ctx, m.ID, g.ID, "")
}

// continueRemovals starts the first of a pool's removals, unless it runs. It returns why they do not go on.
func (ps *Pools) continueRemovals(ctx context.Context, f facts) (hold fleet.GroupHold, err error) {
	if len(f.group.Removals) == 0 {
		return hold, nil
	}
	removal := f.group.Removals[0]
	m, _ := f.member(removal.MemberID)
	if m.Order.State == fleet.OrderWanted { // the provider has refused it since
		return hold, ps.Store.Edit(ctx, "cancel the order for "+m.Name, nil, func(e *store.Edit) error { return cloud.WithdrawOrder(ctx, e, m.Order, removal.At) })
	}
	serverID := cmp.Or(m.Server.ID, m.Order.ServerID)
	if serverID == "" || m.Order.State.IsUnfinished() && m.Order.Problem == "" {
		return hold, nil
	}

	latest, err := ps.Store.LatestOperations(ctx, serverID)
	if err != nil {
		return hold, err
	}
	op := latest[serverID]
	switch isOurs := op != nil && op.Kind == verb.DestructionVerb().Kind && op.FinishedAt.After(removal.At); {
	case op != nil && !op.State.IsFinal():
		return hold, nil
	case isOurs && (op.State == fleet.Cancelled || wasGivenUp(*op)):
		return hold, ps.stopRemovals(ctx, f.group, m.Name)
	case isOurs && op.State == fleet.Failed:
		return fleet.GroupHold{Reason: "the removal of " + m.Name + " has stopped", Hint: fleet.Advicef("to continue: %s", fleet.Command("operation retry", op.ID))}, nil
	case isOurs:
		return hold, nil
	case removal.Actor == poolActor && m.Server.State == fleet.Ready && m.Server.StateSince.After(removal.At):
		return hold, ps.spareMember(ctx, f.group, m)
	}

	// The member before it has left the pool a few steps before its removal ends.
	others, err := ps.Store.Operations(ctx, store.OperationFilter{ClusterID: f.cluster.ID, Kind: verb.DestructionVerb().Kind, Active: true})
	if err != nil || slices.ContainsFunc(others, func(op fleet.Operation) bool { return op.State != fleet.Asking }) {
		return hold, err
	}
	if err := ps.Revisions.SyncRevision(ctx, f.group.AccountID); err != nil {
		return fleet.GroupHold{Reason: fmt.Sprintf("%s cannot be removed yet: %s", m.Name, err)}, nil
	}
	if g, err := ps.Store.WorkerGroup(ctx, f.group.ID); err != nil || !g.IsRemoving(m.ID) {
		return hold, cmp.Or[error](err, store.ErrStale)
	}
	err = ps.startRemoval(store.WithRequester(ctx, removal.By), removal, serverID, m.Server)
	if err != nil && fleet.KindOf(err) != fleet.Conflict {
		hold = fleet.GroupHold{Reason: fmt.Sprintf("%s cannot be removed: %s", m.Name, err), NeedsPerson: true, Hint: fleet.AdviceOf(err)}
	}
	return hold, nil
}

// startRemoval destroys a server. Any approval was given when the removal was saved.
func (ps *Pools) startRemoval(ctx context.Context, removal fleet.GroupRemoval, serverID string, s fleet.Server) error {
	options := verb.DestroyOptions{Confirmation: verb.Confirmation{Yes: true}}
	switch {
	case !s.IsNode():
	case ps.Nodes.IsDeletedAtProvider(ctx, s):
		options.Lost = true
	case s.State != fleet.Ready:
		c, err := ps.Store.Cluster(ctx, s.Assignment.ClusterID)
		if err != nil {
			return err
		}
		report := ps.Nodes.InspectNode(ctx, &c, s)
		if report.OtherCluster {
			return fleet.Errorf(fleet.Refused, "it is a node of another cluster").
				WithHint("to detach it without touching it: %s", fleet.Command("server leave", s.Ref(), "--lost"))
		}
		if options.Lost = report.Problem != ""; options.Lost {
			if err := ps.checkClaimsGivenUp(ctx, removal, s); err != nil {
				return err
			}
		}
	}
	input, err := json.Marshal(options)
	if err != nil {
		return err
	}
	_, err = ps.Operations.StartApproved(ctx, removal.Actor, verb.DestructionVerb().Kind, serverID, input, removal.Losses...)
	return err
}

// wasGivenUp reports whether a user has answered a removal's question with give-up.
func wasGivenUp(op fleet.Operation) bool {
	return op.State == fleet.Failed && (op.Cause.Code == fleet.CodePods || op.Cause.Code == fleet.CodeWorkloads)
}

// checkClaimsGivenUp refuses to remove an unreachable member with a volume that its plan did not name. The operation would
// not check that, because it must work without Kubernetes.
func (ps *Pools) checkClaimsGivenUp(ctx context.Context, removal fleet.GroupRemoval, s fleet.Server) error {
	hint := fleet.Advicef("to delete it anyway: %s", fleet.Command("server destroy", s.Ref(), "--lost"))
	impact, err := ps.assessRemoval(ctx, s)
	if err != nil {
		return fleet.Errorf(fleet.Unavailable, "it is unknown which volumes depend on it: %w", err).WithHint("%s", hint)
	}
	isKept := func(loss string) bool { return !slices.Contains(removal.Losses, loss) }
	if kept := lists.Filter(kube.Losses(impact.Claims(), nil), isKept); len(kept) > 0 {
		return fleet.Errorf(fleet.Refused, "it is needed by %s", fleet.JoinTruncated(kept, 10)).WithHint("%s", hint)
	}
	return nil
}

// spareMember forgets the removal of a member that the pool had given up, and whose node has become Ready since.
func (ps *Pools) spareMember(ctx context.Context, seen fleet.WorkerGroup, m memberFacts) error {
	return ps.edit(ctx, seen, func(e *store.Edit, g *fleet.WorkerGroup) error {
		g.Revision++
		g.Removals = slices.DeleteFunc(g.Removals, func(r fleet.GroupRemoval) bool { return r.MemberID == m.ID })
		return e.Audit(ctx, poolActor, "group.set", "cluster", g.ClusterID, fmt.Sprintf("node pool %s keeps %s: it has become Ready", g.Name, m.Name))
	})
}

// stopRemovals forgets all removals and any roll, because a user has cancelled one. Their servers count as members again.
func (ps *Pools) stopRemovals(ctx context.Context, seen fleet.WorkerGroup, cancelled string) error {
	return ps.edit(ctx, seen, func(e *store.Edit, g *fleet.WorkerGroup) error {
		g.Revision++
		g.Removals, g.Deleting, g.Roll = nil, false, fleet.GroupRoll{}
		text := fmt.Sprintf("node pool %s stops scaling down: the removal of %s was cancelled", g.Name, cancelled)
		return e.Audit(ctx, poolActor, "group.set", "cluster", g.ClusterID, text)
	})
}

// finishDeletion finishes the deletion of a pool, unless it has changed since it was seen empty.
func (ps *Pools) finishDeletion(ctx context.Context, seen fleet.WorkerGroup) error {
	return ps.Store.Edit(ctx, "delete node pool "+seen.Name, nil, func(e *store.Edit) error {
		if g, err := e.LockWorkerGroup(ctx, seen.ID); err != nil || g.Revision != seen.Revision {
			return cmp.Or[error](err, store.ErrStale)
		}
		if err := e.RemoveWorkerGroup(ctx, seen.ID); err != nil {
			return err
		}
		return e.Audit(ctx, poolActor, "group.end", "cluster", seen.ClusterID, "deleted the node pool "+seen.Name)
	})
}

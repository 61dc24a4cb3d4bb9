package nodepool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// poolActor is the actor of what a pool does by itself.
	poolActor = operation.PoolActor
	// recheckPause is the time until a pool asks the provider again whether it may order.
	recheckPause = 5 * time.Minute
)

// ReconcileAll checks each node pool once. interval is the time between two calls.
func (ps *Pools) ReconcileAll(ctx context.Context, interval time.Duration) error {
	ps.Revisions.SyncRevisions(ctx)
	groups, err := ps.Store.WorkerGroups(ctx, "")
	errs := []error{err}
	for _, g := range groups {
		if err := ps.reconcile(ctx, g.ID, 3*interval+ps.Paced(time.Minute)); err != nil {
			errs = append(errs, fmt.Errorf("node pool %s: %w", g.Name, err))
		}
	}
	return errors.Join(errs...)
}

// Reconcile checks one pool. This is the manager's own work, so it has neither the caller nor the scope of the
// request, whose rights were checked when the change was saved.
func (ps *Pools) Reconcile(id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	ps.Revisions.SyncRevisions(ctx)
	return ps.reconcile(ctx, id, 0)
}

// reconcile checks a pool, and starts what it needs. Any number of replicas may do that at once: a decision is only carried out
// if the pool's members and settings have not changed since.
func (ps *Pools) reconcile(ctx context.Context, id string, maxGap time.Duration) error {
	err := ps.check(ctx, id, maxGap)
	if errors.Is(err, store.ErrStale) {
		return nil
	}
	if _, lookupErr := ps.Store.WorkerGroup(ctx, id); err != nil && fleet.KindOf(lookupErr) == fleet.NotFound { // it has just ended
		return nil
	}
	return err
}

func (ps *Pools) check(ctx context.Context, id string, maxGap time.Duration) error {
	f, err := ps.loadTidy(ctx, id)
	if err != nil || f.group.Hold.Paused {
		return err
	}
	if f.group.Deleting && len(f.members) == 0 {
		return ps.finishDeletion(ctx, f.group)
	}
	f.maxGap = maxGap
	removalHold, err := ps.continueRemovals(ctx, f)
	if err != nil {
		return err
	}
	if err := ps.observe(ctx, &f); err != nil {
		return err
	}

	d := decide(f)
	if d.order > 0 || d.replace != "" {
		if hold := ps.providerHold(ctx, f); hold.Reason != "" {
			d = decision{silence: d.silence, hold: hold}
		}
	}
	if d.hold.Reason == "" {
		d.hold = removalHold
	}
	if err := ps.saveDecision(ctx, f, d); err != nil {
		return err
	}

	switch {
	case d.discard != "" || d.retire != "":
		return ps.check(ctx, id, maxGap) // to start its removal, and order what is missing
	case d.order > 0:
		_, err = ps.Orders.StartOrders(ctx, poolActor, f.cluster.ID)
	case d.replace != "":
		_, err = ps.Operations.Enqueue(ctx, workflow.Request{
			Kind: verb.ReplaceWorker.Kind, ClusterID: f.cluster.ID, Actor: poolActor, Input: replacement{GroupID: id, ServerID: d.replace},
		})
	}
	if fleet.KindOf(err) == fleet.Conflict { // another replica was faster
		return nil
	}
	return err
}

// providerHold asks the provider whether the pool may order a server, and returns why not.
func (ps *Pools) providerHold(ctx context.Context, f facts) fleet.GroupHold {
	hold := fleet.GroupHold{RetryAt: f.now.Add(ps.Paced(recheckPause))}
	today, err := ps.checkProject(ctx, f.group)
	if err == nil {
		err = ps.checkNextMember(ctx, f)
	}
	switch kind := fleet.KindOf(err); {
	case err == nil && !today.Exceeds(f.group.Agreed):
		return fleet.GroupHold{}
	case err == nil:
		hold.Reason = fmt.Sprintf("a new server now costs %s per month, which exceeds the confirmed price", today)
		hold.NeedsPerson, hold.Hint = true, f.confirmHint("to review and confirm the new cost")
	case fleet.CauseOf(err).Code == fleet.CodeAPIUnreachable: // the cluster has its own alert
		hold = fleet.GroupHold{Reason: "waiting for the Kubernetes API", Transient: true}
	case kind == fleet.Refused || kind == fleet.Invalid || kind == fleet.Unauthorized || kind == fleet.NotFound:
		hold.Reason, hold.NeedsPerson, hold.Hint = "cannot order servers: "+err.Error(), true, fleet.AdviceOf(err)
	default:
		hold.Reason = "the Hetzner API is unreachable"
	}
	return hold
}

// checkProject refuses a project with unknown servers of ours, and returns today's price of a new member.
func (ps *Pools) checkProject(ctx context.Context, g fleet.WorkerGroup) (fleet.Price, error) {
	project, err := cloudproject.Open(ctx, ps.Store, ps.Drivers, g.AccountID)
	if err != nil {
		return fleet.Price{}, err
	}
	if err := ps.Revisions.SyncRevision(ctx, g.AccountID); err != nil {
		return fleet.Price{}, err
	}
	if err := project.CheckAllKnown(ctx, ps.Now()); err != nil {
		return fleet.Price{}, err
	}
	return memberPrice(ctx, project.Driver, g.GroupSpec)
}

// edit calls change with the pool's row locked, and writes it. The error is store.ErrStale if the pool is no longer seen.
func (ps *Pools) edit(ctx context.Context, seen fleet.WorkerGroup, change func(*store.Edit, *fleet.WorkerGroup) error) error {
	return ps.Store.Edit(ctx, "reconcile node pool "+seen.Name, nil, func(e *store.Edit) error {
		g, err := e.LockWorkerGroup(ctx, seen.ID)
		if err != nil || g.Revision != seen.Revision {
			return cmp.Or[error](err, store.ErrStale)
		}
		if err := change(e, &g); err != nil {
			return err
		}
		return e.UpdateWorkerGroup(ctx, g)
	})
}

func (ps *Pools) saveDecision(ctx context.Context, f facts, d decision) error {
	acts := d.order > 0 || d.discard != "" || d.replace != "" || d.retire != ""
	if !acts && d.silence == f.group.Silence && reflect.DeepEqual(d.hold, f.group.Hold) {
		return nil
	}
	return ps.edit(ctx, f.group, func(e *store.Edit, g *fleet.WorkerGroup) error {
		g.Silence, g.Hold = d.silence, d.hold
		switch {
		case d.order > 0:
			g.Revision++
			return orderMissing(ctx, e, f.cluster, *g, d)
		case d.retire != "":
			g.Revision++
			g.Removals = append(g.Removals, fleet.GroupRemoval{
				MemberID: d.retire, Actor: g.Roll.Actor, At: f.now, By: g.Roll.By, Losses: g.Roll.Losses,
			})
		case d.replace != "":
			g.Revision++
			g.Silence = fleet.GroupSilence{}
		case d.discard != "":
			g.Revision++
			g.Removals = append(g.Removals, fleet.GroupRemoval{MemberID: d.discard, Actor: poolActor, At: f.now})
			m := f.members[slices.IndexFunc(f.members, func(m memberFacts) bool { return m.ID == d.discard })]
			why := "it no longer exists at Hetzner"
			if m.State == client.MemberFailed {
				g.FailedAt, why = f.now, "it never joined"
			}
			return e.Audit(ctx, poolActor, "group.discard", "cluster", g.ClusterID, fmt.Sprintf("node pool %s discards %s: %s", g.Name, m.Name, why))
		}
		return nil
	})
}

// orderMissing counts the rows of a locked pool, and orders what it lacks, up to d.order.
func orderMissing(ctx context.Context, e *store.Edit, c fleet.Cluster, g fleet.WorkerGroup, d decision) error {
	orders, err := e.Orders(ctx, store.OrderFilter{GroupID: g.ID, Open: true})
	if err != nil {
		return err
	}
	_, err = cloud.AddOrders(ctx, e, cloud.Batch{
		ClusterID: c.ID, AccountID: g.AccountID, GroupID: g.ID, Actor: poolActor, Prefix: c.Name + "-" + g.Name,
		Count: min(d.order, g.Missing(orders)+d.surge), Roll: g.Roll,
		OrderSpec: fleet.OrderSpec{Role: fleet.Worker, Type: g.Type, Locations: g.Locations, Agreed: g.Agreed},
	})
	return err
}

// checkNextMember lets a node pool hold and alert before it orders or replaces a server that could not join. It ignores
// errors that may pass, which the order retries and reports.
func (ps *Pools) checkNextMember(ctx context.Context, f facts) error {
	driver, err := ps.Drivers.Driver(ctx, f.group.AccountID)
	if err != nil {
		return err
	}
	p, err := ps.nextPurchase(ctx, driver, f.cluster, f.group)
	if err != nil {
		return err
	}
	err = ps.Orders.CheckPurchase(ctx, p)
	if kind := fleet.KindOf(err); kind == fleet.Invalid || kind == fleet.Refused || kind == fleet.NotFound {
		return err
	}
	return nil
}

package cloud

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// ResumeOrdersKey is set by the retry of an operation that calls Fill, which then takes up the stopped orders once.
const ResumeOrdersKey workflow.Key[bool] = "resume orders"

// Planned lists servers of one role that another operation has had confirmed. It has stored the IDs of their orders,
// so that a crash buys nothing twice.
type Planned struct {
	Cluster  string
	Role     fleet.Role
	Orders   []fleet.Order // with ID, AccountID and OrderSpec
	Unfilled []string      // IDs of the orders that they replace
	Above    int           // the numbers in their names are higher than this
	Total    int           // the most servers of the role that the cluster may have afterwards, or 0
}

// NamePrefix returns what the names of a cluster's servers begin with, outside node pools.
func NamePrefix(cluster string, role fleet.Role) string {
	if role == fleet.ControlPlane {
		return fleet.ControlPlanePrefix(cluster)
	}
	return cluster + "-worker"
}

// Fill orders the planned servers, and returns a pause until they have joined. If one does not, the error's hint ends
// with alternative.
func (o *Operations) Fill(ctx context.Context, run *workflow.Run, p Planned, alternative fleet.Advice) error {
	op := run.Operation()
	all, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID})
	if err != nil {
		return err
	}
	unfilled := lists.Filter(all, func(o fleet.Order) bool { return slices.Contains(p.Unfilled, o.ID) && o.State.IsOpen() })
	missing := lists.Filter(p.Orders, func(planned fleet.Order) bool { return !hasOrder(all, planned.ID) })
	if len(missing)+len(unfilled) > 0 {
		if err := o.storePlanned(ctx, run, p, missing, unfilled); err != nil {
			return err
		}
	}
	if err := o.resumePlanned(ctx, run, p.among(all)); err != nil {
		return err
	}

	if all, err = o.Store.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID}); err != nil {
		return err
	}
	isAwaited := func(o fleet.Order) bool { // including a second control plane of an earlier plan
		return isRunning(o) && (o.Role == p.Role && p.Role == fleet.ControlPlane || hasOrder(p.Orders, o.ID))
	}
	if running := lists.Filter(all, isAwaited); len(running) > 0 {
		orders, err := o.StartOrders(ctx, op.Actor, op.ClusterID)
		if err != nil {
			return err
		}
		names := lists.Map(running, func(o fleet.Order) string { return o.Name })
		return o.Wait(fleet.JoinAnd(names)+" to be created and installed (operation "+orders.ID+")", orderPollInterval)
	}
	if i := slices.IndexFunc(p.among(all), isRetrying); i >= 0 {
		order := p.among(all)[i]
		return o.WaitAtMost("the next attempt for "+order.Name, orderPollInterval, retryTimeout).WithNote("The last one failed: "+order.Problem).
			WithHint("see why: %s. Then continue: %s", fleet.Command("server orders", ""), operation.RetryCommand(run))
	}
	return checkJoined(run, p.among(all), alternative)
}

// retryTimeout is how long Fill waits out a provider's outage.
const retryTimeout = 30 * time.Minute

// isRetrying reports whether a stopped order continues by itself.
func isRetrying(o fleet.Order) bool {
	return o.State.IsUnfinished() && !o.RetryAt.IsZero() && !o.Cancelled && !IsUnfilled(o)
}

func hasOrder(all []fleet.Order, id string) bool {
	return slices.ContainsFunc(all, func(o fleet.Order) bool { return o.ID == id })
}

func (p Planned) among(all []fleet.Order) []fleet.Order {
	return lists.Filter(all, func(o fleet.Order) bool { return hasOrder(p.Orders, o.ID) })
}

func (o *Operations) storePlanned(ctx context.Context, run *workflow.Run, p Planned, missing, unfilled []fleet.Order) error {
	for _, orders := range lists.GroupBy(missing, func(o fleet.Order) string { return o.AccountID }) {
		project, err := cloudproject.Open(ctx, o.Store, o.Drivers, orders[0].AccountID)
		if err != nil {
			return err
		}
		// After a restore, the servers of these orders may exist without a record.
		if err := o.CheckNotStale(ctx, run, project.Account.ID); err != nil {
			return err
		}
		if err := project.CheckAllKnown(ctx, o.Now()); err != nil {
			return err
		}
	}

	op, prefix := run.Operation(), NamePrefix(p.Cluster, p.Role)
	return o.Store.Edit(ctx, "order servers for "+p.Cluster, nil, func(e *store.Edit) error {
		addsControlPlane := len(missing) > 0 && p.Role == fleet.ControlPlane
		if err := o.ReplaceOrders(ctx, e, op.Actor, op.ClusterID, unfilled, addsControlPlane); err != nil {
			return err
		}
		highest, err := e.HighestNumber(ctx, prefix)
		if err != nil || len(missing) == 0 {
			return err
		}
		for i, order := range missing {
			order.ClusterID, order.Actor, order.State, order.Role = op.ClusterID, op.Actor, fleet.OrderWanted, p.Role
			order.Name = fmt.Sprintf("%s-%d", prefix, max(highest, p.Above)+i+1)
			if _, err := AddOrder(ctx, e, order); err != nil {
				return err
			}
		}
		return CheckTotal(ctx, e, fleet.Cluster{ID: op.ClusterID, Name: p.Cluster}, p.Role, p.Total)
	})
}

func (o *Operations) resumePlanned(ctx context.Context, run *workflow.Run, orders []fleet.Order) error {
	isRetry, err := ResumeOrdersKey.Get(run)
	if err != nil || !isRetry || len(orders) == 0 {
		return err
	}
	for _, order := range orders {
		if order.State.IsUnfinished() && order.Problem != "" {
			if err := o.ResumeOrder(ctx, run, order, true); err != nil {
				return err
			}
		}
	}
	return ResumeOrdersKey.Delete(ctx, run)
}

// checkJoined explains why an order that no longer runs has not given a node.
func checkJoined(run *workflow.Run, orders []fleet.Order, alternative fleet.Advice) error {
	if i := slices.IndexFunc(orders, IsUnfilled); i >= 0 {
		return fleet.Errorf(fleet.Refused, "Hetzner has not created %s: %s", orders[i].Name, orders[i].Problem).
			WithHint("to try again: %s\nFor another type or location: %s", operation.RetryCommand(run), alternative)
	}
	for _, o := range orders {
		switch {
		case !o.State.IsOpen():
			return fleet.Errorf(fleet.Refused, "the order for %s was cancelled, or its server was deleted", o.Name).
				WithHint("review a new plan: %s", alternative)
		case o.State != fleet.OrderJoined:
			return fleet.Errorf(fleet.Refused, "%s has not joined: %s", o.Name, o.Problem).
				WithHint("see why: %s. Then continue: %s", fleet.Command("server orders", ""), operation.RetryCommand(run))
		}
	}
	return nil
}

// CancelPlanned lets an install finish: stopping a control plane while it joins etcd could cost the quorum.
func (o *Operations) CancelPlanned(ctx context.Context, run *workflow.Run, orders []fleet.Order) error {
	all, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: run.Operation().ClusterID, Open: true})
	errs := []error{err}
	for _, order := range (Planned{Orders: orders}).among(all) {
		if order.State.IsUnfinished() && order.InstallID == "" {
			errs = append(errs, o.CancelOrder(ctx, run, order))
		}
	}
	return errors.Join(errs...)
}

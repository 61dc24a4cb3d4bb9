package controlplanes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// order returns nil once the servers have joined. It orders nothing that would give the cluster more than total.
func (ch *Changer) order(ctx context.Context, run *workflow.Run, w work, servers []newServer, total int) error {
	op := run.Operation()
	all, err := ch.Store.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID})
	if err != nil {
		return err
	}
	unfilled := lists.Filter(all, func(o fleet.Order) bool { return slices.Contains(w.Unfilled, o.ID) && o.State.IsOpen() })
	if len(ordersOf(all, servers)) < len(servers) || len(unfilled) > 0 {
		if err := ch.storeOrders(ctx, run, w, servers, unfilled, total); err != nil {
			return err
		}
	} else if err := ch.resumeOrders(ctx, run, ordersOf(all, servers)); err != nil {
		return err
	}

	if all, err = ch.Store.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID}); err != nil {
		return err
	}
	isRunning := func(o fleet.Order) bool {
		return o.Role == fleet.ControlPlane && o.State.IsUnfinished() && o.Problem == ""
	}
	if running := lists.Filter(all, isRunning); len(running) > 0 { // including a second control plane of an earlier plan
		orders, err := ch.Orders.StartOrders(ctx, op.Actor, op.ClusterID)
		if err != nil {
			return err
		}
		names := lists.Map(running, func(o fleet.Order) string { return o.Name })
		return ch.Wait(fleet.JoinAnd(names)+" to be created and installed (operation "+orders.ID+")", pollInterval)
	}
	return checkJoined(run, w, ordersOf(all, servers))
}

func ordersOf(all []fleet.Order, servers []newServer) []fleet.Order {
	return lists.Filter(all, func(o fleet.Order) bool {
		return slices.ContainsFunc(servers, func(s newServer) bool { return s.OrderID == o.ID })
	})
}

func (ch *Changer) storeOrders(
	ctx context.Context, run *workflow.Run, w work, servers []newServer, unfilled []fleet.Order, total int,
) error {
	op, prefix := run.Operation(), fleet.ControlPlanePrefix(w.Cluster)
	project, err := cloudproject.Open(ctx, ch.Store, ch.Servers.Drivers, w.AccountID)
	if err != nil {
		return err
	}
	// After a restore, the servers of these orders may exist without a record.
	if err := ch.Servers.CheckNotStale(ctx, run, w.AccountID); err != nil {
		return err
	}
	if err := project.CheckAllKnown(ctx, ch.Now()); err != nil {
		return err
	}

	return ch.Store.Edit(ctx, "order control planes for "+w.Cluster, nil, func(e *store.Edit) error {
		if err := ch.Orders.ReplaceOrders(ctx, e, op.Actor, op.ClusterID, unfilled, len(servers) > 0); err != nil {
			return err
		}
		highest, err := e.HighestNumber(ctx, prefix)
		if err != nil {
			return err
		}
		for i, s := range servers {
			_, err := cloud.AddOrder(ctx, e, fleet.Order{
				ID: s.OrderID, ClusterID: op.ClusterID, AccountID: w.AccountID, Actor: op.Actor,
				State: fleet.OrderWanted, Name: fmt.Sprintf("%s-%d", prefix, highest+i+1),
				OrderSpec: fleet.OrderSpec{Role: fleet.ControlPlane, Type: w.Spec.Type, Locations: s.Locations, Agreed: w.Each},
			})
			if err != nil {
				return err
			}
		}
		if len(servers) == 0 {
			return nil
		}
		return cloud.CheckTotal(ctx, e, fleet.Cluster{ID: op.ClusterID, Name: w.Cluster}, fleet.ControlPlane, total)
	})
}

// resumeOrders takes up the stopped orders after a retry.
func (ch *Changer) resumeOrders(ctx context.Context, run *workflow.Run, orders []fleet.Order) error {
	isRetry, err := resumeOrdersKey.Get(run)
	if err != nil || !isRetry {
		return err
	}
	for _, o := range orders {
		if o.State.IsUnfinished() && o.Problem != "" {
			if err := ch.Orders.ResumeOrder(ctx, run, o, true); err != nil {
				return err
			}
		}
	}
	return resumeOrdersKey.Delete(ctx, run)
}

// checkJoined explains why an order that no longer runs has not given a node.
func checkJoined(run *workflow.Run, w work, orders []fleet.Order) error {
	if i := slices.IndexFunc(orders, cloud.IsUnfilled); i >= 0 {
		return fleet.Errorf(fleet.Refused, "Hetzner has not created %s: %s", orders[i].Name, orders[i].Problem).
			WithHint("to try again: %s\nFor another type or location: %s", operation.RetryCommand(run),
				clusterspec.Command(w.Cluster, "--type", "TYPE", "--location", "LOCATION"))
	}
	for _, o := range orders {
		switch {
		case !o.State.IsOpen():
			return fleet.Errorf(fleet.Refused, "the order for %s was cancelled, or its server was deleted", o.Name).
				WithHint("review a new plan: %s", clusterspec.Command(w.Cluster, "--type", w.Spec.Type))
		case o.State != fleet.OrderJoined:
			return fleet.Errorf(fleet.Refused, "%s has not joined: %s", o.Name, o.Problem).
				WithHint("see why: %s. Then continue: %s", fleet.Command("server orders", ""), operation.RetryCommand(run))
		}
	}
	return nil
}

// cancel lets an install finish: stopping a control plane while it joins etcd could cost the quorum.
func (ch *Changer) cancel(ctx context.Context, run *workflow.Run) error {
	w, err := workKey.Get(run)
	if err != nil {
		return err
	}
	servers := w.Add
	for _, r := range w.Replace {
		servers = slices.Concat(servers, r.Successor)
	}
	all, err := ch.Store.Orders(ctx, store.OrderFilter{ClusterID: run.Operation().ClusterID, Open: true})
	errs := []error{err, run.CancelChildren(ctx)}
	for _, o := range ordersOf(all, servers) {
		if o.State.IsUnfinished() && o.InstallID == "" {
			errs = append(errs, ch.Orders.CancelOrder(ctx, run, o))
		}
	}
	return errors.Join(errs...)
}

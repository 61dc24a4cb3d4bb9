package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Keys of the operation's values.
const (
	ordersKey  workflow.Key[[]string] = "orders"  // the IDs of the orders that it has worked on
	retriedKey workflow.Key[string]   = "retried" // identifies a person's retry, which takes up every stopped order
)

const (
	stepResume        = "take up stopped orders"
	orderStepTimeout  = 5 * time.Minute
	orderPollInterval = 3 * time.Second
)

// The operation has no options: it brings every unfinished order of its cluster forward, also those that arrive while it runs. Both
// long steps do the same work, so that no server waits for a slower one. They differ only in when they are done.
func (o *Operations) orderDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Order,
		Steps: operation.FixedSteps(
			workflow.Step{Name: stepResume, Do: o.resumeOrders},
			workflow.Step{Name: "create the servers", Do: o.createServers, Timeout: orderStepTimeout},
			workflow.Step{Name: "install the servers", Do: o.installServers, Timeout: orderStepTimeout},
		),
		OnCancel:    o.cancelOrders,
		CheckRights: func(ctx context.Context, _ fleet.Operation, _ []byte) error { return CheckMayOrder(ctx) },
		RetryPoint: func(context.Context, fleet.Operation, fleet.Server) (string, []workflow.Edit, error) {
			return stepResume, []workflow.Edit{retriedKey.To(fleet.NewID())}, nil
		},
	}
}

// resumeOrders takes up the stopped orders whose pause is over, or all of them if a person asks for it.
func (o *Operations) resumeOrders(ctx context.Context, run *workflow.Run) error {
	_, retried, err := retriedKey.Lookup(run)
	if err != nil {
		return err
	}
	if err := ordersKey.Delete(ctx, run); err != nil { // a retry reports only on what is still to do
		return err
	}
	orders, err := o.unfinishedOrders(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}

	for _, order := range orders {
		if order.Problem == "" || !retried && !o.isDue(order) {
			continue
		}
		if wouldBuyUnasked := !retried && order.GroupID == "" && order.State == fleet.OrderSent && !order.Cancelled; wouldBuyUnasked {
			p := o.newPass(run)
			if err := p.noteResult(ctx, &order, p.settle(ctx, &order)); err != nil {
				return err
			}
			continue
		}
		if err := o.ResumeOrder(ctx, run, order, retried); err != nil {
			return err
		}
	}
	return nil
}

// ResumeOrder takes up a stopped order. If a user asks for that, it also continues the order's install.
func (o *Operations) ResumeOrder(ctx context.Context, run *workflow.Run, order fleet.Order, byUser bool) error {
	if byUser {
		if err := o.retryInstall(ctx, run, &order); err != nil {
			run.Warn(ctx, "%s: %v", order.Name, err)
			return nil
		}
	}
	order.Problem, order.StoppedAt, order.RetryAt, order.Failures = "", time.Time{}, time.Time{}, 0
	order.Cancelled = order.Cancelled && !byUser
	if err := o.saveOrder(ctx, &order, order.State, ""); !errors.Is(err, store.ErrStale) {
		return err
	}
	return nil
}

func (o *Operations) createServers(ctx context.Context, run *workflow.Run) error {
	orders, err := o.advanceOrders(ctx, run)
	if err != nil {
		return err
	}
	return o.waitForOrders(ctx, run, slices.DeleteFunc(orders, func(order fleet.Order) bool { return order.InstallID != "" }))
}

func (o *Operations) installServers(ctx context.Context, run *workflow.Run) error {
	orders, err := o.advanceOrders(ctx, run)
	if err != nil {
		return err
	}
	if err := o.waitForOrders(ctx, run, orders); err != nil {
		return err
	}
	return o.reportOrders(ctx, run, orders)
}

// advanceOrders takes each order as far as it can go now. It returns all orders that the operation has worked on.
func (o *Operations) advanceOrders(ctx context.Context, run *workflow.Run) ([]fleet.Order, error) {
	orders, err := o.claimOrders(ctx, run)
	if err != nil {
		return nil, err
	}
	p := o.newPass(run)
	for _, stage := range []func(context.Context, []fleet.Order) error{p.createAll, p.installAll} {
		if err := stage(ctx, orders); err != nil {
			return nil, err
		}
	}

	if orders, err = o.claimOrders(ctx, run); err != nil {
		return nil, err
	}
	run.Progress(ctx, int64(countJoined(orders)), int64(len(orders)), "nodes")
	return orders, nil
}

// claimOrders adds the cluster's running orders to those that the operation works on, and returns them all, control planes first.
func (o *Operations) claimOrders(ctx context.Context, run *workflow.Run) ([]fleet.Order, error) {
	ids, err := ordersKey.Get(run)
	if err != nil {
		return nil, err
	}
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: run.Operation().ClusterID})
	if err != nil {
		return nil, err
	}
	orders = slices.DeleteFunc(orders, func(order fleet.Order) bool { return !isRunning(order) && !slices.Contains(ids, order.ID) })
	slices.SortStableFunc(orders, func(a, b fleet.Order) int { return strings.Compare(string(a.Role), string(b.Role)) })
	if len(orders) == len(ids) {
		return orders, nil
	}

	ids = nil
	for _, order := range orders {
		ids = append(ids, order.ID)
	}
	return orders, ordersKey.Set(ctx, run, ids)
}

// waitForOrders returns a pause unless all orders have finished or stopped. It has no timeout: slow is not failed.
func (o *Operations) waitForOrders(ctx context.Context, run *workflow.Run, orders []fleet.Order) error {
	var creating, installing []string
	for _, order := range orders {
		switch {
		case !isRunning(order):
		case order.InstallID == "":
			creating = append(creating, order.Name)
		default:
			installing = append(installing, order.Name)
		}
	}
	switch {
	case len(creating) > 0:
		return o.Wait("Hetzner to create "+fleet.JoinTruncated(creating, 2), orderPollInterval)
	case len(installing) == 0:
		return nil
	}

	pause := o.Wait(fleet.JoinTruncated(installing, 2)+" to be installed", operation.ChildPollInterval)
	asking, err := o.Store.Operations(ctx, store.OperationFilter{ParentID: run.ID(), States: []fleet.OperationState{fleet.Asking}, Limit: 1})
	if err != nil {
		return err
	}
	if len(asking) > 0 {
		return pause.WithNote("An install needs input: " + fleet.Command("operation show", asking[0].ID).Command)
	}
	return pause
}

// reportOrders fails the operation if one of its orders has stopped.
func (o *Operations) reportOrders(ctx context.Context, run *workflow.Run, orders []fleet.Order) error {
	var problems []string
	names := map[string][]string{}
	retriesItself := false
	for _, order := range orders {
		if order.Problem == "" || !order.State.IsUnfinished() && order.Problem != problemVanished {
			continue
		}
		if names[order.Problem] == nil {
			problems = append(problems, order.Problem)
		}
		names[order.Problem] = append(names[order.Problem], order.Name)
		retriesItself = retriesItself || !order.RetryAt.IsZero()
	}
	if len(problems) == 0 {
		return nil
	}

	for i, problem := range problems {
		problems[i] = fleet.JoinTruncated(names[problem], 3) + ": " + problem
	}
	if len(problems) > 3 {
		problems = append(problems[:3], fmt.Sprintf("and %d more", len(problems)-3))
	}
	err := fleet.Errorf(fleet.Refused, "%d of %d servers have joined. %s", countJoined(orders), len(orders), strings.Join(problems, "; "))
	if slices.ContainsFunc(orders, IsUnfilled) {
		advice, lookupErr := o.adviseOnUnfilled(ctx, run, orders)
		return cmp.Or[error](lookupErr, err.WithHint("%s", advice))
	}
	list := fleet.Command("server orders", "")
	if retriesItself {
		return err.WithHint("the manager checks them again later. To retry now: %s. To see when, or to cancel one: %s", operation.RetryCommand(run), list)
	}
	return err.WithHint("existing servers are billed: %s lists them. To retry: %s", list, operation.RetryCommand(run))
}

func countJoined(orders []fleet.Order) (n int) {
	for _, order := range orders {
		if order.State == fleet.OrderJoined {
			n++
		}
	}
	return n
}

// isRunning reports whether an order is unfinished and has not stopped.
func isRunning(order fleet.Order) bool { return order.State.IsUnfinished() && order.Problem == "" }

func (o *Operations) unfinishedOrders(ctx context.Context, clusterID string) ([]fleet.Order, error) {
	all, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: clusterID, Open: true})
	return slices.DeleteFunc(all, func(order fleet.Order) bool { return !order.State.IsUnfinished() }), err
}

// saveOrder moves an order to a state and writes its progress, with an event unless that is "". The error is store.ErrStale if
// somebody else has moved it.
func (o *Operations) saveOrder(ctx context.Context, order *fleet.Order, to fleet.OrderState, event string) error {
	err := o.Store.Edit(ctx, "save the order for "+order.Name, nil, func(e *store.Edit) error { return writeOrder(ctx, e, *order, to, event) })
	if err == nil {
		order.State = to
	}
	return err
}

func writeOrder(ctx context.Context, e *store.Edit, order fleet.Order, to fleet.OrderState, event string) error {
	stored, err := e.Orders(ctx, store.OrderFilter{ID: order.ID})
	if err != nil {
		return err
	}
	if len(stored) == 0 {
		return store.ErrStale
	}

	from := order.State
	order.State, order.GroupID, order.OrderSpec = to, stored[0].GroupID, stored[0].OrderSpec // its group may have changed these
	if IsUnfilled(order) {
		order.RetryAt = time.Time{}
	}
	if err := e.UpdateOrder(ctx, from, order); err != nil || event == "" {
		return err
	}
	return e.Audit(ctx, order.Actor, "order.update", "cluster", order.ClusterID, event)
}

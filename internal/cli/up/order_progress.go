package up

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

const orderPollInterval = time.Second

// orderWatcher shows what happens to a cluster's orders, and finds the installs that their operation starts.
type orderWatcher struct {
	client  *client.Client
	cluster string
	view    *progress.View
	shown   map[string]string // the last line, by the ID of the order
}

// newOrderWatcher returns nil if none of the operations works on orders.
func (u *upRun) newOrderWatcher(view *progress.View, operations []progress.Operation) *orderWatcher {
	if !slices.ContainsFunc(operations, isOrderOperation) {
		return nil
	}
	w := &orderWatcher{client: u.client, cluster: u.cluster.ID, view: view, shown: map[string]string{}}
	for _, o := range u.retriedOrders { // they keep their old problem until the operation takes them up
		w.shown[o.ID] = describeOrderProgress(o)
	}
	return w
}

func isOrderOperation(o progress.Operation) bool { return o.Kind == verb.Order.Kind }

// followUntilNewInstalls calls follow, and interrupts it to return the installs of orders that are not among the known IDs.
func (w *orderWatcher) followUntilNewInstalls(ctx context.Context, known []string, follow func(context.Context) error) (found []progress.Operation, err error) {
	if w == nil {
		return nil, follow(ctx)
	}
	round, cancel := context.WithCancel(ctx)
	var poller sync.WaitGroup
	poller.Go(func() {
		_ = wait.Until(round, "new installs", orderPollInterval, func(ctx context.Context) (bool, error) {
			w.showOrders(ctx)
			found = w.findInstalls(ctx, known)
			return len(found) > 0, nil
		})
		cancel()
	})
	err = follow(round)
	cancel()
	poller.Wait()

	if len(found) > 0 && errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return found, nil
	}
	w.showOrders(ctx)
	w.view.Close()
	return nil, err
}

// showOrders ignores errors, as findInstalls does: follow reports an outage.
func (w *orderWatcher) showOrders(ctx context.Context) {
	l, err := w.client.Orders(ctx, w.cluster)
	if err != nil {
		return
	}
	orders := orderWork{orders: l.Items}.unfinished()
	for _, o := range orders {
		w.view.WidenSubjects(o.Name)
	}
	for _, o := range orders {
		if line := describeOrderProgress(o); line != w.shown[o.ID] {
			w.shown[o.ID] = line
			w.view.Note(o.Name, line)
		}
	}
}

func describeOrderProgress(o client.Order) string {
	switch {
	case o.Problem != "" && !o.RetryAt.IsZero():
		return "will be retried: " + o.Problem
	case o.Problem != "":
		return "failed: " + o.Problem
	case fleet.OrderState(o.State) == fleet.OrderCreated:
		return "created in " + o.Location
	}
	return "ordering a " + o.Type + " in " + o.Location
}

func (w *orderWatcher) findInstalls(ctx context.Context, known []string) (found []progress.Operation) {
	l, _ := w.client.Operations(ctx, client.OperationFilter{Cluster: w.cluster, Kind: verb.Install.Kind, States: []string{"active"}, Limit: progress.SearchedOperations})
	for _, o := range slices.Backward(l.Items) {
		if slices.Contains(known, o.Parent) && !slices.Contains(known, o.ID) {
			found = append(found, progress.Operation{Operation: o})
		}
	}
	return found
}

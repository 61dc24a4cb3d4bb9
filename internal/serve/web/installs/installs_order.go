package installs

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

// orderData is the operation that creates Cloud servers and starts their installs. It is zero for existing servers.
type orderData struct {
	Run        progress.RunData
	Rows       []orderRow // the servers that have no install, or a problem after it
	CancelLoss string     // "" if it cannot be cancelled

	standIns []fleet.Operation // count in the totals for installs that have not started, or were pruned
	timeLeft string            // "" once all installs have started
}

type orderRow struct {
	Name   string
	Status page.Status
}

// loadOrder returns the progress of op, and the installs that it has started.
func (s *Site) loadOrder(ctx context.Context, op fleet.Operation) (d orderData, installs []fleet.Operation, err error) {
	d.Run = progress.NewRunData(op)
	if d.Run.Recovery, err = s.ops.LoadRecovery(ctx, op, page.RunURL(op)); err != nil {
		return d, nil, err
	}
	if !op.State.IsFinal() && page.May(ctx, "cancel-operation", op.ClusterID) {
		d.CancelLoss = verb.Order.DescribeCancel(op)
	}
	orders, err := s.Cloud.OrdersOf(ctx, op)
	if err != nil {
		return d, nil, err
	}
	installs, err = s.Store.OperationsByID(ctx, lists.Map(orders, func(o fleet.Order) string { return o.InstallID }))
	if err != nil {
		return d, nil, err
	}

	slices.SortStableFunc(orders, func(a, b fleet.Order) int { return fleet.CompareNames(a.Name, b.Name) })
	for _, order := range orders {
		status, state := orderStatus(order, op)
		i := slices.IndexFunc(installs, func(install fleet.Operation) bool { return install.ID == order.InstallID })
		if i < 0 || installs[i].State == fleet.Succeeded && order.Problem != "" {
			d.Rows = append(d.Rows, orderRow{order.Name, status})
		}
		if i < 0 && order.State != fleet.OrderDropped {
			d.standIns = append(d.standIns, fleet.Operation{ClusterID: op.ClusterID, State: state})
		}
	}
	if slices.ContainsFunc(d.standIns, func(install fleet.Operation) bool { return install.State == fleet.Pending }) {
		d.timeLeft, err = s.ops.EstimateCloudInstall(ctx, op.ClusterID)
	}
	return d, installs, err
}

// orderStatus returns the status of an order without an install, and the state in which it is counted.
func orderStatus(order fleet.Order, op fleet.Operation) (page.Status, fleet.OperationState) {
	problem := page.PatternRedactor.String(order.Problem)
	what := order.Type + " in " + cmp.Or(order.Location, strings.Join(order.Locations, " or "))
	switch {
	case order.State == fleet.OrderDropped:
		return page.Status{Tone: page.Attention, Label: "Cancelled", Detail: problem}, fleet.Cancelled
	case problem != "" && !order.RetryAt.IsZero():
		return page.Status{Tone: page.Attention, Label: "Waiting to retry", Detail: problem}, fleet.Failed
	case problem != "":
		return page.Status{Tone: page.Broken, Label: "Failed", Detail: problem}, fleet.Failed
	case !order.State.IsUnfinished():
		return page.Status{Tone: page.Ok, Label: "Done"}, fleet.Succeeded
	case op.State.IsFinal():
		return page.Status{Label: "Incomplete"}, fleet.Cancelled
	case order.State == fleet.OrderCreated:
		return page.Status{Tone: page.Working, Label: "Waiting for install", Detail: what}, fleet.Pending
	}
	return page.Status{Tone: page.Working, Label: "Ordering", Detail: what}, fleet.Pending
}

package operations

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// loadOrderNodes returns a row for each order that op works or worked on, with its install. It returns none for other kinds.
func (s *Site) loadOrderNodes(ctx context.Context, op fleet.Operation) (nodes []runNode, err error) {
	if op.Kind != verb.Order.Kind {
		return nil, nil
	}
	orders, err := s.Cloud.OrdersOf(ctx, op)
	if err != nil {
		return nil, err
	}
	var installIDs []string
	for _, order := range orders {
		installIDs = append(installIDs, order.InstallID)
	}
	installs, err := s.Store.OperationsByID(ctx, installIDs)
	if err != nil {
		return nil, err
	}

	slices.SortStableFunc(orders, func(a, b fleet.Order) int { return fleet.CompareNames(a.Name, b.Name) })
	for _, order := range orders {
		if i := indexOf(installs, order.InstallID); i >= 0 {
			nodes = append(nodes, installedNode(order, installs[i]))
		} else {
			nodes = append(nodes, orderedNode(order, op))
		}
	}
	return nodes, nil
}

func installedNode(order fleet.Order, install fleet.Operation) runNode {
	node := newRunNode(order.Name, install)
	if node.Done && order.State.IsUnfinished() && order.Problem != "" {
		node.Done, node.Status = false, stoppedStatus(order)
	}
	return node
}

func orderedNode(order fleet.Order, op fleet.Operation) runNode {
	node := runNode{Name: order.Name}
	what := order.Type + " in " + cmp.Or(order.Location, strings.Join(order.Locations, " or "))
	switch {
	case order.State == fleet.OrderDropped:
		node.Status = page.Status{Tone: page.Attention, Label: "Cancelled", Detail: order.Problem}
	case order.Problem != "":
		node.Status = stoppedStatus(order)
	case !order.State.IsUnfinished(): // the record of its install is gone
		node.Status, node.Done = page.Status{Tone: page.Ok, Label: "Done"}, true
	case op.State.IsFinal():
		node.Status.Label = "Incomplete"
	case order.State == fleet.OrderCreated:
		node.Status = page.Status{Tone: page.Working, Label: labelWorking, Detail: "created as " + what + ", waiting for install"}
	default:
		node.Status = page.Status{Tone: page.Working, Label: labelWorking, Detail: "ordering " + what}
	}
	return node
}

func stoppedStatus(order fleet.Order) page.Status {
	status := page.Status{Tone: page.Broken, Label: "Failed", Detail: page.PatternRedactor.String(order.Problem)}
	if !order.RetryAt.IsZero() {
		status.Tone, status.Label = page.Attention, "Waiting to retry"
	}
	return status
}

// showOrders makes the orders of op the nodes of its page.
func (s *Site) showOrders(ctx context.Context, op fleet.Operation, d *operationData) error {
	nodes, err := s.loadOrderNodes(ctx, op)
	if err != nil || len(nodes) == 0 {
		return err
	}
	d.Heading.setBar(statusesOf(nodes))
	if d.Heading.Status.Tone == page.Working {
		d.Heading.Status.Detail = describeProgress(nodes, "server")
	}
	d.Nodes, err = s.loadNodeList(ctx, fleet.FormatCount(len(nodes), "server"), nodes)
	return err
}

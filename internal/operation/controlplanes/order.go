package controlplanes

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// order returns nil once the servers have joined. It orders nothing that would give the cluster more than total.
func (ch *Changer) order(ctx context.Context, run *workflow.Run, w work, servers []newServer, total int) error {
	planned := cloud.Planned{
		Cluster: w.Cluster, Role: fleet.ControlPlane, Orders: w.ordersOf(servers), Unfilled: w.Unfilled, Total: total,
	}
	other := clusterspec.Command(w.Cluster, "--type", "TYPE", "--location", "LOCATION")
	return ch.Orders.Fill(ctx, run, planned, fleet.Advicef("%s", other))
}

func (w work) ordersOf(servers []newServer) []fleet.Order {
	return lists.Map(servers, func(s newServer) fleet.Order {
		spec := fleet.OrderSpec{Type: w.Spec.Type, Locations: s.Locations, Agreed: w.Each}
		return fleet.Order{ID: s.OrderID, AccountID: w.AccountID, OrderSpec: spec}
	})
}

func (ch *Changer) cancel(ctx context.Context, run *workflow.Run) error {
	w, err := workKey.Get(run)
	if err != nil {
		return err
	}
	servers := w.Add
	for _, r := range w.Replace {
		servers = slices.Concat(servers, r.Successor)
	}
	return errors.Join(run.CancelChildren(ctx), ch.Orders.CancelPlanned(ctx, run, w.ordersOf(servers)))
}

package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A successor that keeps the name or address of a living node can join only when that node is wiped. Its install begins first all the
// same, under an interim name and address, and is held back once its disk is agreed on: see operation.Hold.

// preparing returns the steps that bring the new server that far.
func (o *Operations) preparing() []workflow.Step {
	return []workflow.Step{{Name: "reserve the new server", Do: o.reserveNew}, {Name: "check the new server", Do: o.awaitPrepared}}
}

// reserveNew assigns the new server under a name and an address of its own.
func (o *Operations) reserveNew(ctx context.Context, run *workflow.Run) error {
	next, s, err := o.newServer(ctx, run)
	if err != nil {
		return err
	}
	interim, err := manage.PlanReplacement(ctx, o.layers, manage.ReplaceRequest{Old: run.Operation().ServerID, New: s.ID})
	if err != nil {
		return err
	}
	if err := manage.AssignReplacement(ctx, o.layers, run.Operation().Actor, s.ID, interim); err != nil {
		return err
	}
	next.Held = true
	return run.Set(ctx, successionKey, next)
}

// awaitPrepared waits until the install of the new server has nothing left to ask or refuse.
func (o *Operations) awaitPrepared(ctx context.Context, run *workflow.Run) error {
	next, s, err := o.newServer(ctx, run)
	if err != nil || !next.Held { // an earlier release has begun this replacement
		return err
	}
	if err := o.takesPlace(ctx, run, s); err != nil {
		return err
	}
	if s.IsNode() {
		old, _, err := o.ServerAndDriver(ctx, run)
		if err != nil {
			return err
		}
		return fleet.Errorf(fleet.Refused, "server %s has joined as node %s meanwhile, and cannot take another name or address", s.Name, s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).
			WithHint("keep it as it is, and have the old server leave: %s", fleet.Command("server leave", old.Name))
	}

	op, err := o.installPart(ctx, run, next, s)
	if err != nil || op.Step == operation.HoldStep {
		return err
	}
	return o.awaitInstall(ctx, run, next, s, op, workflow.Wait(s.Name+" to be checked in its rescue system", o.Paced(operation.ChildPollInterval)))
}

package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A successor that keeps the name or address of a running node can join only after that node is wiped. Its install still starts
// first, under an interim name and address, and pauses once its disk is agreed on; see operation.HoldStep.

// prepareSuccessorSteps returns the steps that start the new server's install and wait until it pauses.
func (o *Operations) prepareSuccessorSteps() []workflow.Step {
	return []workflow.Step{{Name: "reserve the new server", Do: o.reserveSuccessor}, {Name: "check the new server", Do: o.waitForSuccessorPrepared}}
}

// reserveSuccessor assigns the new server under an interim name and address.
func (o *Operations) reserveSuccessor(ctx context.Context, run *workflow.Run) error {
	state, s, err := o.loadSuccessor(ctx, run)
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
	run.Log(ctx, "%s is assigned to the cluster", s.Name)
	state.InstallHeld = true
	return replaceStateKey.Set(ctx, run, state)
}

// waitForSuccessorPrepared waits until the new server's install has nothing left to ask or refuse.
func (o *Operations) waitForSuccessorPrepared(ctx context.Context, run *workflow.Run) error {
	state, s, err := o.loadSuccessor(ctx, run)
	if err != nil || !state.InstallHeld { // an earlier release started this replacement
		return err
	}
	if err := o.checkSuccessorAssigned(ctx, run, s); err != nil {
		return err
	}
	if s.IsNode() {
		old, _, err := o.ServerAndDriver(ctx, run)
		if err != nil {
			return err
		}
		return fleet.Errorf(fleet.Refused, "server %s has already joined as node %s, and cannot change its name or address", s.Name, s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).
			WithHint("keep it as it is, and remove the old server: %s", fleet.Command("server leave", old.Ref()))
	}

	op, err := o.ensureInstallChild(ctx, run, state, s)
	if err != nil || op.Step == operation.HoldStep {
		return err
	}
	return o.forwardInstallQuestion(ctx, run, state, s, op, o.Wait(s.Name+" to be checked in its rescue system", operation.ChildPollInterval))
}

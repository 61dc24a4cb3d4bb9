package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	resetStep     = "reset the server"
	waitWipedStep = operation.WaitWipedStep
	verifyOffStep = "make sure that it stays off"
)

// wipeSteps returns the steps that reset a node and verify the result.
func (o *Operations) wipeSteps() []workflow.Step {
	return []workflow.Step{
		{Name: resetStep, Do: o.RequestStep(o.resetUnlessWiped)},
		{Name: waitWipedStep, Do: o.RequestStep(o.waitUntilWiped)},
	}
}

// resetNode has Talos delete the node's data.
func (o *Operations) resetNode(ctx context.Context, run *workflow.Run) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	return o.requestShutdownOnce(ctx, run, req, false, func() error {
		p, err := o.planWipe(ctx, req)
		if err != nil {
			return err
		}
		if p.LeaveEtcd, err = o.shouldLeaveEtcdOnReset(ctx, req); err != nil {
			return err
		}
		node, err := o.Connect(ctx, req.Server)
		if err != nil {
			return err
		}
		defer node.Close()
		if err := o.recordPreResetState(ctx, run, req, node, p); err != nil {
			return err
		}

		if err := o.Prober.Write(ctx, func(ctx context.Context) error { return node.Reset(ctx, p.ResetOptions) }); err != nil {
			return err
		}
		run.Log(ctx, "%s", p)
		return nil
	})
}

// shouldLeaveEtcdOnReset reports whether a control plane leaves etcd gracefully before it is wiped.
func (o *Operations) shouldLeaveEtcdOnReset(ctx context.Context, req operation.Request) (bool, error) {
	if leaves, err := o.willLeaveEtcd(ctx, req); !leaves || !operation.HasVote(req) {
		return false, err
	}
	return o.canLeaveEtcdGracefully(ctx, req, req.Options.(disruptionOptions).AllowsQuorumLoss())
}

// canLeaveEtcdGracefully reports whether a control plane can leave etcd before its data is deleted. Without a quorum it cannot:
// Talos would try for minutes and delete nothing. Deleting the data regardless may destroy etcd, so it returns a pause unless
// acceptsLoss is set.
func (o *Operations) canLeaveEtcdGracefully(ctx context.Context, req operation.Request, acceptsLoss bool) (bool, error) {
	v, err := o.VotesWithout(ctx, req)
	if err != nil || v.RunsSeparateEtcd || v.HasQuorumAfterRemoval() || acceptsLoss {
		return v.HasQuorumAfterRemoval() && !v.RunsSeparateEtcd, err
	}
	return false, o.WaitAtMost(fmt.Sprintf("etcd of %s to be healthy without %s: %s", req.Cluster.Name, req.Server.Name, v),
		drainPollInterval, blockedTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{req.Server.Name}}).
		WithHint("bring back the other control planes first: %s", fleet.Command("etcd status", req.Cluster.Name))
}

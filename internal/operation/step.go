package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The adapters in this file load a step's records before each call, because they may change between calls. They fail if
// a record is gone, so a step that must work after its deletion is a plain workflow.StepFunc.

// RequestStep returns a step that calls do with the operation's request.
func (r *Runner) RequestStep(do func(context.Context, *workflow.Run, Request) error) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		req, err := r.RequestOf(ctx, run)
		if err != nil {
			return err
		}
		return do(ctx, run, req)
	}
}

// TypedStep is like RequestStep for a step of an operation whose options have type O.
func TypedStep[O any](r *Runner, do func(context.Context, *workflow.Run, TypedRequest[O]) error) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		req, err := TypedRequestOf[O](ctx, r, run)
		if err != nil {
			return err
		}
		return do(ctx, run, req)
	}
}

// ClusterStep returns a step that calls do with the operation's cluster.
func (r *Runner) ClusterStep(do func(context.Context, *workflow.Run, fleet.Cluster) error) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		c, err := r.Store.Cluster(ctx, run.Operation().ClusterID)
		if err != nil {
			return err
		}
		return do(ctx, run, c)
	}
}

// DriverStep returns a step that calls do with the operation's server and the driver of its account.
func (r *Runner) DriverStep(
	do func(context.Context, *workflow.Run, fleet.Server, provider.Driver) error,
) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		s, driver, err := r.ServerAndDriver(ctx, run)
		if err != nil {
			return err
		}
		return do(ctx, run, s, driver)
	}
}

// ServerStep is like DriverStep for a step that does not call the provider.
func (r *Runner) ServerStep(do func(context.Context, *workflow.Run, fleet.Server) error) workflow.StepFunc {
	return r.DriverStep(func(ctx context.Context, run *workflow.Run, s fleet.Server, _ provider.Driver) error {
		return do(ctx, run, s)
	})
}

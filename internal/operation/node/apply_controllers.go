package node

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// controllerTrial is how long a restarted controller must stay ready. It spans a change of the leader, before which a
// controller manager starts no controllers.
const controllerTrial = 30 * time.Second

func restartsController(req operation.Request, plan applyPlan) bool {
	restarts := func(name string) bool { return slices.Contains(plan.Prediction.Services, name) }
	hasControllers := req.Server.Assignment.Role == fleet.ControlPlane && !req.Cluster.BootstrappedAt.IsZero()
	return hasControllers && slices.ContainsFunc(fleet.Controllers(), restarts)
}

// checkConfigBrokeNoController keeps a repeated rollout from breaking one more control plane each time. It counts the broken
// one as up to date. A node whose own controller crashes has nothing to lose.
func (o *Operations) checkConfigBrokeNoController(ctx context.Context, req applyRequest) error {
	planes, err := o.Store.ControlPlanes(ctx, req.Cluster, fleet.Ready)
	if err != nil || o.crashingController(ctx, req.Cluster, req.Server) != "" {
		return err
	}
	for _, s := range planes {
		name := o.crashingController(ctx, req.Cluster, s)
		if name == "" {
			continue
		}
		other := req
		other.Server = s
		plan, err := o.planApply(ctx, other)
		if err != nil {
			return o.waitIfUnavailable(other.Request, err)
		}
		if !restartsController(other.Request, plan) {
			return fleet.Errorf(fleet.Refused, "%s keeps its config: with the saved one, %s does not stay up on %s", req.Server.Name, name, s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeController, Servers: []string{s.Name}}).
				WithHint("see why: %s. Fix the config, then: %s",
					fleet.Command("cluster health", req.Cluster.Name), fleet.Command("cluster apply", req.Cluster.Name))
		}
	}
	return nil
}

// crashingController returns "" if none crashes, or the node does not answer.
func (o *Operations) crashingController(ctx context.Context, c fleet.Cluster, s fleet.Server) (name string) {
	_ = o.WithClusterNode(ctx, &c, s, func(ctx context.Context, node *talos.Node) error {
		pods, err := node.StaticPods(ctx)
		for _, p := range pods {
			if slices.Contains(fleet.Controllers(), p.Name) && p.IsFailing() {
				name = p.Name
			}
		}
		return err
	})
	return name
}

// waitForControllers waits until the controller manager and the scheduler stay up, if the new config restarts them. A node
// is Ready without them.
func (o *Operations) waitForControllers(ctx context.Context, run *workflow.Run, req operation.Request, state applyState) error {
	if !state.RestartsController || state.WasUnhealthy {
		return nil
	}
	why, err := o.ComponentsPendingReason(ctx, req.Cluster, req.Server, nil)
	if err != nil {
		why = talos.ErrorText(err)
	}

	if isReady := why == ""; isReady == state.ControllersReadyAt.IsZero() {
		if state.ControllersReadyAt = (time.Time{}); isReady {
			state.ControllersReadyAt = o.Now()
		}
		if err := applyKey.Set(ctx, run, state); err != nil {
			return err
		}
	}
	what := "the controllers of " + req.Server.Name + " to stay up"
	if why != "" {
		what += ": " + why
	} else if o.Now().Sub(state.ControllersReadyAt) >= o.Paced(controllerTrial) {
		return nil
	}
	return o.WaitAtMost(what, servicePollInterval, componentStartTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeController, Servers: []string{req.Server.Name}}).
		WithHint("see why: %s. If the config is wrong, fix it, then: %s",
			fleet.Command("cluster health", req.Cluster.Name), fleet.Command("cluster apply", req.Cluster.Name))
}

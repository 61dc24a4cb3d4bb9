package cli

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// awaitAppliedFiles follows what an apply has started: control planes, then node pools, then add-ons.
func (p *program) awaitAppliedFiles(ctx context.Context, c *client.Client, plan client.FleetPlan, timeout time.Duration) error {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, fleet.Errorf(fleet.Unavailable, "the work continues after %s", timeout))
		defer cancel()
	}
	if err := p.awaitOperationIDs(ctx, c, plan.Operations); err != nil {
		return err
	}
	for _, planned := range plan.Groups {
		if planned.Change.End {
			continue
		}
		w := &workersCommand{program: p, group: planned.Name}
		g, err := w.findGroup(ctx, c, planned.Cluster)
		if err == nil && !g.Paused {
			_, err = w.awaitGroup(ctx, c, g)
		}
		if err != nil {
			return err
		}
	}
	for _, a := range plan.Addons {
		if err := p.awaitAddons(ctx, c, a); err != nil {
			return err
		}
	}
	return nil
}

func (p *program) awaitOperationIDs(ctx context.Context, c *client.Client, ids []string) error {
	var ops []progress.Operation
	for _, id := range ids {
		op, err := c.Operation(ctx, id)
		if err != nil {
			return err
		}
		ops = append(ops, progress.Operation{Operation: op})
	}
	if len(ops) == 0 {
		return nil
	}
	if err := p.watchOperations(ctx, c, ops); err != nil {
		return err
	}
	return errors.Join(lists.Map(ops, func(op progress.Operation) error { return op.Err() })...)
}

// awaitAddons polls, because the add-ons of a new cluster have no operation until it runs.
func (p *program) awaitAddons(ctx context.Context, c *client.Client, plans client.ClusterAddonPlans) error {
	return wait.Until(ctx, "the add-ons of "+plans.Cluster, time.Second, func(ctx context.Context) (bool, error) {
		cluster, err := c.Cluster(ctx, plans.Cluster)
		if err != nil || cluster.BootstrappedAt.IsZero() { // nothing installs them yet
			return true, err
		}
		all, err := c.Addons(ctx, plans.Cluster)
		isDone := true
		for _, a := range all.Items {
			if !slices.ContainsFunc(plans.Plans, func(plan client.AddonPlan) bool { return plan.Addon.Name == a.Name }) {
				continue
			}
			if a.State == client.AddonFailed {
				return true, fleet.Errorf(fleet.Refused, "add-on %s of %s has failed: %s",
					a.Name, plans.Cluster, strings.Join(a.Problems, "; ")).
					WithHint("to retry: %s", fleet.Command("addon upgrade", plans.Cluster, a.Name))
			}
			isDone = isDone && a.State != client.AddonPending && a.State != client.AddonRemoving
		}
		return isDone, err
	})
}

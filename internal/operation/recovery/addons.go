package recovery

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const reappliedKey workflow.Key[bool] = "add-ons reapplied"

// reapplyAddons applies each add-on as it is saved, because the snapshot may have an older version or token.
func (rc *recoverer) reapplyAddons(ctx context.Context, t task) error {
	isDone, err := reappliedKey.Get(t.run)
	if err != nil {
		return err
	}
	addons, err := rc.Store.Addons(ctx, t.Cluster.ID)
	if err != nil || len(addons) == 0 {
		return t.run.NotNeeded(err)
	}
	if !isDone {
		for _, a := range lists.Filter(addons, func(a fleet.Addon) bool { return manage.IsWanted(a) && !a.IsDue() }) {
			a.State, a.Error = fleet.AddonPending, ""
			if err := rc.Store.UpdateAddon(ctx, &a); errors.Is(err, store.ErrStale) {
				return rc.Wait("another change to add-on "+a.Name, pollInterval)
			} else if err != nil {
				return err
			}
		}
		if err := reappliedKey.Set(ctx, t.run, true); err != nil {
			return err
		}
	}

	op, err := rc.runner.EnsureAddons(ctx, t.Actor, t.Cluster.ID)
	if err != nil {
		return err
	}
	if op.ID != "" {
		return rc.Wait("the add-ons to be applied (operation "+op.ID+")", pollInterval)
	}
	return rc.checkApplied(ctx, t)
}

func (rc *recoverer) checkApplied(ctx context.Context, t task) error {
	addons, err := rc.Store.Addons(ctx, t.Cluster.ID)
	for _, a := range lists.Filter(addons, func(a fleet.Addon) bool { return a.State == fleet.AddonFailed }) {
		if !slices.Contains(t.FailedAddons, a.Name) {
			return fleet.Errorf(fleet.Refused, "add-on %s: %s", a.Name, a.Error).
				WithHint("see the details: %s. Then: %s", a.RetryCommand(t.Cluster.Name), operation.RetryCommand(t.run))
		}
		t.run.Warn(ctx, "add-on %s had failed before the recovery, and is as the backup has it: %s", a.Name, a.RetryCommand(t.Cluster.Name))
	}
	return err
}

// awaitAddons waits until the add-ons are ready, and reports unmanaged add-ons.
func (rc *recoverer) awaitAddons(ctx context.Context, t task) error {
	addons, err := rc.Store.AllAddons(ctx, t.Cluster.ID)
	if err != nil {
		return err
	}
	return rc.withKubernetes(ctx, t, func(k *kube.Cluster, nodes []kube.Node) error {
		statuses, err := rc.runner.InspectAddons(ctx, t.Cluster, addons)
		if err != nil {
			return err
		}
		for _, a := range addons {
			if why := findUnready(statuses[a.Name].Problems, nodes); why != "" {
				return rc.WaitAtMost("add-on "+a.Name+" to be ready: "+why, pollInterval, readyTimeout).
					WithCause(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("%s", t.checkAndRetry())
			}
		}

		running, err := k.RunningAddons(ctx)
		for _, name := range running {
			if !slices.ContainsFunc(addons, func(a fleet.Addon) bool { return a.Name == name && a.State != fleet.AddonRemoved }) {
				warnOfUnmanaged(ctx, t, name)
			}
		}
		return err
	})
}

// findUnready returns the first problem that no node that is down explains, or "".
func findUnready(problems []kube.WorkloadProblem, nodes []kube.Node) string {
	hasNodeDown := slices.ContainsFunc(nodes, func(n kube.Node) bool { return !n.Ready })
	for _, p := range problems {
		if !p.IsExcused || !hasNodeDown {
			return p.Reason
		}
	}
	return ""
}

func warnOfUnmanaged(ctx context.Context, t task, name string) {
	effect := "It is not updated"
	if addon.HoldsToken(name) {
		effect = "It has the Hetzner token of the backup, and volumes and load balancers may not work on new nodes"
	}
	t.run.Warn(ctx, "add-on %s runs in the cluster, but its record lacks it. %s. To manage it: %s",
		name, effect, fleet.Command("addon install", t.Cluster.Name, name))
	t.run.SetOutcome("Recovered, add-ons missing from the record")
}

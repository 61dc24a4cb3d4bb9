package addons

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// apply brings the cluster in line with an add-on's record, and leaves the new state in a.
func (p *Applier) apply(ctx context.Context, run *workflow.Run, c fleet.Cluster, a *fleet.Addon) error {
	if err := duplicate.CheckIsOriginal(ctx, p.ops.Store, p.ops.Drivers, c); err != nil {
		return err
	}
	archive, err := p.ops.Store.AddonArchive(ctx, *a)
	if err != nil {
		return err
	}
	k, err := p.ops.Kubernetes(ctx, c.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	plan, err := p.plan(ctx, k, c, *a, archive)
	if err != nil {
		return err
	}
	if a.Token != "" && a.State == fleet.AddonPending {
		if err := p.prepareController(ctx, k, *a); err != nil {
			return err
		}
	}

	// Record the objects first, so that they are pruned even after a crash. It fails if the plan is outdated.
	wanted := lists.Map(plan.wanted, func(o wantedObject) fleet.ObjectRef { return o.ObjectRef })
	a.Objects = lists.Union(a.Objects, wanted)
	if err := p.ops.Store.UpdateAddon(ctx, a); err != nil {
		return err
	}
	if err := plan.execute(ctx, run); err != nil {
		return err
	}

	switch {
	case a.State == fleet.AddonPending:
		a.State, a.Objects, a.AppliedAt = fleet.AddonInstalled, wanted, p.ops.Now()
		a.Location, a.Defaults = plan.location, plan.defaults
	case plan.isTakenOver:
		a.State = fleet.AddonDetached
	default:
		a.MarkRemoved()
	}
	run.Log(ctx, "%s %s is %s", a.Name, a.Version, a.State)
	return nil
}

// prepareController checks the token of a Hetzner controller, and gives the nodes the IDs and labels that it needs.
func (p *Applier) prepareController(ctx context.Context, k *kube.Cluster, a fleet.Addon) error {
	if a.IsSecondToken { // when it was saved, the project may have had no servers to recognize it by
		if err := p.manager.CheckSecondToken(ctx, a.SharedToken); err != nil {
			return err
		}
	}
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return err
	}
	return p.ops.SetProviderIDs(ctx, k, a.ClusterID, nodes...)
}

func (p *plan) execute(ctx context.Context, run *workflow.Run) error {
	for _, o := range p.wanted {
		if o.drift.Empty() {
			continue
		}
		if err := o.Apply(ctx, o.owner, o.manifest); err != nil {
			return rejected(o.ObjectRef, err)
		}
		run.Log(ctx, "applied %s", o.ObjectRef)
	}
	for _, o := range slices.Backward(p.obsolete) { // workloads go before their permissions and Secrets
		if o.keptBecause != "" {
			run.Log(ctx, "kept %s: %s", o.ObjectRef, o.keptBecause)
			continue
		}
		if err := o.Delete(ctx); err != nil {
			return err
		}
		run.Log(ctx, "deleted %s", o.ObjectRef)
	}
	return nil
}

// sensitiveError may quote the user's values. Previews show it, but logs and records, which readers can see, do not.
type sensitiveError struct {
	error
	summary string
}

func (e sensitiveError) Unwrap() error { return e.error }

func rejected(ref fleet.ObjectRef, err error) error {
	if fleet.KindOf(err) == fleet.Invalid {
		err = fleet.Errorf(fleet.Invalid, "%w", err).
			WithHint("correct the values. To change an immutable field, delete the object first")
	}
	return sensitiveError{err, "Kubernetes did not accept " + ref.String()}
}

func publicReason(err error) string {
	if sensitive, ok := errors.AsType[sensitiveError](err); ok {
		return sensitive.summary
	}
	return err.Error()
}

// Package addons applies Helm charts to clusters. Package manage validates and saves a change; one operation then
// applies all due changes of a cluster:
//
//	pending ──▶ installed ──▶ removing ──▶ removed
//	   ▲ │          │
//	   │ ▼          └───────▶ detached
//	  failed
//
// Each change is attempted once: nothing reverts drift. Objects that the manager did not create, or that another tool
// has taken over, are never written or deleted.
package addons

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	pollInterval = 2 * time.Second
	apiTimeout   = 30 * time.Minute // as long as a bootstrap waits for the API
	stepTimeout  = 3 * time.Minute

	attemptedKey workflow.Key[[]string] = "attempted" // the add-ons that decide the operation's outcome
	retryKey     workflow.Key[bool]     = "retry"
)

// Applier previews and applies add-ons.
type Applier struct {
	ops     *operation.Runner
	manager *manage.Manager
}

// New registers the operation.
func New(r *operation.Runner, m *manage.Manager) *Applier {
	p := &Applier{r, m}
	r.Register(operation.Definition{
		Verb: verb.Addons, CheckRights: p.checkRights, OnCancel: p.failDue,
		Steps: operation.FixedSteps(
			workflow.Step{Name: "apply add-ons", Do: r.ClusterStep(p.applyDue), Timeout: stepTimeout},
		),
		RetryPoint: func(context.Context, fleet.Operation, fleet.Server) (string, []workflow.Edit, error) {
			return "", []workflow.Edit{retryKey.To(true)}, nil
		},
	})
	return p
}

// checkRights guards retries, which apply every failed add-on.
func (p *Applier) checkRights(ctx context.Context, op fleet.Operation, _ []byte) error {
	all, err := p.ops.Store.Addons(ctx, op.ClusterID)
	if err != nil {
		return err
	}
	holdsToken := slices.ContainsFunc(all, func(a fleet.Addon) bool { return a.Error != "" && a.Token != "" })
	return manage.CheckMayChangeAddon(ctx, op.ClusterID, holdsToken)
}

// applyDue reads the records again after each add-on, because users may save more changes meanwhile.
func (p *Applier) applyDue(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	if err := p.resumeFailed(ctx, run); err != nil {
		return err
	}
	attempted, err := attemptedKey.Get(run)
	if err != nil {
		return err
	}
	for {
		all, err := p.ops.Store.Addons(ctx, c.ID)
		if err != nil {
			return err
		}
		manage.SortAddons(all)
		i := slices.IndexFunc(all, fleet.Addon.IsDue)
		if i < 0 {
			return firstFailure(c, all, attempted)
		}
		attempted = lists.Union(attempted, []string{all[i].Name})
		if err := attemptedKey.Set(ctx, run, attempted); err != nil {
			return err
		}
		if err := p.attempt(ctx, run, c, all[i]); err != nil && !errors.Is(err, store.ErrStale) {
			return err
		}
	}
}

// attempt applies an add-on and records the result. A failure does not stop the other add-ons.
func (p *Applier) attempt(ctx context.Context, run *workflow.Run, c fleet.Cluster, a fleet.Addon) error {
	err := p.apply(ctx, run, c, &a)
	hasTime := p.ops.Now().Sub(run.StepStarted()) < p.ops.PacedTimeout(apiTimeout)
	switch {
	case errors.Is(err, store.ErrStale):
		return err
	case fleet.KindOf(err) == fleet.Unavailable && hasTime:
		return p.ops.Wait("the Kubernetes API to accept "+a.Name+" ("+publicReason(err)+")", pollInterval)
	case err != nil:
		a.Fail(publicReason(err))
		run.Warn(ctx, "%s: %s", a.Name, a.Error)
	}
	return p.ops.Store.UpdateAddon(ctx, &a)
}

func firstFailure(c fleet.Cluster, all []fleet.Addon, attempted []string) error {
	for _, a := range all {
		if a.Error == "" || !slices.Contains(attempted, a.Name) {
			continue
		}
		return workflow.Permanent(fleet.Errorf(fleet.Refused, "add-on %s: %s", a.Name, a.Error).
			WithHint("to see the details, or to apply it again: %s", a.RetryCommand(c.Name)))
	}
	return nil
}

// resumeFailed makes the failed add-ons due if the operation is a retry.
func (p *Applier) resumeFailed(ctx context.Context, run *workflow.Run) error {
	if isRetry, err := retryKey.Get(run); err != nil || !isRetry {
		return err
	}
	if err := p.update(ctx, run, func(a fleet.Addon) bool { return a.Error != "" }, (*fleet.Addon).Retry); err != nil {
		return err
	}
	return retryKey.Set(ctx, run, false)
}

// failDue keeps the reconciler from restarting a cancelled operation.
func (p *Applier) failDue(ctx context.Context, run *workflow.Run) error {
	return p.update(ctx, run, fleet.Addon.IsDue, func(a *fleet.Addon) { a.Fail("the change was cancelled") })
}

func (p *Applier) update(
	ctx context.Context, run *workflow.Run, match func(fleet.Addon) bool, edit func(*fleet.Addon),
) error {
	all, err := p.ops.Store.Addons(ctx, run.Operation().ClusterID)
	for _, a := range lists.Filter(all, match) {
		edit(&a)
		err = errors.Join(err, p.ops.Store.UpdateAddon(ctx, &a))
	}
	return err
}

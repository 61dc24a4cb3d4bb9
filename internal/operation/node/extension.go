package node

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Installing or removing an extension saves a setting, and then upgrades nodes to the Talos that they already run. The upgrade
// builds each node's installer from the settings.
func (o *Operations) extensionDefinitions() []operation.Definition {
	return []operation.Definition{
		o.serverExtensionDefinition(verb.InstallServerExtension), o.serverExtensionDefinition(verb.RemoveServerExtension),
		o.clusterExtensionDefinition(verb.InstallClusterExtension), o.clusterExtensionDefinition(verb.RemoveClusterExtension),
	}
}

func (o *Operations) clusterExtensionDefinition(v verb.Verb) operation.Definition {
	spec := o.extensionRollout()
	return operation.Definition{
		Verb: v, Precheck: o.checkClusterExtension, Confirmation: o.clusterExtensionQuestion, RetryPoint: o.rollouts.RetryPointFunc(spec),
		Steps:  operation.FixedSteps(o.withSavedExtension(o.checkClusterExtension, o.rollouts.Steps(spec, "change one after the other"))...),
		OnFail: o.restoreExtension,
		OnCancel: func(ctx context.Context, run *workflow.Run) error {
			if err := run.CancelChildren(ctx); err != nil {
				return err
			}
			return o.restoreExtension(ctx, run)
		},
	}
}

func (o *Operations) extensionRollout() rollout.Spec {
	spec := o.upgradeRollout()
	spec.UpToDateText, spec.Preview = "need no change", o.previewExtension
	spec.Options = rollout.TypedOptions(verb.ExtensionOptions.NodeOptions)
	return spec
}

// serverExtensionDefinition runs the upgrade's steps itself, because a server has only one operation at a time.
func (o *Operations) serverExtensionDefinition(v verb.Verb) operation.Definition {
	upgrade := o.upgradeDefinition()
	cleanUp := func(ctx context.Context, run *workflow.Run) error {
		return errors.Join(o.restoreExtension(ctx, run), o.cleanUpUpgrade(ctx, run))
	}
	return operation.Definition{
		Verb: v, Precheck: o.checkServerExtension, Confirmation: o.serverExtensionQuestion, RetryPoint: upgrade.RetryPoint, OnFail: cleanUp, OnCancel: cleanUp,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			steps, err := upgrade.Steps(run)
			steps[stepIndex(steps, chooseTalosStep)].Do = o.RequestStep(o.recordExtensionUpgrade)
			return o.withSavedExtension(o.checkServerExtension, steps), err
		},
	}
}

// recordExtensionUpgrade is like recordUpgradePlan, but leaves a server alone that the change does not affect.
func (o *Operations) recordExtensionUpgrade(ctx context.Context, run *workflow.Run, req operation.Request) error {
	change, err := o.previewServerExtension(ctx, req)
	if err != nil {
		return err
	}
	if !change.UpToDate {
		return o.recordUpgradePlan(ctx, run)
	}
	if change.Summary != "" {
		run.Warn(ctx, "%s", change.Summary)
	} else {
		run.Log(ctx, "%s", describeUnchanged(req))
	}
	return upgradeKey.Set(ctx, run, upgradePlan{UpToDate: true})
}

// withSavedExtension puts the step that saves the setting before steps. Each of them saves it too, unless that is done: a retry may
// start at any step, after the clean-up has restored the previous setting.
func (o *Operations) withSavedExtension(check func(context.Context, operation.Request) error, steps []workflow.Step) []workflow.Step {
	save := func(ctx context.Context, run *workflow.Run) error { return o.saveExtension(ctx, run, check) }
	steps = slices.Clone(steps)
	for i, s := range steps {
		steps[i].Do = func(ctx context.Context, run *workflow.Run) error {
			if err := save(ctx, run); err != nil {
				return err
			}
			return s.Do(ctx, run)
		}
	}
	return slices.Insert(steps, 0, workflow.Step{Name: "save the setting", Do: save})
}

// saveExtension checks the change once more and saves it. It records the previous setting first, for restoreExtension.
func (o *Operations) saveExtension(ctx context.Context, run *workflow.Run, check func(context.Context, operation.Request) error) error {
	saved, begun, err := operation.SavedExtensionKey.Lookup(run)
	if err != nil || saved.Complete {
		return err
	}
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if req.Server.ID == "" {
		err = o.LockVersions(ctx, run, req.Cluster)
	} else {
		err = operation.CheckSameCluster(run.Operation(), req.Server)
	}
	if err != nil {
		return err
	}
	c, err := o.loadExtensionChange(ctx, req)
	if err != nil {
		return err
	}

	if !begun {
		if err := check(ctx, req); err != nil {
			return err
		}
		saved = operation.SavedExtension{Name: c.name, From: extensionID(c.from), To: extensionID(c.to)}
		if err := operation.SavedExtensionKey.Set(ctx, run, saved); err != nil {
			return err
		}
	}
	if err := o.writeExtensionChange(ctx, run, c); err != nil {
		return err
	}
	saved.Complete = true
	return operation.SavedExtensionKey.Set(ctx, run, saved)
}

// restoreExtension undoes saveExtension unless a node has finished booting with the change. Otherwise new nodes and automatic
// upgrades would get an extension that may be faulty. For the same reason it never undoes a removal.
func (o *Operations) restoreExtension(ctx context.Context, run *workflow.Run) error {
	saved, begun, err := operation.SavedExtensionKey.Lookup(run)
	if err != nil || !begun {
		return err
	}
	if saved.To == "" {
		saved.Complete = false // a retry saves it again, without the check that the extension is still there
		return operation.SavedExtensionKey.Set(ctx, run, saved)
	}
	proven, err := o.HasProvenImage(ctx, run.ID())
	if err != nil {
		return err
	}
	if !proven && saved.From != saved.To {
		// Without its server, cluster or previous extension, there is nothing to restore.
		if err := o.revertExtension(ctx, run, saved); err != nil && fleet.KindOf(err) != fleet.NotFound {
			return err
		}
	}
	return operation.SavedExtensionKey.Delete(ctx, run)
}

func (o *Operations) revertExtension(ctx context.Context, run *workflow.Run, saved operation.SavedExtension) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil || req.Cluster.ID != run.Operation().ClusterID {
		return err
	}
	c, err := o.newExtensionChange(ctx, req, saved.Name, saved.From)
	if err != nil || extensionID(c.from) != saved.To {
		return err
	}
	run.Warn(ctx, "no node finished booting with the change: the previous setting is restored")
	return o.writeExtensionChange(ctx, run, c)
}

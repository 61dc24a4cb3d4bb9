package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) keepDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Keep, Precheck: o.checkKeep, Steps: operation.FixedSteps(
		workflow.Step{Name: "save the patch", Do: o.RequestStep(o.saveTrialPatch)},
		workflow.Step{Name: "keep the config", Do: o.RequestStep(o.keepConfig)},
		workflow.Step{Name: "compare it with the settings", Do: o.finishApply},
	)}
}

func (o *Operations) checkKeep(ctx context.Context, req operation.Request) error {
	if err := o.checkTrialActive(ctx, req); err != nil {
		return err
	}
	return o.checkRunningConfigForRollback(ctx, req) // before its patch is saved
}

// checkRunningConfigForRollback refuses a config that the node could not boot with after a rollback to its previous Talos. An
// unreachable node passes, and is checked again before it gets the config.
func (o *Operations) checkRunningConfigForRollback(ctx context.Context, req operation.Request) error {
	b, err := o.BootInfo(ctx, req.Server)
	if err != nil {
		return nil
	}
	running, _, err := o.MachineConfigs(ctx, req.Server)
	if err != nil {
		return nil
	}
	return o.checkConfigForAutoRollback(ctx, req, b.Tag, running)
}

func (o *Operations) saveTrialPatch(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if err := o.waitForUserNetworkTrial(ctx, req); err != nil {
		return err
	}
	trial, trying, err := o.ActiveTrial(ctx, req.Server.ID)
	switch {
	case err != nil:
		return err
	case !trying:
		return o.checkTrialActive(ctx, req)
	case trial.Patch == "":
		return nil
	}

	t, found, err := trialPatchKey.Read(ctx, o.Store, trial.OperationID)
	if err == nil && !found {
		err = errors.New("it is not recorded")
	}
	if err != nil {
		return fmt.Errorf("read the patch in try mode on %s: %w", req.Server.Name, err)
	}
	if _, err := o.layers.EditLayer(ctx, run.Operation().Actor, t.Layer, patches.SaveOptions{Reason: "tried on " + req.Server.Name}, patches.PutPatchEdit(t.Name, t.Text)); err != nil {
		return err
	}
	run.Log(ctx, "saved patch %s in %s", trial.Patch, trial.Layer)
	return nil
}

// keepConfig makes the node's running config permanent.
func (o *Operations) keepConfig(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if err := o.checkRunningConfigForRollback(ctx, req); err != nil {
		return err
	}
	return o.finishTrial(ctx, run, func(running, _ []byte) []byte { return running }, "%s keeps the config from try mode")
}

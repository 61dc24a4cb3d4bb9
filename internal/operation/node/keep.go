package node

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) keepWork() operation.Definition {
	return operation.Definition{Verb: verb.Keep, Precheck: o.mayKeep, Steps: operation.FixedSteps(
		workflow.Step{Name: "save the patch", Do: o.savePatch},
		workflow.Step{Name: "keep the config", Do: o.keepConfig},
		workflow.Step{Name: "compare it with the settings", Do: o.settle},
	)}
}

func (o *Operations) mayKeep(ctx context.Context, in operation.Request) error {
	if err := o.mayEndTrial(ctx, in); err != nil {
		return err
	}
	return o.staysReadable(ctx, in) // before a patch is saved for it
}

// staysReadable refuses a config that a node could not boot with if it went back to the Talos before. Who is silent is asked again before it gets one.
func (o *Operations) staysReadable(ctx context.Context, in operation.Request) error {
	b, err := o.BootInfo(ctx, in.Server)
	if err != nil {
		return nil
	}
	running, _, err := o.MachineConfigs(ctx, in.Server)
	if err != nil {
		return nil
	}
	return o.fallsOn(ctx, in, b.Tag, running)
}

// savePatch writes the patch down that was tried.
func (o *Operations) savePatch(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.awaitTriedNetwork(ctx, in); err != nil {
		return err
	}
	trial, trying, err := o.ActiveTrial(ctx, in.Server.ID)
	switch {
	case err != nil:
		return err
	case !trying:
		return o.mayEndTrial(ctx, in)
	case trial.Patch == "":
		return nil
	}

	var t tried
	data, err := o.Store.OperationValue(ctx, trial.OperationID, triedKey)
	if err == nil {
		err = json.Unmarshal(data, &t)
	}
	if err != nil {
		return fmt.Errorf("read the patch that %s tries: %w", in.Server.Name, err)
	}
	if _, err := o.layers.EditLayer(ctx, run.Operation().Actor, t.Layer, patches.Save{Why: "tried on " + in.Server.Name}, patches.Putting(t.Name, t.Text)); err != nil {
		return err
	}
	run.Log(ctx, "patch %s of %s is saved", trial.Patch, trial.Layer)
	return nil
}

// keepConfig gives the node for good what it runs.
func (o *Operations) keepConfig(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.staysReadable(ctx, in); err != nil {
		return err
	}
	return o.endTrial(ctx, run, func(running, _ []byte) []byte { return running }, "%s keeps the config that it tried")
}

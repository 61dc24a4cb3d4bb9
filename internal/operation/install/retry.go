package install

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// keptKey says that the rescue system of the last attempt is used if it still runs: what a person mended there stays, and no restart
// is needed.
const keptKey = "kept"

// installOptions are how an install was ordered, with what was changed when it was tried again.
func installOptions(run *workflow.Run) (options Options, err error) {
	if err := run.Input(&options); err != nil {
		return options, err
	}
	var change operation.RetryOptions
	if _, err := run.Get(operation.RetryOptionsKey, &change); err != nil {
		return options, err
	}
	return with(options, change), nil
}

// with is how an install goes with what was changed when it was tried again.
func with(options Options, c operation.RetryOptions) Options {
	if c.ImageSHA256 != nil {
		options.ImageSHA256 = *c.ImageSHA256
	}
	return options
}

// Checksum is the checksum that an install compares its image with, where that is what may have stopped it; else "".
func (o *Operations) Checksum(ctx context.Context, op fleet.Operation) (string, error) {
	other := op.Cause.Code != "" && op.Cause.Code != fleet.CodeChecksum
	if op.Kind != verb.Install.Kind || op.State != fleet.Failed || op.Step != stepWriteImage || other {
		return "", nil
	}
	input, err := o.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return "", err
	}
	changed, err := o.Store.OperationValue(ctx, op.ID, operation.RetryOptionsKey)
	if err != nil {
		return "", err
	}
	options, change := Options{}, operation.RetryOptions{}
	if err := json.Unmarshal(input, &options); err != nil {
		return "", err
	}
	if changed != nil {
		if err := json.Unmarshal(changed, &change); err != nil {
			return "", err
		}
	}
	return with(options, change).ImageSHA256, nil
}

func (o *Operations) retryInstall(ctx context.Context, op fleet.Operation, s fleet.Server) (step string, values map[string]any, err error) {
	if err := o.sameInstall(ctx, op, s); err != nil {
		return "", nil, err
	}
	values = operation.ClearValues(rebootKey, talosOrdersKey, pushKey, bootKey, keptKey)
	switch op.Step {
	case stepUpgrade:
		return "", operation.ClearValues(operation.ShutdownKey), nil
	case stepWaitKubernetes, stepLabel:
		return "", nil, o.EnsureBootstrap(ctx, op.Actor, s)
	case "boot Talos", stepStartKernel, "hand over the config", "wait for the control plane", "check the node":
		if o.RunsAsNode(ctx, s) {
			return "check the node", nil, o.EnsureBootstrap(ctx, op.Actor, s)
		}
	}

	if verb.StoppedInRescue(op) { // if using it on did not help last time, it is booted anew
		kept, err := o.Store.OperationValue(ctx, op.ID, keptKey)
		if err != nil {
			return "", nil, err
		}
		if kept == nil && s.Provider != fleet.Manual {
			delete(values, bootKey)
			values[keptKey] = true
		}
	}

	return "check the records", values, nil
}

// sameInstall refuses to go on with an install that another one overtook, or whose server is to be something else now.
func (o *Operations) sameInstall(ctx context.Context, op fleet.Operation, s fleet.Server) error {
	// It joined meanwhile: what is left of the install harms no node.
	last := []string{"boot Talos", stepStartKernel, "hand over the config", "wait for the control plane", "check the node", stepWaitKubernetes, stepUpgrade, stepLabel}
	joined := s.IsNode() && slices.Contains(last, op.Step)
	if err := o.installable(s); err != nil && !joined {
		return err
	}
	if err := operation.CheckSameCluster(op, s); err != nil {
		return err
	}
	newest, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Kind: verb.Install.Kind, Limit: 1})
	if err != nil || len(newest) == 0 || newest[0].ID == op.ID {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s was installed once more after operation %s", s.Name, op.ID).
		WithHint("retry the later one: %s", fleet.Command("operation retry", newest[0].ID))
}

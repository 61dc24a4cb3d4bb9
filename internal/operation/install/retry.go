package install

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// reuseRescueKey is set to reuse the last attempt's rescue system if it still runs. Repairs made there are kept, and no restart is needed.
const reuseRescueKey workflow.Key[bool] = "kept"

// installOptions returns the install's options, including the changes made by a retry.
func installOptions(run *workflow.Run) (options Options, err error) {
	if err := run.Input(&options); err != nil {
		return options, err
	}
	change, err := operation.RetryOptionsKey.Get(run)
	if err != nil {
		return options, err
	}
	return withRetryOptions(options, change), nil
}

func withRetryOptions(options Options, retry operation.RetryOptions) Options {
	if retry.ImageSHA256 != nil {
		options.ImageSHA256 = *retry.ImageSHA256
	}
	return options
}

// SuspectChecksum returns the image checksum of a failed install if that checksum may have caused the failure, and "" otherwise.
func (o *Operations) SuspectChecksum(ctx context.Context, op fleet.Operation) (string, error) {
	otherCause := op.Cause.Code != "" && op.Cause.Code != fleet.CodeChecksum
	if op.Kind != verb.Install.Kind || op.State != fleet.Failed || op.Step != stepWriteImage || otherCause {
		return "", nil
	}
	options, err := operation.InputOf[Options](ctx, o.Runner, op.ID)
	if err != nil {
		return "", err
	}
	change, _, err := operation.RetryOptionsKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", err
	}
	return withRetryOptions(options, change).ImageSHA256, nil
}

func (o *Operations) installRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (step string, values []workflow.Edit, err error) {
	if err := o.checkRetryable(ctx, op, s); err != nil {
		return "", nil, err
	}
	values = workflow.Clear(rebootedAtKey, talosResetsKey, pushKey, operation.ShutdownKey, upgradeKey, operation.InstallerKey)
	switch op.Step {
	case stepUpgrade, stepJoin:
		return stepUpgrade, workflow.Clear(operation.ShutdownKey, upgradeKey, operation.InstallerKey), o.clusters.EnsureBootstrap(ctx, op.Actor, s)
	case stepWaitKubernetes, stepLabel:
		return "", nil, o.clusters.EnsureBootstrap(ctx, op.Actor, s)
	case "boot Talos", stepStartKernel, "hand over the config", "wait for the control plane", "check the node":
		switch o.hasJoined(ctx, s) {
		case fleet.ProbeYes:
			return "check the node", nil, o.clusters.EnsureBootstrap(ctx, op.Actor, s)
		case fleet.ProbeUnknown:
			return "", nil, mayBeNodeError(s)
		}
	}

	if verb.StoppedInRescue(op) { // if reusing it did not help last time, boot a new one
		_, tried, err := reuseRescueKey.Read(ctx, o.Store, op.ID) // the value is false if the rescue system was gone
		if err != nil {
			return "", nil, err
		}
		if !tried && s.Provider != fleet.Manual {
			return "check the records", append(values, reuseRescueKey.To(true)), nil
		}
	}

	return "check the records", append(values, rescueStateKey.Cleared(), reuseRescueKey.Cleared()), nil
}

// checkRetryable refuses to retry an install that a later one has superseded, or whose server has been reassigned.
func (o *Operations) checkRetryable(ctx context.Context, op fleet.Operation, s fleet.Server) error {
	// If the server has joined in the meantime, the remaining steps do not harm the node.
	lateSteps := []string{"boot Talos", stepStartKernel, "hand over the config", "wait for the control plane", "check the node", stepUpgrade, stepJoin, stepWaitKubernetes, stepLabel}
	joined := s.IsNode() && slices.Contains(lateSteps, op.Step)
	if err := o.checkInstallable(s); err != nil && !joined {
		return err
	}
	if err := operation.CheckSameCluster(op, s); err != nil {
		return err
	}
	newest, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Kind: verb.Install.Kind, Limit: 1})
	if err != nil || len(newest) == 0 || newest[0].ID == op.ID {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s was installed again after operation %s", s.Name, op.ID).
		WithHint("retry the later install: %s", fleet.Command("operation retry", newest[0].ID))
}

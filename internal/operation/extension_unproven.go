package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// SavedExtensionKey is the key of the operation value that holds a SavedExtension.
const SavedExtensionKey workflow.Key[SavedExtension] = "extension"

// SavedExtension is the stored state of an operation's change to the extensions of the settings.
type SavedExtension struct {
	Name     string `json:"name"`
	From     string `json:"from,omitempty"` // IDs; "" for none
	To       string `json:"to,omitempty"`
	Complete bool   `json:"complete,omitempty"`
}

// UpgradeKeptStep names the step of an upgrade that waits until Talos has finished booting. A node can be Ready before that, while
// a service of an extension never starts.
const UpgradeKeptStep = "wait until it is kept"

// HasProvenImage reports whether an operation, or one of its children, has seen a node finish booting its new image.
func (r *Runner) HasProvenImage(ctx context.Context, operationID string) (bool, error) {
	children, err := r.Store.Operations(ctx, store.OperationFilter{ParentID: operationID})
	if err != nil {
		return false, err
	}
	ids := []string{operationID}
	for _, child := range children {
		ids = append(ids, child.ID)
	}
	isKept := func(s fleet.OperationStep) bool { return s.Name == UpgradeKeptStep && s.State == fleet.Succeeded }
	for _, id := range ids {
		op, err := r.Store.Operation(ctx, id) // with its steps
		if err != nil || op.State == fleet.Succeeded || slices.ContainsFunc(op.Steps, isKept) {
			return err == nil, err
		}
	}
	return false, nil
}

// CheckExtensionsProven refuses an extension that a roll-out has saved for the server's cluster, until it works on a first node.
// The roll-out and its children must not call it.
func (r *Runner) CheckExtensionsProven(ctx context.Context, s fleet.Server, all []fleet.Extension) error {
	_, holder, err := r.lockHolder(ctx, versionsLockKey(fleet.Cluster{ID: s.Assignment.ClusterID}))
	if err != nil || holder == nil || holder.State.IsFinal() || holder.Kind != verb.InstallClusterExtension.Kind {
		return err
	}
	saved, _, err := SavedExtensionKey.Read(ctx, r.Store, holder.ID)
	if err != nil || saved.From == saved.To || !slices.Contains(fleet.ExtensionIDs(all), saved.To) {
		return err
	}
	if proven, err := r.HasProvenImage(ctx, holder.ID); err != nil || proven {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "%s would get extension %s, which operation %s has not verified on any node yet", s.Name, saved.Name, holder.ID).
		WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", holder.ID))
}

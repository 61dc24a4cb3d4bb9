package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ServerChange is a proposed change of a server's assignment and of its own patch.
type ServerChange struct {
	Before, After fleet.Server
	Patch         *string // text of the patch named "own"; "" removes it, nil keeps it
	// Modernise rewrites the patch for the Talos version of the cluster.
	Modernise bool
	Contents  *fleet.Contents // replaces the server's whole layer; nil keeps it
}

// CheckAssignment checks a server with its new assignment, and returns the new contents of its layer. A draft assignment may be broken.
func (t *Trial) CheckAssignment(ctx context.Context, c ServerChange) (contents fleet.Contents, err error) {
	t.subject, t.singleServer, t.noDraft = "assigning server "+c.Before.Name, true, c.Before.IsNode()
	layer, contents, err := t.stageAssignment(ctx, c)
	if err != nil {
		return contents, err
	}
	if err := validateContents(&layer, &contents); err != nil {
		return contents, t.redactErrorAll(err)
	}
	if c.After.Assignment.Draft {
		return contents, nil
	}
	return contents, t.Check(ctx)
}

// stageAssignment adds the changed server and its patch to the trial.
func (t *Trial) stageAssignment(ctx context.Context, c ServerChange) (layer resolvedLayer, contents fleet.Contents, err error) {
	layer, contents = t.before.serverLayer(c.Before), t.after.contents(fleet.ScopeServer, c.Before.ID).Clone()
	t.stageServer(c.Before, c.After)
	if c.Contents != nil {
		layer.cluster, layer.role, contents = t.before.Clusters[c.After.Assignment.ClusterID], c.After.Assignment.Role, c.Contents.Clone()
		t.stageLayer(layer, contents)
		return layer, contents, nil
	}
	if c.Patch == nil {
		return layer, contents, nil
	}

	previous := contents.Clone()
	contents.SetPatchText(fleet.PatchOwn, *c.Patch)
	if err := t.before.admit(ctx, layer, &contents, previous); err != nil {
		return layer, contents, err
	}
	layer.cluster, layer.role = t.before.Clusters[c.After.Assignment.ClusterID], c.After.Assignment.Role
	if c.Modernise {
		if err := t.owner.moderniseNewPatches(ctx, t.before, &layer, previous, &contents); err != nil {
			return layer, contents, err
		}
	}
	t.stageLayer(layer, contents)
	return layer, contents, nil
}

// CheckServerChange rejects a change, such as a new name or address, that would break an assigned server's machine config.
// action describes the change in errors.
func (ls *Layers) CheckServerChange(ctx context.Context, before, after fleet.Server, action string) error {
	if !before.Assignment.Assigned() || before.Assignment.Draft {
		return nil
	}
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	t := ls.newTrial(snap, action)
	t.singleServer = true
	t.stageServer(before, after)
	return t.Check(ctx)
}

// SuggestAssignOption adds to refusal the request option with which the assignment would succeed. If there is none, it returns
// refusal unchanged.
func (ls *Layers) SuggestAssignOption(ctx context.Context, refusal error, c ServerChange) error {
	if c.Patch == nil {
		return refusal
	}
	return ls.suggestOption(ctx, refusal, SaveOptions{Draft: c.After.Assignment.Draft, Modernise: c.Modernise, NextInstall: true}, ls.assignDryRun(ctx, c))
}

// assignDryRun returns a function that tests whether the assignment succeeds with a modernised patch.
func (ls *Layers) assignDryRun(ctx context.Context, c ServerChange) func(opts SaveOptions) error {
	return func(opts SaveOptions) error {
		snap, _, err := ls.Renderer.currentSnapshot(ctx)
		if err != nil {
			return err
		}
		c.Modernise = opts.Modernise
		contents, err := ls.newTrial(snap, "").CheckAssignment(ctx, c)
		if i := contents.PatchIndex(fleet.PatchOwn); err == nil && i >= 0 && contents.Patches[i].Text == *c.Patch {
			return errNothingToModernise
		}
		return err
	}
}

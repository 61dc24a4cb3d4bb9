package patches

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

// Patches from older guides are rejected if Talos needs another form. A save can rewrite them (SaveOptions.Modernise), and the
// error suggests that if it would work (fleet.Error.SuggestedField).

// Request options that an error can suggest, because the request would succeed with them.
const (
	OptionModernise   = "modernise"
	OptionNextInstall = "nextInstall"
)

// WithModernise wraps edit so that new and changed patches are rewritten for the Talos version they are used with.
func (ls *Layers) WithModernise(ctx context.Context, ref LayerRef, edit Edit) Edit {
	return func(c *fleet.Contents) error {
		base := c.Clone()
		if err := edit(c); err != nil {
			return err
		}
		snap, layer, err := ls.loadLayer(ctx, ref)
		if err != nil {
			return err
		}
		return ls.moderniseNewPatches(ctx, snap, &layer, base, c)
	}
}

// moderniseNewPatches rewrites the patches that differ from base. Parts that belong in the schematic remain as comments.
func (ls *Layers) moderniseNewPatches(ctx context.Context, snap *snapshot, layer *resolvedLayer, base fleet.Contents, c *fleet.Contents) error {
	_, err := ls.moderniseIfNeeded(ctx, snap, layer, base, c)
	return err
}

func (ls *Layers) moderniseIfNeeded(ctx context.Context, snap *snapshot, layer *resolvedLayer, base fleet.Contents, c *fleet.Contents) (changed bool, err error) {
	version, err := ls.targetVersion(ctx, snap, *layer, "")
	if err != nil {
		return false, err
	}
	servers, err := ls.serversUsing(ctx, snap, *layer)
	if err != nil {
		return false, err
	}

	unwrapNewPatches(c, base)
	if err := CheckLimits(ctx, layer.ref(), *c, base); err != nil {
		return false, err
	}
	for i := 0; i < len(c.Patches); i++ {
		p := c.Patches[i]
		if j := base.PatchIndex(p.Name); j >= 0 && base.Patches[j].Text == p.Text {
			continue
		}
		result, err := modernisePatch(snap, layer, p, servers, version, false)
		if err != nil || !result.Changed {
			continue // a later check rejects invalid patches
		}
		if err := checkProof(layer.title, p.Name, version, result, false); err != nil {
			return false, err
		}
		changed = true
		if prependSchematicComments(result); modernise.IsBlank(result.Text) && result.ControlPlane == "" && strings.Contains(result.Text, modernise.SchematicCommentPrefix) {
			c.Patches[i].Text = result.Text // the whole patch belongs in the schematic
			continue
		}
		i += len(replaceWithRewritten(c, i, layer.scope, result)) - 1
	}

	return changed, nil
}

func prependSchematicComments(result *modernise.Result) {
	var lines strings.Builder
	for _, a := range result.Schematic.KernelArguments {
		lines.WriteString(modernise.SchematicCommentPrefix + "kernel argument " + a + "\n")
	}
	for _, e := range result.Schematic.Extensions {
		lines.WriteString(modernise.SchematicCommentPrefix + "extension " + e + "\n")
	}
	if modernise.IsBlank(result.Text) && result.ControlPlane != "" {
		result.ControlPlane = lines.String() + result.ControlPlane
		return
	}
	result.Text = lines.String() + result.Text
}

// suggestOption adds to refusal the request option with which the save would succeed. If there is none, it returns refusal unchanged.
func (ls *Layers) suggestOption(ctx context.Context, refusal error, opts SaveOptions, try func(opts SaveOptions) error) error {
	if refusal == nil || fleet.KindOf(refusal) != fleet.Invalid || opts.Draft || ctx.Err() != nil {
		return refusal
	}
	if next := opts; !opts.NextInstall && isRunningNodeError(refusal) {
		if next.NextInstall = true; try(next) == nil {
			return SuggestNextInstall(refusal)
		}
	}
	if opts.Modernise {
		return refusal
	}
	if opts.Modernise = true; try(opts) != nil {
		return refusal
	}
	return fleet.Errorf(fleet.Invalid, "%w", refusal).
		WithHint("its Talos version requires a different, equivalent form").WithSuggestedField(OptionModernise)
}

// SuggestNextInstall adds the NextInstall option to a refusal that is caused by running nodes.
func SuggestNextInstall(refusal error) error {
	if refusal == nil || !isRunningNodeError(refusal) {
		return refusal
	}
	return fleet.Errorf(fleet.KindOf(refusal), "%w", refusal).WithHint("%s", fleet.AdviceOf(refusal)).WithSuggestedField(OptionNextInstall)
}

func isRunningNodeError(refusal error) bool {
	b, _ := errors.AsType[*BrokenServersError](refusal)
	return errors.Is(refusal, errNodeRunning) || b != nil && slices.ContainsFunc(b.Groups, func(g BrokenGroup) bool { return g.harmsRunningNodes })
}

var errNothingToModernise = errors.New("no patch needs migration")

// layerDryRun returns a function that tests whether c can be saved with the given options.
func (ls *Layers) layerDryRun(ctx context.Context, ref LayerRef, c fleet.Contents) func(opts SaveOptions) error {
	return func(opts SaveOptions) error {
		snap, layer, err := ls.loadLayer(ctx, ref)
		if err != nil {
			return err
		}
		c := c.Clone()
		if opts.Modernise {
			changed, err := ls.moderniseIfNeeded(ctx, snap, &layer, snap.Layer(layer.scope, layer.owner).Contents, &c)
			if err != nil || !changed {
				return cmp.Or(err, errNothingToModernise)
			}
		}
		return ls.dryRunSave(ctx, ref, c, opts)
	}
}

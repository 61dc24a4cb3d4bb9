package patches

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/yamlnode"
)

// CheckLimits refuses new patches and variables that exceed a limit. It must run before anything else parses them. Texts that the
// stored contents have are exempt, because they may be older than the limits.
func CheckLimits(ctx context.Context, ref LayerRef, c fleet.Contents, stored ...fleet.Contents) error {
	maxPatches, maxVariables, known := yamlnode.MaxDocuments, yamlnode.MaxKeys, map[string]bool{}
	for _, old := range stored {
		maxPatches, maxVariables = max(maxPatches, len(old.Patches)), max(maxVariables, len(old.Variables))
		for _, p := range old.Patches {
			known[p.Text] = true
		}
	}
	if len(c.Patches) > maxPatches || len(c.Variables) > maxVariables {
		return fleet.Errorf(fleet.Invalid, "%s: a layer takes at most %d patches and %d variables", ref, maxPatches, maxVariables).
			WithHint("combine some, or move them to another layer")
	}

	budget := machineconfig.NewBudget()
	for _, p := range c.Patches {
		if known[p.Text] || ctx.Err() != nil {
			continue
		}
		if e := yamlnode.AsLimit(budget.AddPatch(p.Text)); e != nil {
			return fleet.Errorf(fleet.Invalid, "%s: %w", patchTitle(ref, p.Name), e).WithHint("%s", e.Hint).
				WithLocations(fleet.PatchLocation{Line: e.Line, Column: 1, Reason: e.Reason}.InPatch(ref, p.Name))
		}
	}
	for name, value := range c.Variables {
		if slices.ContainsFunc(stored, func(old fleet.Contents) bool { return old.Variables[name] == value }) {
			continue
		}
		if err := budget.AddValue(value); err != nil {
			return fleet.Errorf(fleet.Invalid, "%s, variable %s: %w", ref, name, err)
		}
	}
	return ctx.Err()
}

// admit prepares the contents that a user sent for a layer: it restores their secrets, and checks the limits.
func (snap *snapshot) admit(ctx context.Context, layer resolvedLayer, c *fleet.Contents, previous ...fleet.Contents) error {
	snap.restoreSecrets(c, previous...)
	return CheckLimits(ctx, layer.ref(), *c, previous...)
}

// storedPatches returns a function that reports whether a patch of a server is already in effect with the same variables.
func (snap *snapshot) storedPatches(cfg *ServerConfig, s fleet.Server) func(text string) bool {
	if snap.saved == nil {
		return func(string) bool { return true }
	}
	var saved []fleet.Patch
	var changed []string
	for _, l := range snap.resolvedLayersOf(cfg, s) {
		old := snap.saved.Layer(l.scope, l.owner)
		saved = append(saved, old.Patches...)
		for name, value := range snap.contents(l.scope, l.owner).Variables {
			if value != old.Variables[name] {
				changed = append(changed, "${"+name+"}")
			}
		}
	}
	return func(text string) bool {
		inEffect := slices.ContainsFunc(saved, func(p fleet.Patch) bool { return !p.Off && p.Text == text })
		return inEffect && !slices.ContainsFunc(changed, func(ref string) bool { return strings.Contains(text, ref) })
	}
}

package patches

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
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
		return fleet.Errorf(fleet.Invalid, "%s: a layer can have at most %d patches and %d variables", ref, maxPatches, maxVariables).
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

// LayersPastLimits returns the stored layers that would be refused as new input, each with the limit that it exceeds.
func (ls *Layers) LayersPastLimits(ctx context.Context, records *store.Records, servers []fleet.Server) map[LayerRef]string {
	snap, found, mayGrow := ls.Renderer.newSnapshot(records), map[LayerRef]string{}, false
	check := func(layer resolvedLayer) {
		contents := snap.contents(layer.scope, layer.owner)
		mayGrow = mayGrow || mayGrowWhenRendered(contents)
		if err := CheckLimits(ctx, layer.ref(), contents); err != nil {
			found[layer.ref()] = err.Error()
		}
	}
	for _, c := range records.Configs {
		check(configLayer(c))
	}
	for _, c := range records.Clusters {
		check(clusterLayer(c))
		check(roleLayer(c, fleet.ControlPlane))
		check(roleLayer(c, fleet.Worker))
	}
	for _, s := range servers {
		check(snap.serverLayer(s))
	}
	if !mayGrow {
		return found
	}

	asNew := *snap
	asNew.saved = &store.Records{}
	for i, o := range ls.Renderer.renderAll(ctx, &asNew, serverPointers(servers)) {
		at := fleet.LocationsOf(o.err)
		if len(at) > 0 && found[at[0].Layer] == "" && snap.renderAndCheck(ctx, ls.Renderer, &servers[i]).err == nil {
			found[at[0].Layer] = at[0].String() + ": " + at[0].Reason // limit errors never quote the input
		}
	}
	return found
}

var copyOperation = regexp.MustCompile(`op\W+(copy|move)\b`)

// mayGrowWhenRendered reports whether contents may exceed a limit that only rendering checks. Few do, and rendering is slow.
func mayGrowWhenRendered(c fleet.Contents) bool {
	const longValue = 256
	for _, value := range c.Variables {
		if len(value) > longValue {
			return true
		}
	}
	return slices.ContainsFunc(c.Patches, func(p fleet.Patch) bool { return copyOperation.MatchString(p.Text) })
}

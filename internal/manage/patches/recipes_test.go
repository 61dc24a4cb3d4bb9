package patches_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// The user may have changed the patch's filters or disabled it since the first use.
func TestARecipeThatIsUsedAgainChangesTextsOnly(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	l.AddCluster(t, "prod", "control-plane-1", "worker-1")
	ctx, ref := t.Context(), onCluster("prod")
	use := func(name string, with recipe.Params) (fleet.Patch, []string) {
		t.Helper()
		used := ok(l.PrepareRecipe(ctx, ref, patches.RecipeUse{Recipe: name, Parameters: with}, patches.SaveOptions{}))(t)
		saved := ok(l.SavePrepared(ctx, "test", used.Prepared, patches.SaveOptions{}))(t)
		return saved.Patches[saved.PatchIndex(name)], used.Notes
	}
	sysctls := func(value string) recipe.Params {
		return recipe.Params{"sysctls": map[string]any{"vm.max_map_count": value}}
	}

	p, _ := use("sysctls", sysctls("262144"))
	p.Role, p.Architecture, p.Provider, p.Off = fleet.Worker, fleet.AMD64, fleet.HetznerRobot, true
	ok(l.UpdatePatch(ctx, "test", ref, "sysctls", func(stored *fleet.Patch) { *stored = p }, patches.SaveOptions{}))(t)
	again, notes := use("sysctls", sysctls("524288"))
	if !strings.Contains(again.Text, "524288") {
		t.Errorf("the text stays: %s", again.Text)
	}
	if again.Text = p.Text; again != p {
		t.Errorf("used again: %+v, want %+v", again, p)
	}
	if !slices.ContainsFunc(notes, func(n string) bool { return strings.Contains(n, "remains disabled") }) {
		t.Errorf("nobody hears that it is off: %q", notes)
	}

	// A role filter that the recipe set itself can be lifted again.
	labels := map[string]any{"example.com/rack": "a"}
	if p, _ := use("node-labels", recipe.Params{"labels": labels, "control_planes": true}); p.Role != fleet.ControlPlane {
		t.Errorf("for control planes: %+v", p)
	}
	if p, _ := use("node-labels", recipe.Params{"labels": labels}); p.Role != "" {
		t.Errorf("for all: %+v", p)
	}
}

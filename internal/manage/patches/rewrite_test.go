package patches_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

const (
	kernelArgsPatch   = "machine:\n  install:\n    extraKernelArgs:\n      - mitigations=off # benchmarks\n"
	registryAuthPatch = "machine:\n  registries:\n    config:\n      r.example.com:\n        auth:\n          username: ci\n          password: open-sesame-1\n"
	apiServerPatch    = "machine:\n  sysctls: {vm.a: \"1\"}\ncluster:\n  apiServer:\n    extraArgs: {v: \"4\"}\n"
)

func TestALintBeforeAnUpgradeNamesPatchesAndServers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1", "worker-2", "spare")
	l.createOldCluster(t, "control-plane-1", "worker-1", "worker-2")
	ctx := t.Context()
	l.setPatches(t, onConfig("base"), fleet.Patch{Name: "kernel", Text: kernelArgsPatch}, fleet.Patch{Name: "registry", Text: registryAuthPatch, Role: fleet.Worker}, fleet.Patch{Name: "fine", Text: "machine: {type: ''}", Off: true})
	l.setPatches(t, onServer("worker-2"), fleet.Patch{Name: "own", Text: sysctl("vm.b", "2")})

	found := ok(l.LintUpgrade(ctx, "old", "v1.14.1"))(t)
	var got []string
	for _, p := range found.Patches {
		got = append(got, string(p.Layer.Scope)+"/"+p.Layer.Owner+" "+p.Patch+" for "+strings.Join(p.Servers, " ")+": "+string(p.Modernise))
		if len(p.Findings) == 0 || p.Findings[0].Line == 0 || p.Problem != "" {
			t.Errorf("%s: %+v", p.Patch, p)
		}
	}
	want := []string{
		"config/base kernel for control-plane-1 worker-1 worker-2: equal-on-older",
		"config/base registry for worker-1 worker-2: ",
		"server/worker-2 own for worker-2: ",
	}
	for i := range want {
		if i >= len(got) || !strings.HasPrefix(got[i], want[i]) {
			t.Fatalf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	if found.From != "v1.11.6" || len(found.Broken) == 0 || len(found.Broken[0].Servers) != 3 || !strings.Contains(found.Broken[0].Reason, "machine.install") {
		t.Errorf("what breaks: %+v", found.Broken)
	}
	// Findings that the current version shares are marked, and nothing breaks.
	found = ok(l.LintUpgrade(ctx, "old", "v1.11.6"))(t)
	if len(found.Broken) != 0 {
		t.Errorf("the present version breaks %+v", found.Broken)
	}
	for _, p := range found.Patches {
		for _, f := range p.Findings {
			if !f.Preexisting {
				t.Errorf("%s: %v is said to be new", p.Patch, f.Finding)
			}
		}
	}
	_, err := l.LintUpgrade(ctx, "nope", "v1.14.1")
	refused(t, "no such cluster", err, fleet.NotFound, "nope", "cluster list")
	_, err = l.LintUpgrade(ctx, "old", "1.x")
	refused(t, "no such version", err, fleet.Invalid, "1.x", "")
}

func TestAPatchIsModernisedInPlaceWithProofAndPlan(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	l.createOldCluster(t, "control-plane-1", "worker-1")
	ctx := t.Context()
	l.setPatches(t, onConfig("base"), fleet.Patch{Name: "kernel", Text: kernelArgsPatch}, fleet.Patch{Name: "registry", Text: registryAuthPatch, Architecture: fleet.AMD64}, fleet.Patch{Name: "api", Text: apiServerPatch})

	// The cluster's own version needs no rewrite.
	out := ok(l.Modernise(ctx, "test", onConfig("base"), "kernel", manage.ModerniseOptions{}, patches.SaveOptions{}))(t)
	if out.TalosVersion != "v1.11.6" || out.Result.Changed || out.Saved {
		t.Errorf("for the version it was written for: %+v", out)
	}
	// A dry run reports the result, saves nothing and shows no secret.
	out = ok(l.Modernise(ctx, "test", onConfig("base"), "registry", manage.ModerniseOptions{TalosVersion: "v1.14.1", All: true, DryRun: true}, patches.SaveOptions{}))(t)
	if !out.Result.Changed || out.Saved || !strings.Contains(out.Result.Text, "RegistryAuthConfig") || strings.Contains(out.Result.Text, "open-sesame") {
		t.Errorf("dry run: %+v", out.Result)
	}
	if len(out.Plan.Groups)+len(out.Plan.Broken) == 0 || strings.Contains(strings.Join(describeGroups(out.Plan), ""), "open-sesame") {
		t.Errorf("its plan: %+v", out.Plan)
	}
	if layer, _, _ := l.Layer(ctx, onConfig("base")); layer.PatchText("registry") != registryAuthPatch {
		t.Error("a dry run was saved")
	}
	// A patch for a newer version would break the servers now, so it must be a draft.
	_, err := l.Modernise(ctx, "test", onConfig("base"), "registry", manage.ModerniseOptions{TalosVersion: "v1.14.1", All: true}, patches.SaveOptions{})
	refused(t, "for a later version", err, fleet.Invalid, "RegistryAuthConfig", "draft")
	out = ok(l.Modernise(ctx, "test", onConfig("base"), "registry", manage.ModerniseOptions{TalosVersion: "v1.14.1", All: true}, patches.SaveOptions{Draft: true, Reason: "upgrade"}))(t)
	if !out.Saved || out.Layer.Draft == "" {
		t.Errorf("draft: %+v", out)
	}
	// The next rewrite starts from the draft. The removed parts belong in a schematic.
	s := ok(l.CreateSchematic(ctx, "test", manage.SchematicEdit{Name: "bench", YAML: new("customization: {}")}))(t)
	out = ok(l.Modernise(ctx, "test", onConfig("base"), "kernel", manage.ModerniseOptions{TalosVersion: "v1.14.1", Schematic: "bench"}, patches.SaveOptions{Draft: true}))(t)
	if len(out.Patches) != 0 || !slices.Equal(out.Schematics, []string{""}) || out.Schematic == nil || out.Schematic.ID != s.ID || !strings.Contains(out.Schematic.YAML, "mitigations=off") {
		t.Errorf("kernel arguments: %+v", out)
	}
	_, draft, _ := l.Layer(ctx, onConfig("base"))
	if draft.PatchIndex("kernel") >= 0 || !strings.Contains(draft.PatchText("registry"), "password: open-sesame-1") || draft.Patches[0].Architecture != fleet.AMD64 {
		t.Errorf("the draft is %+v", draft)
	}
	// The part for control planes becomes a separate patch.
	out = ok(l.Modernise(ctx, "test", onConfig("base"), "api", manage.ModerniseOptions{TalosVersion: "v1.14.1", All: true}, patches.SaveOptions{Draft: true}))(t)
	_, draft, _ = l.Layer(ctx, onConfig("base"))
	if !slices.Equal(out.Patches, []string{"api", "api-control-plane"}) || draft.Patches[draft.PatchIndex("api-control-plane")].Role != fleet.ControlPlane || draft.Patches[draft.PatchIndex("api")].Role != "" {
		t.Errorf("split: %v, %+v", out.Patches, draft.Patches)
	}
	_, err = l.Modernise(ctx, "test", onConfig("base"), "nope", manage.ModerniseOptions{}, patches.SaveOptions{})
	refused(t, "no such patch", err, fleet.NotFound, "nope", "")
	if e := l.LastEvent(t, "config.patches.draft"); strings.Contains(e, "open-sesame") {
		t.Errorf("event %s", e)
	}
}

// A rewrite with a different meaning can be saved only as a draft.
func TestAModernisedPatchThatMeansSomethingElseIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx := t.Context()
	const network = "machine:\n  network:\n    interfaces:\n      - interface: eth1\n        dhcp: true\n"
	l.setPatches(t, onCluster("prod"), fleet.Patch{Name: "network", Text: network})
	_, err := l.Modernise(ctx, "test", onCluster("prod"), "network", manage.ModerniseOptions{All: true}, patches.SaveOptions{})
	refused(t, "cards that no document names ask for no address", err, fleet.Refused, "network.defaultDHCP: true -> false", "draft")
	if layer, _, _ := l.Layer(ctx, onCluster("prod")); layer.PatchText("network") != network || layer.Draft != "" {
		t.Errorf("it was saved: %+v", layer)
	}

	out := ok(l.Modernise(ctx, "test", onCluster("prod"), "network", manage.ModerniseOptions{All: true}, patches.SaveOptions{Draft: true}))(t)
	if out.Result.Proof.Verdict != modernise.Differs || !out.Saved || out.Layer.Draft == "" || len(out.Plan.Groups) != 1 {
		t.Errorf("as a draft: %+v", out)
	}

	// A broken draft stays broken, and nothing can be proven.
	odd := fleet.Patch{Name: "odd", Text: "machine:\n  sysctl: {a: b}\n  network:\n    hostname: x\n"}
	saved := ok(l.SetLayer(ctx, "test", onCluster("prod"), fleet.Contents{Patches: []fleet.Patch{odd}}, patches.SaveOptions{Draft: true, Base: out.Layer.Draft}))(t)
	out = ok(l.Modernise(ctx, "test", onCluster("prod"), "odd", manage.ModerniseOptions{}, patches.SaveOptions{Draft: true, Base: saved.Draft}))(t)
	if out.Result.Proof.Verdict != modernise.Unproven || out.Result.Proof.Problem == "" || len(out.Plan.Broken) != 1 {
		t.Errorf("a misspelt field: %+v", out)
	}
}

func TestARecipeIsUsedForALayer(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1", "worker-2")
	l.createOldCluster(t, "control-plane-1", "worker-1")
	ctx := t.Context()
	use := manage.RecipeOptions{Recipe: "registry-auth", Parameters: registryLogin("r.example.com", "open-sesame-1"), DryRun: true}
	out := ok(l.ApplyRecipe(ctx, "test", onConfig("base"), use, patches.SaveOptions{}))(t)
	if out.Saved || out.TalosVersion != "v1.11.6" || len(out.Patches) != 1 || len(out.Plan.Groups) == 0 || !strings.Contains(out.Patches[0].Text, recipe.SecretPlaceholder) || strings.Contains(out.Patches[0].Text, "open-sesame") {
		t.Fatalf("dry run: %+v", out)
	}
	use.DryRun = false
	out = ok(l.ApplyRecipe(ctx, "test", onConfig("base"), use, patches.SaveOptions{Reason: "new registry"}))(t)
	layer, _, _ := l.Layer(ctx, onConfig("base"))
	if !out.Saved || !strings.Contains(layer.PatchText("registry-auth"), "open-sesame-1") || !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "open-sesame-1") {
		t.Fatalf("used: %+v", layer)
	}
	// A second use replaces the patch in place; under another name it adds a patch.
	use.Parameters = registryLogin("r.example.com", "open-sesame-2")
	ok(l.ApplyRecipe(ctx, "test", onConfig("base"), use, patches.SaveOptions{}))(t)
	use.As, use.Parameters = "registry-auth-b", registryLogin("b.example.com", "open-sesame-3")
	ok(l.ApplyRecipe(ctx, "test", onConfig("base"), use, patches.SaveOptions{}))(t)
	use.As, use.Parameters = "", registryLogin("r.example.com", "open-sesame-4")
	ok(l.ApplyRecipe(ctx, "test", onConfig("base"), use, patches.SaveOptions{}))(t)
	layer, _, _ = l.Layer(ctx, onConfig("base"))
	if len(layer.Patches) != 2 || !strings.Contains(layer.Patches[0].Text, "open-sesame-4") || !strings.Contains(layer.Patches[1].Text, "open-sesame-3") {
		t.Errorf("twice: %+v", layer.Patches)
	}

	// Filters come from the recipe, obsolete patches are removed, and a role's layer gets only its own patches.
	taints := manage.RecipeOptions{Recipe: "node-taints", Parameters: recipe.Params{"taints": "dedicated=db:NoSchedule"}}
	out = ok(l.ApplyRecipe(ctx, "test", onConfig("base"), taints, patches.SaveOptions{}))(t)
	if len(out.Patches) != 2 || out.Patches[0].Role == out.Patches[1].Role {
		t.Errorf("patches of two roles: %+v", out.Patches)
	}
	taints.Parameters["control_planes"] = true
	out = ok(l.ApplyRecipe(ctx, "test", onConfig("base"), taints, patches.SaveOptions{}))(t)
	if !slices.Equal(out.Removed, []string{"node-taints-workers"}) || len(out.Layer.Patches) != 3 {
		t.Errorf("fewer patches: removed %v, %+v", out.Removed, out.Layer.Patches)
	}
	taints.Parameters["control_planes"] = false
	out = ok(l.ApplyRecipe(ctx, "test", onRole("old", fleet.Worker), taints, patches.SaveOptions{}))(t)
	if len(out.Layer.Patches) != 1 || out.Layer.Patches[0].Role != "" || !strings.Contains(strings.Join(out.Notes, "\n"), "for that layer, too") {
		t.Errorf("a role's layer: %+v, %q", out.Layer.Patches, out.Notes)
	}

	// Schematic parts are added to the schematic on request.
	ok(l.CreateSchematic(ctx, "test", manage.SchematicEdit{Name: "gov", YAML: new("customization: {}")}))(t)
	out = ok(l.ApplyRecipe(ctx, "test", onCluster("old"), manage.RecipeOptions{Recipe: "cpu-governor", Schematic: "gov"}, patches.SaveOptions{}))(t)
	if out.Schematic == nil || !strings.Contains(out.Schematic.YAML, "cpufreq.default_governor") || !slices.Equal(out.Schematics, []string{""}) {
		t.Errorf("schematic %+v of %q", out.Schematic, out.Schematics)
	}

	// A layer shared by clusters of different versions needs an explicit version.
	c := l.AddCluster(t, "new", "worker-2")
	ok(l.Assign(ctx, "test", "worker-2", client.AssignmentChange{Config: ptr("base")}))(t)
	_, err := l.ApplyRecipe(ctx, "test", onConfig("base"), use, patches.SaveOptions{})
	refused(t, "several versions", err, fleet.Invalid, "new has "+c.TalosVersion+", old has v1.11.6", "target Talos version")
	ok(l.SetLayer(ctx, "test", onServer("worker-1"), fleet.Contents{Patches: []fleet.Patch{{Name: "registry-auth", Text: sysctl("vm.a", "1")}}}, patches.SaveOptions{}))(t)
	_, err = l.ApplyRecipe(ctx, "test", onServer("worker-1"), use, patches.SaveOptions{})
	refused(t, "somebody's own patch of that name", err, fleet.Conflict, "registry-auth", "another name")
	_, err = l.ApplyRecipe(ctx, "test", onServer("worker-1"), manage.RecipeOptions{Recipe: "kubespann"}, patches.SaveOptions{})
	refused(t, "no such recipe", err, fleet.NotFound, "kubespann", "kubespan")
}

func registryLogin(host, password string) recipe.Params {
	return recipe.Params{"registry": host, "username": "ci", "password": password}
}

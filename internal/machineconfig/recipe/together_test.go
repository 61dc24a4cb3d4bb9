package recipe

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// Recipes without conflicts are applied to one server together, and each still passes its check. Every recipe is in at least one set.
func TestRecipesWorkTogetherUnlessTheySayOtherwise(t *testing.T) {
	firsts := map[string]recipeCase{}
	for _, p := range allCases() {
		if _, there := firsts[p.recipe]; !there {
			firsts[p.recipe] = p
		}
	}
	// Only one recipe may configure the interface's address.
	firsts["vswitch-vlan"] = recipeCase{"vswitch-vlan", "static beside it", Params{"interface": "eth0", "dhcp": false}, func(k checker) {
		if k.minor >= 12 {
			k.expect(k.findLink("eth0.4000").MTU().ValueOrZero() == 1400, "no VLAN")
			return
		}
		devices := k.Machine().Network().Devices()
		k.expect(len(devices) == 1 && len(devices[0].Vlans()) == 1 && devices[0].Vlans()[0].ID() == 4000, "devices %v", devices)
	}}
	for _, release := range releases {
		for i, set := range compatibleSets(t, release.talos) {
			for _, role := range roles {
				t.Run(fmt.Sprint(release.talos, "/", i, "/", role), func(t *testing.T) { checkTogether(t, release.talos, role, set, firsts) })
			}
		}
	}
}

func checkTogether(t *testing.T, talos string, role fleet.Role, set []string, firsts map[string]recipeCase) {
	var results []Result
	for _, name := range set {
		results = append(results, mustApply(t, name, talos, firsts[name].params))
	}
	c, err := render(t, talos, role, patchesForRole(role, results...)...)
	if err != nil {
		t.Fatalf("%v: %v", set, err)
	}
	for i, name := range set {
		firsts[name].verify(checker{T: t, renderedConfig: c, Result: results[i], minor: mustParseMinor(t, talos), role: role})
		if t.Failed() {
			t.Fatalf("%s breaks among %v\n%s", name, set, indent(c.text))
		}
	}
}

// compatibleSets groups the recipes of a version into few sets without conflicts.
func compatibleSets(t *testing.T, talos string) [][]string {
	t.Helper()
	var out [][]string
	for _, r := range List() {
		if !r.containsMinor(mustParseMinor(t, talos)) {
			continue
		}
		at := slices.IndexFunc(out, func(set []string) bool {
			clashes, err := FindConflicts(talos, append(slices.Clone(set), r.Name)...)
			return err == nil && len(clashes) == 0
		})
		if at < 0 {
			out, at = append(out, nil), len(out)
		}
		out[at] = append(out[at], r.Name)
	}

	// Also combine each recipe that stands apart with all recipes that it is compatible with.
	for i := 1; i < len(out); i++ {
		for _, name := range out[0] {
			if clashes, err := FindConflicts(talos, append(slices.Clone(out[i]), name)...); err == nil && len(clashes) == 0 {
				out[i] = append(out[i], name)
			}
		}
	}
	return out
}

// With each declared conflict, the render fails, a check fails, or the image has two drivers.
func TestDeclaredConflictsAreReal(t *testing.T) {
	for _, tc := range []struct {
		a, b, talos string
		sign        func(a, b Result, c renderedConfig, err error) bool
	}{
		{"disk-encryption", "disk-encryption-rotation", "v1.10.9", isRejected},
		{"disk-encryption", "disk-encryption-rotation", "v1.14.1", isRejected},
		{"containerd-metrics", "pause-image", "v1.6.8", isRejected},
		{"containerd-metrics", "pause-image", "v1.13.9", isRejected},
		{"containerd", "nvidia-default-runtime", "v1.13.9", isRejected},
		{"containerd", "containerd-metrics", "v1.13.9", isRejected},
		{"containerd", "pause-image", "v1.13.9", isRejected},
		{"nvidia-default-runtime", "pause-image", "v1.13.9", isRejected},
		{"nvidia-default-runtime", "containerd-metrics", "v1.13.9", isRejected},
		{"registry-mirrors", "harbor-mirror", "v1.11.6", hasTwoMirrors},
		{"registry-mirrors", "harbor-mirror", "v1.14.1", hasTwoMirrors},
		{"registry-mirrors", "manager-mirror", "v1.14.1", hasTwoMirrors},
		{"harbor-mirror", "manager-mirror", "v1.11.6", hasTwoMirrors},
		{"nvidia-open", "nvidia-proprietary", "v1.14.1", hasTwoDrivers},
		{"nvidia-open", "nvidia-fabric-manager", "v1.6.8", hasAllExtensions},
		{"nvidia-proprietary", "nvidia-fabric-manager", "v1.14.1", hasTwoDrivers},
	} {
		clashes, err := FindConflicts(tc.talos, tc.a, tc.b)
		if err != nil || len(clashes) != 2 || clashes[0].Reason != clashes[1].Reason {
			t.Errorf("%s and %s on %s: both must declare it alike: %v, %v", tc.a, tc.b, tc.talos, clashes, err)
		}
		a, b := applyExample(t, tc.a, tc.talos), applyExample(t, tc.b, tc.talos)
		c, err := render(t, tc.talos, fleet.Worker, patchesForRole(fleet.Worker, a, b)...)
		if !tc.sign(a, b, c, err) {
			t.Errorf("%s and %s on %s work together (%v)", tc.a, tc.b, tc.talos, err)
		}
	}

	if clashes, err := FindConflicts("v1.14.1", "containerd-metrics", "pause-image", "pause-image"); err != nil || len(clashes) != 0 {
		t.Errorf("on 1.14 they are documents of their own: %v, %v", clashes, err)
	}
	for _, r := range List() {
		for _, c := range r.Conflicts {
			if _, err := Get(c.With); err != nil {
				t.Errorf("%s: conflict with %v", r.Name, err)
			}
		}
	}
}

// The config's KubeSpan switch sets less than the recipe. With both, the recipe wins.
func TestKubeSpanRecipeWorksBesideTheSwitch(t *testing.T) {
	for _, release := range releases {
		in := newInput(t, release.talos, fleet.Worker, patchesForRole(fleet.Worker, mustApply(t, "kubespan", release.talos, nil))...)
		in.KubeSpan = true
		out, err := machineconfig.Render(in)
		if err != nil {
			t.Errorf("%s: %v", release.talos, err)
			continue
		}
		c, err := configloader.NewFromBytes(out)
		if err != nil || c.NetworkKubeSpanConfig() == nil || c.NetworkKubeSpanConfig().MTU() != 1320 {
			t.Errorf("%s: %v, %v", release.talos, err, c.NetworkKubeSpanConfig())
		}
	}
}

func applyExample(t *testing.T, name, talos string) Result {
	t.Helper()
	r, err := Get(name)
	if err != nil {
		t.Fatal(err)
	}
	return mustApply(t, name, talos, exampleParams(t, r, talos))
}

func isRejected(_, _ Result, _ renderedConfig, err error) bool { return err != nil }

func hasTwoMirrors(_, _ Result, c renderedConfig, err error) bool {
	return err == nil && len(c.RegistryMirrorConfigs()["docker.io"].Endpoints()) == 2
}

func hasTwoDrivers(a, b Result, _ renderedConfig, _ error) bool {
	drivers := map[string]bool{}
	for _, e := range append(slices.Clone(a.Schematic.Extensions), b.Schematic.Extensions...) {
		if strings.Contains(e, "kernel-modules") || strings.Contains(e, "kmod") {
			drivers[e] = true
		}
	}
	return len(drivers) == 2
}

// hasAllExtensions reports whether b, the fabric manager, already includes all extensions of a.
func hasAllExtensions(a, b Result, _ renderedConfig, _ error) bool {
	return len(a.Schematic.Extensions) > 0 && !slices.ContainsFunc(a.Schematic.Extensions, func(e string) bool { return !slices.Contains(b.Schematic.Extensions, e) })
}

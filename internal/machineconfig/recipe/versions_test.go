package recipe

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

func TestEveryExampleRendersStrictlyOnEveryVersionForEveryRole(t *testing.T) {
	for _, r := range List() {
		for _, release := range releases {
			if !r.containsMinor(mustParseMinor(t, release.talos)) {
				continue
			}
			result, err := r.Apply(release.talos, exampleParams(t, r, release.talos))
			if err != nil {
				t.Errorf("%s on %s: %v", r.Name, release.talos, err)
				continue
			}
			for _, role := range roles {
				if _, err := render(t, release.talos, role, patchesForRole(role, result)...); err != nil {
					t.Errorf("%s on %s for a %s: %v", r.Name, release.talos, role, err)
					for _, p := range patchesForRole(role, result) {
						t.Log(p.Name + "\n" + indent(p.Text))
					}
				}
			}
		}
	}
}

// A patch uses nothing that its version deprecates or does not know yet.
func TestPatchesAreAsTheirVersionWantsThem(t *testing.T) {
	for _, p := range allCases() {
		r, err := Get(p.recipe)
		if err != nil {
			t.Fatal(err)
		}
		for _, release := range releases {
			params := p.paramsFor(r, mustParseMinor(t, release.talos))
			if !r.containsMinor(mustParseMinor(t, release.talos)) || params == nil {
				continue
			}
			for _, patch := range mustApply(t, p.recipe, release.talos, params).Patches {
				for _, f := range schema.Lint([]byte(patch.Text), release.talos) {
					if params["keep_path"] == true && f.Problem == schema.Deprecated {
						continue // intended by the parameter, and documented as a pitfall
					}
					t.Errorf("%s, %s, on %s: %s\n%s", p.recipe, p.name, release.talos, f, indent(patch.Text))
				}
			}
		}
	}
}

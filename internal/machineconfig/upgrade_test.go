package machineconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTalosIsUpgradedMinorByMinor(t *testing.T) {
	t.Parallel()
	releases := []string{"v1.14.1", "v1.14.0", "v1.14.0-rc.1", "v1.13.9", "v1.13.2", "v1.12.9", "v1.12.4"}
	for _, c := range []struct{ why, runs, to, next string }{
		{"a patch release", "v1.12.4", "v1.12.9", "v1.12.9"},
		{"the next minor, from any release", "v1.13.2", "v1.14.1", "v1.14.1"},
		{"a minor between them comes first, in its last release", "v1.12.4", "v1.14.1", "v1.13.9"},
		{"the newest that it can get at once", "v1.12.4", "", "v1.13.9"},
		{"the newest", "v1.13.9", "", "v1.14.1"},
		{"it has the newest", "v1.14.1", "", "v1.14.1"},
	} {
		if next, err := NextUpgrade(c.runs, c.to, releases); err != nil || next != c.next {
			t.Errorf("%s: from %s to %q is by %s, %v; wanted %s", c.why, c.runs, c.to, next, err, c.next)
		}
	}
	if _, err := NextUpgrade("v1.13.9", "v1.99.0", releases); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("a Talos that nobody knows: %v", err)
	}
	if got := UpgradeMinors("v1.12.4", "v1.14.1"); !slices.Equal(got, []string{"v1.13", "v1.14"}) {
		t.Errorf("minors on the way: %v", got)
	}
	if got := UpgradeMinors("v1.14.0", "v1.14.1"); !slices.Equal(got, []string{"v1.14"}) {
		t.Errorf("minors of a patch release: %v", got)
	}
}

func TestConfigIncompatibleWithAnotherTalosIsDetected(t *testing.T) {
	t.Parallel()
	const node = "version: v1alpha1\nmachine:\n  type: worker\n"
	const sysctls = "---\napiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  vm.swappiness: \"1\"\n"
	for _, c := range []struct{ why, config, from, to, says string }{
		{"nothing in it is new", node, "v1.14.1", "v1.13.9", ""},
		{"an older one does not know a document", node + sysctls, "v1.14.1", "v1.13.9", "SysctlConfig requires Talos v1.14"},
		{"another release of the same minor does", node + sysctls, "v1.14.1", "v1.14.0", ""},
		{
			"a later one does not take a file", node + "  files: [{path: /etc/cri/conf.d/20-customization.part, op: overwrite, content: a}]\n",
			"v1.13.9", "v1.14.1", "20-customization.part",
		},
	} {
		if got := IncompatibilityReason([]byte(c.config), c.from, c.to); !strings.Contains(got, c.says) || c.says == "" && got != "" {
			t.Errorf("%s: from %s to %s it says %q, not %q", c.why, c.from, c.to, got, c.says)
		}
	}
}

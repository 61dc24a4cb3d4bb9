package fleetfile

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSameYAML(t *testing.T) {
	for _, tc := range []struct {
		why  string
		a, b YAML
		same bool
	}{
		{"order of keys, style, comments", "a: 1\nb: [c]\n", "# why\n{\"b\": ['c'], a: 1}", true},
		{"line ends", "a: |\n  b\n", "a: |\r\n  b\r\n", true},
		{"aliases", "a: &a {b: 1}\nc: {<<: *a}\n", "a: {b: 1}\nc: {b: 1}\n", true},
		{"empty documents", "---\na: ~\n---\n", "a:\n", true},
		{"quotes around a variable in a text", "a: [${ip}/24, eth0.${vlan}]", `a: ["${ip}/24", "eth0.${vlan}"]`, true},
		{"quotes around an escaped variable", "a: $${x}", `a: "$${x}"`, true},
		{"the same broken text", "a: [\r\n", "a: [", true},
		{"quotes around a variable that may be a number", "a: ${vlan}", `a: "${vlan}"`, false},
		{"quotes around a number", "a: 1", `a: "1"`, false},
		{"digits that a string would keep", "a: 1.30", "a: 1.3", false},
		{"another variable", "a: ${x}", "a: ${y}", false},
		{"another key", "a: 1", "b: 1", false},
		{"one more key", "a: 1", "{a: 1, b: 1}", false},
		{"order of a list", "[a, b]", "[b, a]", false},
		{"order of documents", "a: 1\n---\nb: 1", "b: 1\n---\na: 1", false},
		{"other broken texts", "a: [", "b: [", false},
		{"aliases beyond the limit are not expanded", YAML(aliasLevels("")), YAML(aliasLevels(" ")), false},
	} {
		if SameYAML(tc.a, tc.b) != tc.same || SameYAML(tc.b, tc.a) != tc.same {
			t.Errorf("%s: want %v", tc.why, tc.same)
		}
	}
}

func TestDiff(t *testing.T) {
	before := mustRead(t, `
--- {kind: Account, name: gone, provider: p}
--- {kind: Schematic, name: plain, customization: {}}
--- {kind: Schematic, name: storage, customization: {extraKernelArgs: [a]}}
--- {kind: Config, name: base, patches: [{name: a, patch: {x: 1, y: 2}}]}
--- {kind: Secrets, name: keys, values: {a: b}}
---
kind: Cluster
name: prod
endpoint: old
privateMTU: 1400
variables: {stays: a, goes: ""}
gates: {shop: {url: u, for: 1m}}
workers:
  patches: [{name: a, patch: {x: 1}}, {name: b, patch: {x: 2}, role: worker}, {name: c, patch: {x: 3}}]
`)
	after := mustRead(t, `
--- {kind: Server, name: db-10}
--- {kind: Server, name: db-9, role: worker, patches: [{name: a, off: yes, patch: {x: 1}}]}
--- {kind: Schematic, name: plain}
--- {kind: Schematic, name: storage, customization: {extraKernelArgs: [b]}}
--- {kind: Config, name: base, was: old, variables: {}, patches: [{name: a, patch: "y: 2\nx: 1"}]}
--- {kind: Secrets, name: keys, values: {a: c}}
---
kind: Cluster
name: prod
endpoint: new
variables: {stays: a, comes: {secret: s}}
policy: {windows: [Sat 02:00-06:00]}
gates: {shop: {url: u}, empty: {}}
workers:
  patches: [{name: b, patch: {x: 2}}, {name: a, patch: {x: 4}}]
`)

	changes := Diff(before, after)
	var got []string
	for _, c := range changes {
		got = append(got, c.Op+" "+c.Kind+" "+c.Name)
		for _, f := range c.Fields {
			got = append(got, fmt.Sprintf("  %s: %s -> %s", f.Path, f.Old, f.New))
		}
	}
	want := []string{
		"remove Account gone",
		"change Schematic storage",
		"  customization: extraKernelArgs:\n  - a\n -> extraKernelArgs:\n  - b\n",
		"change Cluster prod",
		"  endpoint: old -> new",
		"  privateMTU: 1400 -> ",
		"  variables.comes:  -> {secret: s}",
		`  variables.goes: "" -> `,
		"  workers.patches: [a, b, c] -> [b, a]",
		"  workers.patches.b.role: worker -> ",
		"  workers.patches.a: {x: 1}\n -> {x: 4}\n",
		"  workers.patches.c: {x: 3}\n -> ",
		`  policy.windows:  -> ["Sat 02:00-06:00"]`,
		"  gates.empty:  -> {}",
		"  gates.shop.for: 1m -> ",
		"create Server db-9",
		"  role:  -> worker",
		"  patches.a:  -> {x: 1}\n",
		"  patches.a.off:  -> true",
		"create Server db-10",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

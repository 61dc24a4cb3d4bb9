package machineconfig_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

func loadCorpus(tb testing.TB) (all []corpusPatch) {
	tb.Helper()
	files, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil || len(files) == 0 {
		tb.Fatal(err, files)
	}
	for _, file := range files {
		all = append(all, loadCorpusFile(tb, file)...)
	}
	return all
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// Lint and save agree on each patch, a node of that version can parse the result, modernising is idempotent, and a config has no
// diff against itself.
func TestLintSaveAndDiffAgreeOnEveryPatch(t *testing.T) {
	r, w, all := rand.New(rand.NewPCG(1, 2)), newFixture(t), loadCorpus(t)
	for range 80 {
		p := pick(r, all)
		talos, taken := pick(r, p.releases), false
		for _, role := range p.roles {
			config, err := w.cache.Render(w.input(talos, role, p.text))
			if err != nil {
				continue
			}
			taken = true
			if i := slices.IndexFunc(schema.Lint(config, talos), isErrorFinding); i >= 0 {
				t.Errorf("%s: Talos %s cannot read what we make of it: %v", p.name, talos, schema.Lint(config, talos)[i])
			}
			w.checkDiff(t, p, talos, role, config)
		}

		found := machineconfig.Lint([]byte(p.text), talos)
		if taken == slices.ContainsFunc(found, isErrorFinding) && !strings.Contains(p.text, "${") { // lint uses its own values for variables
			t.Errorf("%s for Talos %s: taken: %t, but lint says %v", p.name, talos, taken, found)
		}
		made, err := modernise.Rewrite(p.text, talos, modernise.Options{})
		if err != nil || made.Proof.Verdict == modernise.Refused {
			continue
		}
		if again, err := modernise.NeedsRewrite(made.Text, talos, modernise.Options{}); err != nil || again {
			t.Errorf("%s for Talos %s would be modernised again (%v):\n%s", p.name, talos, err, made.Text)
		}
	}
}

func isErrorFinding(f schema.Finding) bool { return f.Severity == schema.Error }

// checkDiff checks that the diff is empty exactly when nothing changed.
func (f *fixture) checkDiff(t *testing.T, p corpusPatch, talos string, role fleet.Role, config []byte) {
	t.Helper()
	base, err := f.cache.Render(f.input(talos, role, ""))
	if err != nil {
		t.Fatal(err)
	}
	d, err := diff.Compare(base, config, nil)
	if err != nil || d.Empty() != strings.Contains(describeChanges(t, base, config), "nothing changes") {
		t.Errorf("%s for Talos %s: %v: the diff is empty: %t, and the configs:\n%s", p.name, talos, err, d.Empty(), describeChanges(t, base, config))
	}
	if same, err := diff.Compare(config, append([]byte("# again\n"), config...), nil); err != nil || !same.Empty() {
		t.Errorf("%s for Talos %s: %v: a config differs from itself", p.name, talos, err)
	}
}

// The order of two patches matters only for values that both set, and Explain then names a different patch.
func TestTheOrderOfPatchesMattersOnlyWhereExplainSaysSo(t *testing.T) {
	r, w, all, tried := rand.New(rand.NewPCG(3, 4)), newFixture(t), loadCorpus(t), 0
	for range 60 {
		a, b := pick(r, all), pick(r, all)
		talos := pick(r, []string{"v1.10.9", "v1.13.9", "v1.14.1"})
		in := w.input(talos, fleet.ControlPlane, a.text)
		in.Patches = []machineconfig.Patch{{Name: "a", Text: a.text}, {Name: "b", Text: b.text}}
		there, err := w.cache.Explain(in)
		if err != nil || a.name == b.name {
			continue
		}
		slices.Reverse(in.Patches)
		back, err := w.cache.Explain(in)
		if err != nil {
			t.Errorf("Talos %s takes %s before %s, but not after it: %v", talos, a.name, b.name, err)
			continue
		}
		tried++
		one, other := originsByPath(there), originsByPath(back)
		was, is := flattenConfig(t, there.YAML), flattenConfig(t, back.YAML)
		for path, value := range was {
			if is[path] != value && one[path] == other[path] && one[path] != "" {
				t.Errorf("Talos %s, %s and %s: %s is %s or %s by their order, and by %q in both", talos, a.name, b.name, path, value, is[path], one[path])
			}
		}
	}

	if tried < 20 {
		t.Errorf("only %d pairs were tried", tried)
	}
}

// originsByPath maps each path, in the format of flattenConfig, to the patch that set it.
func originsByPath(e machineconfig.Explanation) map[string]string {
	all := map[string]string{}
	for _, v := range e.Values {
		path := v.Path
		if v.Kind != "v1alpha1" {
			path = strings.TrimSpace(v.Kind+" "+v.Name) + "." + path
		}
		all[strings.NewReplacer(`["`, ".", `"]`, "").Replace(path)] = v.SetBy
	}
	return all
}

// BenchmarkCorpus prints the outcome of each patch in the corpus, and totals by release.
func BenchmarkCorpus(b *testing.B) {
	w, all := newFixture(b), loadCorpus(b)
	for b.Loop() {
		count := map[string]map[verdict]int{}
		fmt.Println()
		for _, p := range all {
			var verdicts []string
			for _, talos := range p.releases {
				if count[talos] == nil {
					count[talos] = map[verdict]int{}
				}
				v := w.applyAsUser(b, p, talos, p.roles[0]).verdict
				count[talos][v]++
				verdicts = append(verdicts, fmt.Sprintf("%s %s", talos, v))
			}
			fmt.Printf("%-48s %s\n", p.name, strings.Join(verdicts, ", "))
		}
		fmt.Printf("\n%d patches as people have them\n", len(all))
		for _, talos := range []string{"v1.6.8", "v1.10.9", "v1.11.6", "v1.12.11", "v1.13.9", "v1.14.1"} {
			c := count[talos]
			fmt.Printf("%9s: %3d taken, %3d after one step, %3d refused with a reason\n", talos, c[accepted], c[acceptedAfterFix], c[rejected])
		}
	}
}

package machineconfig_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

var update = flag.Bool("update", false, "write the golden files")

// The corpus in testdata/corpus/*.txtar holds real-world patches. A patch applies to both roles unless its file name contains a
// role. Each golden file records the outcome on each Talos version: accepted, with the changes; accepted after one step (running
// config migrate, or following the hint); or rejected, with the message.
//
// These outcomes were verified with each release's own library, by doing what its `talosctl machineconfig patch` and `talosctl
// validate` do: accepted patches give the same result, and all resulting configs are valid. Verify new patches the same way. We
// accept more than Talos (a hostname in its legacy field, kernel arguments, JSON patches on multi-document configs), and also
// reject settings that Talos accepts but cannot start with.

// releasesFor returns the Talos releases to test a corpus file on. Guides run on the version they were written for and on the newest.
func releasesFor(file string) []string {
	if strings.Contains(file, "reference") {
		return []string{"v1.6.8", "v1.14.1"}
	}
	return []string{"v1.10.9", "v1.11.6", "v1.12.11", "v1.13.9", "v1.14.1"}
}

type corpusPatch struct {
	name, text string
	roles      []fleet.Role
	releases   []string
}

func loadCorpusFile(tb testing.TB, file string) (all []corpusPatch) {
	tb.Helper()
	a, err := txtar.ParseFile(file)
	if err != nil {
		tb.Fatal(err)
	}
	for _, f := range a.Files {
		p := corpusPatch{name: strings.TrimSuffix(f.Name, filepath.Ext(f.Name)), text: string(f.Data), roles: []fleet.Role{fleet.ControlPlane, fleet.Worker}, releases: releasesFor(file)}
		if name, role, one := strings.Cut(p.name, "."); one {
			p.name, p.roles = name, []fleet.Role{fleet.Role(role)}
		}
		all = append(all, p)
	}
	return all
}

// verdict classifies the outcome of a patch.
type verdict string

const (
	accepted         verdict = "taken"
	acceptedAfterFix verdict = "after one step"
	rejected         verdict = "refused"
)

type outcome struct {
	verdict verdict
	text    string // the changes, or the reason for rejection
	config  []byte // nil if rejected
}

// fixture renders configs with shared secrets for one example server.
type fixture struct {
	cache   *machineconfig.Cache
	secrets []byte
}

func newFixture(tb testing.TB) *fixture {
	tb.Helper()
	secrets, err := machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Unix(1_700_000_000, 0))
	if err != nil {
		tb.Fatal(err)
	}
	return &fixture{machineconfig.NewCache(0), secrets}
}

func (f *fixture) input(talos string, role fleet.Role, text string) machineconfig.Input {
	in := machineconfig.Input{
		Server: "worker-1", ClusterName: "prod", Endpoint: "https://203.0.113.10:6443", Secrets: f.secrets, TalosVersion: talos,
		KubernetesVersion: machineconfig.DefaultKubernetesFor(talos), Role: role, InstallImage: machineconfig.InstallImage(talos), InstallDisk: "eui.002538b321c5527c",
		Variables: machineconfig.Variables{"hostname": "worker-1", "private_ip": "10.0.1.1", "public_ip": "203.0.113.11", "vlan": "4000"},
	}
	if text != "" {
		in.Patches = []machineconfig.Patch{{Name: "patch", Text: text}}
	}
	return in
}

// applyAsUser renders a patch. If it is rejected, it tries the modernised form or follows the hint, as a user would.
func (f *fixture) applyAsUser(tb testing.TB, p corpusPatch, talos string, role fleet.Role) outcome {
	tb.Helper()
	base, err := f.cache.Render(f.input(talos, role, ""))
	if err != nil {
		tb.Fatal(err)
	}
	in := f.input(talos, role, p.text)
	out, refusal := f.cache.Render(in)
	if refusal == nil {
		return outcome{accepted, describeChanges(tb, base, out), out}
	}

	const most = 4 // fixes per patch
	did := ""
	for text := p.text; len(did) == 0 || strings.Count(did, "\n") < most; {
		in.Patches[0].Text = text
		if out, made := f.renderModernised(in); out != nil {
			return outcome{acceptedAfterFix, did + describeChanges(tb, base, out) + formatSchematic(made.Schematic), out}
		}
		_, err := f.cache.Render(in)
		if text = followHint(text, err); text == "" {
			break
		}
		did += "    did: " + fleet.HintOf(err) + "\n"
		in.Patches[0].Text = text
		if out, err := f.cache.Render(in); err == nil {
			return outcome{acceptedAfterFix, did + describeChanges(tb, base, out), out}
		}
	}
	return outcome{rejected, fmt.Sprintf("    %v\n    hint: %s\n", refusal, fleet.HintOf(refusal)), nil}
}

// renderModernised renders the output of config migrate, if that is proven equivalent.
func (f *fixture) renderModernised(in machineconfig.Input) ([]byte, *modernise.Result) {
	o := modernise.Options{Role: in.Role, Variables: in.Variables}
	made, err := modernise.Rewrite(in.Patches[0].Text, in.TalosVersion, o)
	if err != nil || !made.Changed || made.Proof.Verdict != modernise.Equal && made.Proof.Verdict != modernise.EqualOlder {
		return nil, nil
	}
	in.Patches = []machineconfig.Patch{{Name: "patch", Text: made.Text}}
	out, err := f.cache.Render(in)
	if err != nil {
		return nil, nil
	}
	return out, made
}

func formatSchematic(s modernise.Schematic) (text string) {
	for _, part := range slices.Concat(s.KernelArguments, s.Extensions) {
		text += "    schematic: " + part + "\n"
	}
	return text
}

// describeChanges returns one line for each value that differs between two configs.
func describeChanges(tb testing.TB, from, to []byte) string {
	tb.Helper()
	before, after := flattenConfig(tb, from), flattenConfig(tb, to)
	var b strings.Builder
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if _, still := after[path]; !still {
			fmt.Fprintf(&b, "    - %s\n", path)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(after)) {
		if value, had := before[path]; !had || value != after[path] {
			fmt.Fprintf(&b, "    + %s: %s\n", path, after[path])
		}
	}
	if b.Len() == 0 {
		return "    nothing changes\n"
	}
	return b.String()
}

// flattenConfig maps the path of each value in a config to the value.
func flattenConfig(tb testing.TB, text []byte) map[string]string {
	tb.Helper()
	all := map[string]string{}
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc map[string]any
		if d.Decode(&doc) != nil {
			return all
		}
		prefix := ""
		if kind, ok := doc["kind"].(string); ok {
			prefix = kind
			if name, ok := doc["name"].(string); ok {
				prefix += " " + name
			}
			delete(doc, "kind")
			delete(doc, "name")
			delete(doc, "apiVersion")
			all[prefix] = "is there"
		}
		flattenValue(all, prefix, doc)
	}
}

func flattenValue(all map[string]string, path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, inner := range v {
			flattenValue(all, strings.TrimPrefix(path+"."+key, "."), inner)
		}
	case []any:
		for i, inner := range v {
			flattenValue(all, fmt.Sprintf("%s[%d]", path, i), inner)
		}
	case string:
		all[path] = fmt.Sprintf("%q", v)
	case nil:
	default:
		all[path] = fmt.Sprint(v)
	}
}

// Each patch in the corpus is accepted with the meaning that Talos gives it, or rejected with an actionable message.
func TestCorpusOutcomesMatchGoldenFiles(t *testing.T) {
	files, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal(err, files)
	}
	w := newFixture(t)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			var b strings.Builder
			for _, p := range loadCorpusFile(t, file) {
				fmt.Fprintf(&b, "== %s\n%s", p.name, w.formatOutcomes(t, p))
			}
			checkGolden(t, strings.TrimSuffix(file, ".txtar")+".golden", b.String())
		})
	}
}

// formatOutcomes formats the outcomes of a patch, grouping equal outcomes.
func (f *fixture) formatOutcomes(t *testing.T, p corpusPatch) string {
	t.Helper()
	var order []string
	where := map[string][]string{}
	for i, role := range p.roles {
		releases := p.releases
		if i > 0 { // the releases in between behave the same
			releases = []string{releases[0], releases[len(releases)-1]}
		}
		for _, talos := range releases {
			o := f.applyAsUser(t, p, talos, role)
			text := fmt.Sprintf("%s\n%s", o.verdict, o.text)
			if where[text] == nil {
				order = append(order, text)
			}
			where[text] = append(where[text], strings.TrimSuffix(talos, talos[strings.LastIndexByte(talos, '.'):])+roleSuffix(p, role))
		}
	}
	var b strings.Builder
	for _, text := range order {
		fmt.Fprintf(&b, "%s: %s", strings.Join(where[text], " "), text)
	}
	return b.String()
}

// roleSuffix returns a short role marker if the patch applies to both roles.
func roleSuffix(p corpusPatch, role fleet.Role) string {
	if len(p.roles) == 1 {
		return ""
	}
	return "/" + string(role[:1])
}

func checkGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (go test -update writes it):\n%s", file, diff)
	}
}

package machineconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestFileErrorsHaveAPositionAndNoValues(t *testing.T) {
	const valid = "machine:\n  sysctls: {a: b}\n"
	many := "version: v1alpha1\nmachine: {type: worker}\n---\napiVersion: v1alpha1\nkind: HostnameConfig\nhostname: x\n"
	for _, tc := range []struct{ why, config, patch, text, hint string }{
		{"a secrets bundle for a config", "cluster: {id: hunter2}\ncerts: {os: hunter2}\nsecrets: {token: hunter2}\n", valid, "it is a secrets bundle", "config generate"},
		{"a talosconfig for a config", "context: a\ncontexts: {a: {key: hunter2}}\n", valid, "it is a talosconfig", "worker.yaml"},
		{"an empty config", "# nothing\n", valid, "it is empty", "version: v1alpha1"},
		{"an unknown field in the config", "machine:\n  token: a\n  pass: hunter2\n", valid, "line 3, column 3: no Talos version has machine.pass", "reference"},
		{"a kubeconfig for a patch", many, "clusters: []\ncontexts: []\nusers: [{token: hunter2}]\n", "p.yaml: it is a kubeconfig", "a patch"},
		{"an unknown field", many, "machine:\n  pass: hunter2\n", "p.yaml: line 2, column 3: no Talos version has machine.pass", "reference"},
		{"a wrong type", many, "machine:\n  sysctls: hunter2\n", "p.yaml: line 2, column 12: machine.sysctls must be a map", "reference"},
		{"a key twice", many, "machine:\n  sysctls: {a: b}\n  sysctls: {a: hunter2}\n", "p.yaml: line 3, column 3: machine.sysctls is already set", "remove one"},
		{"tabs", many, "machine:\n\tsysctls: {}\n", "p.yaml: line 2, column 1: invalid YAML", "not tabs"},
		{"no text", many, "machine: {sysctls: {a: \"\xff\"}}\n", "p.yaml: line 1 is not valid UTF-8", "iconv"},
		{"a variable", many, "machine:\n  network:\n    interfaces: [{vlans: [{vlanId: \"${vlan}\"}]}]\n", "p.yaml: line 3, column 36: ", "config render"},
		{"JSON operations on documents", many, "- {op: add, path: /machine/sysctls, value: {a: hunter2}}\n", "p.yaml: JSON6902 patches are not supported", "config migrate"},
		{"an operation that is none", valid, "- {op: put, path: /machine}\n", "p.yaml: ", "check the path"},
		{"nothing to delete", many, "machine:\n  sysctls:\n    b: {$patch: delete}\n", "p.yaml: ", "nothing to delete"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			_, err := PatchFile([]byte(tc.config), []Patch{{Name: "p0.yaml", Text: valid}, {Name: "p.yaml", Text: tc.patch}})
			if err == nil || fleet.KindOf(err) != fleet.Invalid {
				t.Fatal(err)
			}
			if !strings.HasPrefix(err.Error(), tc.text) || !strings.Contains(fleet.HintOf(err), tc.hint) {
				t.Errorf("%v\nhint: %s", err, fleet.HintOf(err))
			}
			if strings.Contains(err.Error()+fleet.HintOf(err), "hunter2") {
				t.Errorf("%v\nhint: %s", err, fleet.HintOf(err))
			}
		})
	}
}

// talosctl applies consecutive JSON patches as one, so the second may repair what the first breaks.
func TestJSONPatchesThatFollowOneAnotherAreOne(t *testing.T) {
	out, err := PatchFile([]byte("machine: {type: worker}\n"), []Patch{
		{Name: "a", Text: `[{"op": "add", "path": "/machine/unknown", "value": 1}]`}, {Name: "b", Text: "- {op: remove, path: /machine/unknown}\n"},
	})
	if err != nil || strings.Contains(string(out), "unknown") {
		t.Errorf("%s, %v", out, err)
	}
}

// A byte order mark, CRLF line endings or JSON syntax must not change a value's trailing newline.
func TestPatchFileKeepsTrailingNewlinesOfValues(t *testing.T) {
	const ends = "version: \"\"\nmachine:\n    type: worker\n    token: \"\"\n    certSANs: []\n    files:\n        - content: |\n            a\n          permissions: 0o0\n          path: /a\n          op: \"\"\ncluster: null\n"
	for _, text := range []string{"\ufeffmachine: {files: [{path: /a, content: \"a\\n\"}]}\n", "machine:\r\n  files:\r\n  - path: /a\r\n    content: |+\r\n      a\r\n", `{"machine":{"files":[{"path":"/a","content":"a\n"}]}}`} {
		out, err := PatchFile([]byte("machine: {type: worker}\n"), []Patch{{Name: "p", Text: text}, {Name: "short", Text: "machine:"}})
		if err != nil || string(out) != ends {
			t.Errorf("%q: %q, %v", text, out, err)
		}
	}
}

// An empty file must not cause new secrets to be generated for a cluster.
func TestGenerateRejectsEmptySecretsAndBadVersions(t *testing.T) {
	for _, tc := range []struct {
		why, text, hint string
		o               GenerateOptions
	}{
		{"an empty secrets bundle", "secrets bundle: it is empty", "talosctl gen secrets", GenerateOptions{Secrets: []byte{}}},
		{"no secrets bundle", "secrets bundle: ", "talosctl gen secrets", GenerateOptions{Secrets: []byte("hunter2")}},
		{"no Kubernetes version", `Kubernetes version "hello"`, "v1.", GenerateOptions{KubernetesVersion: "hello"}},
		{"a Talos too old", "Talos v1.5.0 is too old", "upgrade", GenerateOptions{TalosVersion: "v1.5.0"}},
		{"a patch only for workers", "w: JSON6902", "config migrate", GenerateOptions{
			Patches: []Patch{{"all", "machine: {sysctls: {a: b}}"}}, WorkerPatches: []Patch{{"w", `[{"op": "test", "path": "/machine/type", "value": "worker"}]`}},
		}},
	} {
		t.Run(tc.why, func(t *testing.T) {
			tc.o.ClusterName, tc.o.Endpoint = "demo", "https://10.0.0.1:6443"
			_, err := Generate(tc.o)
			if err == nil || !strings.HasPrefix(err.Error(), tc.text) || !strings.Contains(fleet.HintOf(err), tc.hint) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%v\nhint: %s", err, fleet.HintOf(err))
			}
		})
	}
}

func TestCheckTextAcceptsOnlyConfigsAndPatches(t *testing.T) {
	texts := []string{"", "# nothing\n", "machine: {}\n", "cluster: {id: a, secret: b}\n", "- {op: add, path: /machine, value: {}}\n", "apiVersion: v1alpha1\nkind: HostnameConfig\n", "version: v1alpha1\n", "debug: true\n"}
	if i := slices.IndexFunc(texts, func(s string) bool { return CheckConfigOrPatch([]byte(s)) != nil }); i >= 0 {
		t.Errorf("%q: %v", texts[i], CheckConfigOrPatch([]byte(texts[i])))
	}
	if err := CheckConfigOrPatch([]byte("machine: {}\n---\na: b\n")); err == nil || !strings.HasPrefix(err.Error(), "line 3, column 1: the document has no kind") {
		t.Error(err)
	}
}

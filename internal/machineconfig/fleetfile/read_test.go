package fleetfile

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestSourcesHaveTheLineOfEachField(t *testing.T) {
	text := readTestdata(t, "fleet.yaml")
	f, lines := mustRead(t, text), strings.Split(text, "\n")
	for _, tc := range []struct {
		source     Source
		path, want string
	}{
		{f.Clusters[0].Source, "endpoint", "endpoint: "},
		{f.Clusters[0].Source, "issuer", "kind: Cluster"},
		{f.Clusters[0].Source, "policy.channel", "policy: "},
		{f.Clusters[0].Source, "gates.shop", "gates: "},
		{f.Clusters[0].Source, "controlPlanes.patches.etcd", "name: etcd"},
		{f.Configs[0].Source, "patches.sysctls", "name: sysctls"},
		{f.Configs[0].Source, "patches.sysctls.patch", "apiVersion: v1alpha1"},
		{f.Configs[0].Source, "patches.vlan.patch", "kind: DHCPv4Config"},
		{f.Secrets[0].Source, "values.motd", "motd: "},
	} {
		if at := tc.source.At(tc.path); at.File != "f.yaml" || !strings.Contains(lines[at.Line-1], tc.want) {
			t.Errorf("%s is at %s: %s", tc.path, at, lines[at.Line-1])
		}
	}
}

func TestValuesAreReadAsTyped(t *testing.T) {
	got := mustRead(t, `# nothing but a comment
---
---
kind: Config
name: 4000
kubernetesVersion: 1.30
kubeSpan: Yes
variables: {a: yes, b: 0777, c: , d: {secret: d}, e: "${x}", f: ${x}}
patches: {}
--- &server {kind: Server, name: a, cluster: prod, role: worker, draft: on}
--- {<<: [*server, {role: controlplane, hostname: h}], name: b, draft: off}
---
{"kind": "Cluster", "name": "prod", "endpoint": "e", "privateMTU": "1400",
	"policy": {}, "backups": null, "workers": {}, "gates": {"empty": {}}}
`)
	want := Fleet{
		Configs: []Config{{Header: Header{Name: "4000"}, KubernetesVersion: "1.30", KubeSpan: true, Layer: Layer{Variables: map[string]Value{
			"a": {Text: "yes"}, "b": {Text: "0777"}, "c": {}, "d": {Secret: "d"}, "e": {Text: "${x}"}, "f": {Text: "${x}"},
		}}}},
		Servers: []Server{
			{Header: Header{Name: "a"}, Cluster: "prod", Role: "worker", Draft: true},
			{Header: Header{Name: "b"}, Cluster: "prod", Role: "worker", Hostname: "h"},
		},
		Clusters: []Cluster{{Header: Header{Name: "prod"}, Endpoint: "e", PrivateMTU: 1400, Gates: map[string]client.NewGate{"empty": {}}}},
	}
	if diff := cmp.Diff(want, got, sameDocuments); diff != "" {
		t.Error(diff)
	}
}

func TestAPatchIsItsText(t *testing.T) {
	for _, tc := range []struct{ why, patches, want string }{
		{
			"comments, blank lines and variables stay",
			"\n- name: p\n  patch:\n    # why\n    a: ${x}   # so\n\n# left\n    b: [${y}]\n    # end\n\n  # of the next field\n  off: true\n",
			"# why\na: ${x}   # so\n\n# left\nb: [${y}]\n# end\n",
		},
		{"a list under its key", "\n- patch:\n  - op: remove\n    path: /a\n  name: p\n", "- op: remove\n  path: /a\n"},
		{"at the end of a file without a line end", "\n- name: p\n  patch:\n    a: b", "a: b"},
		{"before the next document", "\n- name: p\n  patch:\n    a: |\n      ---\n---\n", "a: |\n  ---\n"},
		{"in a flow list", ` [{name: ü, patch: {a: "}\"", b: it's, c: ']''', d: ${x}/24}, off: true}]`, `{a: "}\"", b: it's, c: ']''', d: ${x}/24}` + "\n"},
		{"JSON on several lines", "\n- name: p\n  patch: {\n    \"a\": 1 # }\n  }\n", "{\n  \"a\": 1 # }\n}\n"},
		{"its own aliases stay", "\n- name: p\n  patch:\n    a: &a 1\n    b: *a\n", "a: &a 1\nb: *a\n"},
		{"an alias from outside is expanded", "\n- name: &n p\n  patch:\n    a: *n\n    b: {c: ${x}} # so\n", "a: p\nb: # so\n  c: ${x}\n"},
		{"a merge from outside is expanded", "\n- {name: o, patch: &o {a: 1, b: 1}}\n- {name: p, patch: {<<: *o, b: 2}}\n", "b: 2\na: 1\n"},
		{"an alias of a whole patch", "\n- name: o\n  patch: &o\n    # why\n    a:  1\n- {name: p, patch: *o}\n", "# why\na:  1\n"},
		{"blank lines that are part of a value", "\n- name: p\n  patch:\n    a: |+\n      b\n\n  off: true\n", "a: |+\n  b\n\n"},
		{"a string", "\n- name: p\n  patch: \"a: [\"\n", "a: ["},
	} {
		patches := mustRead(t, "kind: Config\nname: c\npatches:"+tc.patches).Configs[0].Patches
		if got := patches[len(patches)-1].Patch; string(got) != tc.want {
			t.Errorf("%s: got %q, want %q", tc.why, got, tc.want)
		}
	}
}

func TestRealPatchesAreWrittenAsYAMLAndComeBack(t *testing.T) {
	paths, _ := filepath.Glob("../modernise/testdata/patches/*.yaml")
	inline := 0
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		written := string(Write(Fleet{Configs: []Config{{Header: Header{Name: "c"}, Layer: Layer{Patches: []Patch{{Name: "p", Patch: YAML(raw)}}}}}}))
		if got := mustRead(t, written).Configs[0].Patches[0].Patch; got != YAML(raw) {
			t.Errorf("%s came back as:\n%s", path, got)
		}
		if strings.Contains(written, "    patch:\n") {
			inline++
		}
	}
	if inline < 30 {
		t.Errorf("%d of %d patches are written as YAML", inline, len(paths))
	}
}

func TestASchematicIsTheRestOfItsDocument(t *testing.T) {
	for _, tc := range []struct{ why, schematic, want string }{
		{"empty", "", ""},
		{"empty braces", "{}\n", ""},
		{"comments stay", "# why\ncustomization:\n    extraKernelArgs: [a]  # so\n", "# why\ncustomization:\n    extraKernelArgs: [a]  # so\n"},
		{"JSON", `{"overlay": {"name": "rpi"}}`, "\"overlay\":\n  \"name\": \"rpi\"\n"},
		{"a separator first", "---\ncustomization: {}\n", "customization: {}\n"},
		{"a block without a line end", "owner: |\n  a", "owner: |-\n  a\n"},
	} {
		f := Fleet{Schematics: []Schematic{{Header{Name: "a"}, YAML(tc.schematic)}, {Header{Name: "b"}, "owner: b\n"}}}
		if got := mustRead(t, string(Write(f))).Schematics[0].YAML; string(got) != tc.want {
			t.Errorf("%s: got %q, want %q", tc.why, got, tc.want)
		}
	}
}

func TestFilesAreReadHoweverTheyWereSaved(t *testing.T) {
	text := "# Größe\n" + readTestdata(t, "fleet.yaml")
	inUTF16 := func(order binary.AppendByteOrder) (raw []byte) {
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			raw = order.AppendUint16(raw, unit)
		}
		return raw
	}
	for why, raw := range map[string][]byte{
		"byte order mark": []byte("\ufeff" + text),
		"CRLF":            []byte(strings.ReplaceAll(text, "\n", "\r\n")),
		"CR":              []byte(strings.ReplaceAll(text, "\n", "\r")),
		"UTF-16LE":        inUTF16(binary.LittleEndian),
		"UTF-16BE":        inUTF16(binary.BigEndian),
	} {
		if file, err := Decode("f.yaml", raw); err != nil || file.Text != text {
			t.Errorf("%s: %v: %.30q", why, err, file.Text)
		}
	}
	if diff := cmp.Diff(mustRead(t, text), mustRead(t, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))); diff != "" {
		t.Errorf("a file that was not decoded: %s", diff)
	}

	for raw, want := range map[string]string{
		"a: b\n# Gr\xf6\xdfe\n": "f.yaml:2: this line is not UTF-8; it may be Latin-1",
		"\x1f\x8b\x08\x00":      "f.yaml:1: this is a binary file, not YAML",
	} {
		if _, err := Decode("f.yaml", []byte(raw)); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// aliasLevels returns ten lists, each with nine aliases of the one before.
func aliasLevels(indent string) string {
	text := indent + "l0: &l0 [a]\n"
	for i := 1; i < 10; i++ {
		text += fmt.Sprintf("%sl%d: &l%[2]d [%s]\n", indent, i, strings.Repeat(fmt.Sprintf("*l%d,", i-1), 9))
	}
	return text
}

func TestMistakesAreNamedWithTheirLine(t *testing.T) {
	const (
		account = "kind: Account\nname: a\nprovider: p\n"
		cluster = "kind: Cluster\nname: a\nendpoint: e\n"
		foreign = ", not a fleet document"
	)
	for _, tc := range []struct{ text, want string }{
		{"# nothing\n---\n", "the files have no documents"},
		{"kind: Cluster\nname: a\nendpont: e\n", "3: unknown field endpont: did you mean endpoint?"},
		{cluster + "policy:\n  timezone: UTC\n", "5: unknown field policy.timezone: did you mean timeZone?"},
		{"kind: Schematic\nname: a\ncustomisation: {}\n", "3: unknown field customisation: did you mean customization?"},
		{"name: a\nkind: cluster\n", "2: unknown kind cluster: did you mean Cluster?"},
		{"name: a\ncluster: prod\n", "1: kind is missing"},
		{"- kind: Server\n", "1: this is a list, not a document with a kind and a name"},
		{"kind: Server\nname: ''\n", "1: name is missing in Server"},
		{"kind: Cluster\nname: a\nendpoint:\nbackups: {keep: 2}\n", "4: backups.to is missing in Cluster a"},
		{cluster + "patches:\n- patch: {a: b}\n- name: p\n-\n", "5: patches[1].name is missing in Cluster a\n6: patches.p.patch is missing in Cluster a\n7: patches[3] is empty"},
		{cluster + "privateMTU: hunter2\nconfig: [a]\n", "4: privateMTU must be an integer, not a string\n5: config must be a string, not a list"},
		{cluster + "policy: {approve: maybe, windows: Sat}\n", "4: policy.approve must be true or false, not a string\n4: policy.windows must be a list, like [a, b], not a string"},
		{cluster + "gates: [a]\n", "4: gates must be a mapping, like {key: value}, not a list"},
		{account + "token: {secrte: hunter2}\n", "4: token must be a string or {secret: NAME}, not a mapping"},
		{account + "provider: q\n", "4: provider is already set on line 3"},
		{account + account, "4: kind is already set on line 1"},
		{cluster + "patches:\n- name: p\n  patch:\n    a: 1\n    a: 2\n", "8: a is already set on line 7"},
		{cluster + "patches:\n- {name: p, patch: a}\n- {name: p, patch: b}\n", "6: patches.p is already defined on line 5"},
		{account + "---\n" + account, `5: Account "a" is already defined at 1`},
		{"{kind: Secrets, name: a, values: {s: hunter2}}\n--- {kind: Secrets, name: b, values: {s: hunter2}}", `2: secret "s" is already defined at 1`},
		{cluster + "policy:\n\tchannel: patch\n", "5: this line is indented with a tab"},
		{account + "<<<<<<< HEAD\nuser: a\n=======\nuser: b\n>>>>>>> other\n", "4: a Git merge conflict begins here"},
		{account + "user: \x1b[0m\n", "4: this line has a control character"},
		{account + "user: {{ .Values.user }}\n", "4: a key is a mapping or a list, as in {{ a template }}"},
		{"```yaml\n" + account + "```\n", "1: this line is a Markdown code fence"},
		{"kind:\u00a0Account\nname: a\n", "2: a non-breaking space follows a colon on this or the previous line"},
		{account + "<<: a\n", "1: << takes a mapping, or a list of mappings"},

		// Secrets that YAML takes for something else.
		{account + "password: *hunter2\n", "4: an alias (*) has no anchor (&) above it"},
		{account + "password: &hunter2\n", "4: password begins with ! or &, which YAML parses as a tag or an anchor"},
		{account + "password: !hunter2\n", "4: password begins with ! or &, which YAML parses as a tag or an anchor"},
		{account + "user: #ws+hunter2\n", "4: user is empty, because # begins a comment"},
		{account + "password: \"hunter2\nuser: a\n", "4: invalid YAML: found unexpected end of stream while scanning a quoted scalar"},
		{account + "password:hunter2\nuser: a\n", "4: invalid YAML: could not find expected ':' while scanning a simple key"},
		{"{kind: Account, name: a, provider: p, password:hunter2}", "1: unknown field password…: did you mean password?"},
		{"{kind: Account, name: a, provider: p, password: a,hunter2}", "1: a key inside { } has no value"},
		{"{kind: Secrets, name: a, values: {a: b,hunter2}}", "1: a key inside { } has no value"},
		{"{kind: Config, name: a, variables: {a:hunter2}}", "1: a key inside { } has no value"},
		{"kind: Secrets\nname: a\nvalues:\n  a: ENC[AES256_GCM,data:hunter2,type:str]\nsops: {}\n", "4: this document is still encrypted with SOPS"},
		{account + "sops: {mac: hunter2}\n", "4: this document is still encrypted with SOPS"},

		// Limits.
		{cluster + "patches:\n- name: p\n  patch:\n" + aliasLevels("    "), "13: aliases expand to more than 32 MiB"},
		{cluster + "patches:\n- name: p\n  patch: |\n" + aliasLevels("    "), "7: aliases expand to more than 32 MiB"},
		{cluster + "config: &a [*a]\n", "4: an alias (*) is inside its own anchor (&)"},
		{cluster + "config: " + strings.Repeat("[", 200) + strings.Repeat("]", 200), "4: mappings and lists are nested more than 100 levels deep"},
		{strings.Repeat("#", MaxSize+1), " the files exceed 32 MiB in total"},

		// A syntax error does not hide the mistakes of other documents.
		{
			"kind: Server\n---\nkind: Server\nname: [a\nrole: b\n---\nkind: Server\nname: c\nrol: d\n",
			"1: name is missing in Server\n5: invalid YAML: did not find expected ',' or ']' while parsing a flow sequence that begins on line 4\n9: unknown field rol: did you mean role?",
		},

		// Files of other tools, each reported once.
		{"{apiVersion: v1, kind: Secret, metadata: {}}\n--- {apiVersion: v1, kind: Pod}", "1: this is a Kubernetes manifest" + foreign},
		{"{apiVersion: cluster.x-k8s.io/v1beta1, kind: Cluster, metadata: {}}", "1: this is a Kubernetes manifest" + foreign},
		{"{apiVersion: v1, kind: Config, clusters: []}", "1: this is a kubeconfig" + foreign},
		{"{apiVersion: v1alpha1, kind: HostnameConfig}", "1: this is a Talos patch" + foreign},
		{"machine: {install: {}}", "1: this is a Talos patch" + foreign},
		{"[{op: remove, path: /a}]", "1: this is a Talos patch" + foreign},
		{"{version: v1alpha1, machine: {}, cluster: {}}", "1: this is a Talos machine config" + foreign},
		{"{cluster: {}, trustdinfo: {}, certs: {}}", "1: this is a Talos secrets bundle" + foreign},
		{"{clusterName: a, nodes: []}", "1: this is a talhelper talconfig.yaml" + foreign},
		{"{clusterName: a, clusterEndpoint: e, nodes: []}", "1: this is a topf.yaml" + foreign},
		{"{kind: Cluster, name: a, talos: {version: v1.13.9}}\n--- {kind: Workers}", "1: this is an Omni cluster template" + foreign},
	} {
		_, err := readString(tc.text)
		problems, ok := errors.AsType[Problems](err)
		if !ok || fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("%s: got %v", tc.want, err)
			continue
		}
		if got := strings.ReplaceAll(err.Error(), "f.yaml:", ""); got != tc.want {
			t.Errorf("got:\n%s\nwant:\n%s", got, tc.want)
		}
		for _, p := range problems {
			if hint := fleet.HintOf(p.Err); strings.Contains(hint, "hunter2") {
				t.Errorf("%s: the hint has the secret: %s", tc.want, hint)
			}
		}
	}
}

func TestAMissingFieldIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		"{kind: Account, name: a}": "add provider: hetzner_cloud or hetzner_robot or manual",
	} {
		if _, err := readString(text); fleet.HintOf(err) != want {
			t.Errorf("%s: the hint is %q", text, fleet.HintOf(err))
		}
	}
}

func TestProblemsOfAllFilesAreListedAndCounted(t *testing.T) {
	_, err := Read(context.Background(), []client.File{
		{Name: "a.yaml", Text: "{kind: Config, name: base}"},
		{Name: "b.yaml", Text: "\n" + strings.Repeat("--- {kind: Config, name: base}\n", 25)},
	})
	lines := strings.Split(err.Error(), "\n")
	if len(lines) != 21 || lines[0] != `b.yaml:2: Config "base" is already defined at a.yaml:1` || lines[20] != "and 5 more" {
		t.Errorf("got:\n%v", err)
	}
	if hint := fleet.AdviceOf(err).Text; hint != "remove or rename one of them" {
		t.Errorf("hint: %q", hint)
	}
}

func BenchmarkLargeFleet(b *testing.B) {
	for _, servers := range []int{1000, 10000} {
		var f Fleet
		for i := range servers {
			patch := Patch{Name: "labels", Patch: YAML(fmt.Sprintf("machine:\n  nodeLabels:\n    rack: r%d # from the order\n    ip: ${private_ip}\n", i))}
			f.Servers = append(f.Servers, Server{Header: Header{Name: fmt.Sprint("db-", i)}, Cluster: "prod", Role: "worker", Layer: Layer{Patches: []Patch{patch}}})
		}
		text := string(Write(f))
		for name, run := range map[string]func(){
			"read":  func() { _, _ = readString(text) },
			"write": func() { Write(f) },
			"diff":  func() { Diff(f, f) },
		} {
			b.Run(fmt.Sprint(name, "/", servers), func(b *testing.B) {
				for b.Loop() {
					run()
				}
			})
		}
	}
}

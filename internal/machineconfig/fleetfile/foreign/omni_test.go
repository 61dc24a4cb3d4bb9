package foreign

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// checkPlainOutput compares the plain output with a golden file. The test data has "hidden" in each secret.
func checkPlainOutput(t *testing.T, r Result, tool string) {
	t.Helper()
	got, golden := plainOutput(r), filepath.Join("testdata", tool+".golden")
	if *update {
		writeFiles(t, ".", map[string]string{golden: got})
	}
	if want, _ := os.ReadFile(golden); string(want) != got {
		t.Errorf("%s (-want +got):\n%s", golden, cmp.Diff(string(want), got))
	}
	for _, secret := range []string{"hidden", "aGlkZGVu", "LS0tLS1CRUdJTi", "typed-in-clear", "SEALED"} { // also in base64, as is PEM
		if strings.Contains(got, secret) {
			t.Errorf("the plain output has %q", secret)
		}
	}
}

func checkConfigs(t *testing.T, r Result, want map[string][]string) {
	t.Helper()
	configs := machineConfigs(t, r)
	for server, texts := range want {
		for _, text := range texts {
			if !strings.Contains(configs[server], text) {
				t.Errorf("the config of %s lacks %q", server, text)
			}
		}
	}
}

// outputOrError returns the plain output, or else the error.
func outputOrError(r Result, err error) string {
	if err != nil {
		return err.Error()
	}
	return plainOutput(r)
}

func TestOmniTemplateKeepsItsMeaning(t *testing.T) {
	r, err := Omni(filepath.Join("testdata", "omni"), mockOptions)
	if err != nil {
		t.Fatal(err)
	}
	checkPlainOutput(t, r, "omni")

	r.Fleet.Clusters[0].Endpoint = "https://k8s.example.com:6443"
	checkConfigs(t, r, map[string][]string{
		"430d882a-51a8-48b3-ae00-90c5b0b5b0b0": {
			`vm.swappiness: "1"`,         // 900 comes after 201
			`vm.max_map_count: "262144"`, // and so does 201 after 1000, as text
			"hostname: cp-1", "password: hidden-password", "PROMPT: ${USER}",
		},
		"947f7a99-0f46-4a9e-ab02-205f4e1b7009": {
			`vm.swappiness: "0"`, // a set wins over the cluster, even with a lower weight
			"hostname: db-1", "EDITION: hidden-edition",
		},
		"a54f21dc-6e48-4fc1-96aa-3d7be5e2612b": {"hostname: db-2.example.com"},
	})
}

func TestOmniConvertsOrNamesEachCase(t *testing.T) {
	const (
		cluster = "{kind: Cluster, name: prod}\n"
		set     = cluster + "--- {kind: Workers, machines: [a]}\n"
	)
	patch := func(entry string) string {
		return "{kind: Cluster, name: prod, talos: {version: v1.14.1}, patches: [" + entry + "]}"
	}
	disk := func(selector string) string {
		return set + "--- {kind: Machine, name: a, install: {diskSelector: '" + selector + "'}}"
	}
	for _, test := range []struct{ reason, template, want string }{
		{"an empty file", "", "is not a cluster template"},
		{"a resource of Omni", "metadata: {type: Clusters.omni.sidero.dev}", "is not a cluster template"},
		{"two clusters", cluster + "--- " + cluster, "template.yaml:2: only one Cluster is allowed; the first is on line 1"},
		{"another kind", cluster + "--- {kind: Worker}", "template.yaml:2: document: its kind is not"},
		{"a name that we cannot use", "{kind: Cluster, name: My_Prod}", "the cluster is named my-prod"},
		{"a machine in two sets", set + "--- {kind: ControlPlane, machines: [A]}", "template.yaml:3: machine a: it is listed twice"},
		{"two documents for a machine", set + strings.Repeat("--- {kind: Machine, name: a}\n", 2), "is already defined on line 3"},
		{"one set of workers needs no config", cluster + "--- {kind: Workers, patches: [{name: a, inline: {debug: true}}]}", "workers:\n  patches:"},
		{"a patch without text", patch("{name: a}"), "needs either file or inline"},
		{"a patch that is no YAML", patch("{name: a, inline: 'a: ['}"), "patch: line 1: invalid YAML"},
		{"one ID twice", patch("{idOverride: a, inline: {debug: true}}, {idOverride: a, inline: {debug: false}}"), "duplicate ID a"},
		{"a patch of the older form", patch("{name: a, inline: {machine: {kubelet: {extraArgs: {v: '2'}}}}}"), "configForm: v1.13"},
		{"an encrypted template", "# sealed\n" + patch("{name: a, inline: {debug: true}}"), "secret: cluster/prod/patches.a"},
		{"a serial number", disk(`disk.serial == "S675"`), "installDisk: rule:serial=S675"},
		{"a size in bytes", disk("disk.size < 2000000000000u"), "installDisk: rule:size<2000000000000B"},
		{"a star is no wildcard in CEL", disk(`disk.model == "A*"`), "no equivalent disk rule"},
		{"one unknown condition", disk(`disk.rotational && disk.bus_path == "x"`), "no equivalent disk rule"},
	} {
		got := outputOrError(Omni(writeFiles(t, t.TempDir(), map[string]string{"template.yaml": test.template}), mockOptions))
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: want %q in:\n%s", test.reason, test.want, got)
		}
	}
}

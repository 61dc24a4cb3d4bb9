package foreign

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// testState returns the state of the test data, after replacing the first occurrence of each old text with its new one. The
// provider made machine_secrets.json, for no cluster.
func testState(t *testing.T, oldNew ...string) string {
	t.Helper()
	raw, err := os.ReadFile("testdata/terraform/state.json")
	secrets, secretsErr := os.ReadFile("testdata/terraform/machine_secrets.json")
	if err := errors.Join(err, secretsErr); err != nil {
		t.Fatal(err)
	}
	state := strings.ReplaceAll(string(raw), `"SECRETS"`, strings.Join(strings.Fields(string(secrets)), " "))
	for i := 0; i < len(oldNew); i += 2 {
		state = strings.Replace(state, oldNew[i], oldNew[i+1], 1)
	}
	return state
}

func importState(state string) (Result, error) {
	o := mockOptions
	o.Stdin = strings.NewReader(state)
	return Terraform("-", o)
}

func TestTerraformStateKeepsItsMeaning(t *testing.T) {
	r, err := importState(testState(t))
	if err != nil {
		t.Fatal(err)
	}
	checkPlainOutput(t, r, "terraform")

	if err := machineconfig.CheckSecrets([]byte(r.Fleet.Secrets[0].Values["cluster/prod/secrets"]), "v1.13.9"); err != nil {
		t.Error(err)
	}
	checkConfigs(t, r, map[string][]string{
		"prod-control-1": {
			"zone: control", // all control planes have this patch, but it must follow their own
			"apiToken: hidden-token-of-hcloud", "aGlkZGVuLXRva2VuLW9mLWhjbG91ZA==", "net.core.somaxconn",
		},
		"web-1":     {"pool: web"},
		"web-2":     {"pool: web", "hostname: web-2"},
		"prod-db-1": {"hostname: prod-db-1", "net.core.somaxconn"},
	})
}

func TestTerraformConvertsOrNamesEachCase(t *testing.T) {
	for _, test := range []struct{ reason, state, want string }{
		{"nothing", "", "stdin is empty"},
		{"half a state", testState(t)[:2000], "is not a state file: invalid or truncated JSON"},
		{"OpenTofu's encryption", `{"serial": 1, "encrypted_data": "abcd", "encryption_version": "v0"}`, "is encrypted by OpenTofu"},
		{"an old state", `{"version": 3, "modules": []}`, "not a version 4"},
		{"terraform show", `{"format_version": "1.0", "values": {}}`, "terraform show"},
		{"after destroy", `{"version": 4, "resources": []}`, "has no resources"},
		{"no Talos", `{"version": 4, "resources": [{"mode": "managed", "type": "aws_vpc"}]}`, "no data source talos_machine_configuration"},
		{"incomplete secrets", testState(t, `"os": {`, `"other": {`), "complete machine_secrets"},
		{"two clusters", testState(t, `"cluster_name": "prod"`, `"cluster_name": "test"`), "name: prod-control-1\ncluster: test"},
		{"two clusters of one name", testState(t, `"id": "`, `"id": "other`), "same cluster name, but different secrets"},
		{"two versions", testState(t, `"1.35.2"`, `"1.34.1"`), "kubernetes_version 1.35.2: a cluster has only one; using 1.34.1"},
		{"an unknown image", testState(t, "metal-installer/d1", "metal-installer/f1"), "the state lacks its schematic"},
		{"no image", strings.ReplaceAll(testState(t), "image", "other"), "Check talosVersion: v1.12"},
		{"a node with a DNS name", testState(t, `"198.51.100.10"`, `"web.example.com"`), "web.example.com is not an IP address"},
		{"a node twice", testState(t, `"198.51.100.10"`, `"198.51.100.8"`), "an earlier resource configures the same node"},
		{"a control plane as endpoint", testState(t, `"198.51.100.7"`, `"203.0.113.1"`), "name: prod-db-1\naddress: 10.0.88.2"},
	} {
		if got := outputOrError(importState(test.state)); !strings.Contains(got, test.want) {
			t.Errorf("%s: want %q in:\n%s", test.reason, test.want, got)
		}
	}
}

func TestTerraformFindsTheStateInAFolder(t *testing.T) {
	folder := writeFiles(t, t.TempDir(), map[string]string{"main.tf": `module "kubernetes" {}`})
	check := func(path, want string) {
		t.Helper()
		if got := outputOrError(Terraform(path, mockOptions)); !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
	check(folder, "has no terraform.tfstate, and the import does not read HCL")
	check(filepath.Join(folder, "main.tf"), "is HCL")
	writeFiles(t, folder, map[string]string{"terraform.tfstate": testState(t)})
	check(folder, "kind: Cluster")
}

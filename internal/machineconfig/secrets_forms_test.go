package machineconfig

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// renameBundleKeys converts a bundle to JSON with the key names of another tool. names holds old and new names in pairs.
func renameBundleKeys(t *testing.T, bundle []byte, names ...string) string {
	t.Helper()
	var tree any
	if err := yaml.Unmarshal(bundle, &tree); err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(tree)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(names); i += 2 {
		names[i], names[i+1] = `"`+names[i]+`":`, `"`+names[i+1]+`":`
	}
	return strings.NewReplacer(names...).Replace(string(text))
}

func TestSecretsAreReadInEveryFormThatHoldsThem(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	bundle := secretsWithKeys(t, "Ym94Ym94Ym94Ym94", "Y2JjY2JjY2JjY2Jj")
	made, err := Generate(GenerateOptions{ClusterName: "old", Endpoint: "https://203.0.113.1:6443", TalosVersion: "v1.13.9", Secrets: bundle})
	if err != nil {
		t.Fatal(err)
	}

	quote := func(text string) string { b, _ := json.Marshal(text); return string(b) }
	controlPlane, worker := string(made.ControlPlane), string(made.Worker)
	terraform := renameBundleKeys(t, bundle, "crt", "cert", "k8saggregator", "k8s_aggregator", "k8sserviceaccount", "k8s_serviceaccount",
		"bootstraptoken", "bootstrap_token", "aescbcencryptionsecret", "aescbc_encryption_secret", "secretboxencryptionsecret", "secretbox_encryption_secret")
	pulumi := renameBundleKeys(t, bundle, "crt", "cert", "k8saggregator", "k8sAggregator", "k8sserviceaccount", "k8sServiceaccount",
		"bootstraptoken", "bootstrapToken", "aescbcencryptionsecret", "aescbcEncryptionSecret", "secretboxencryptionsecret", "secretboxEncryptionSecret")
	resource := func(node, config string) string {
		return fmt.Sprintf("node: %s\nmetadata:\n    type: MachineConfigs.config.talos.dev\n    id: v1alpha1\nspec: %s\n", node, quote(config))
	}
	for name, text := range map[string]string{
		"talosctl gen secrets":                      string(bundle),
		"the same, saved on Windows":                "\ufeff" + strings.ReplaceAll(string(bundle), "\n", "\r\n"),
		"terraform output -json machine_secrets":    terraform,
		"terraform output -json":                    `{"machine_secrets": {"sensitive": true, "type": ["object", {}], "value": ` + terraform + `}, "kubeconfig": {"value": "apiVersion: v1\nkind: Config\n"}}`,
		"terraform.tfstate":                         `{"version": 4, "outputs": {"secrets": {"value": ` + terraform + `}}, "resources": [{"type": "talos_machine_secrets", "instances": [{"attributes": {"id": "machine_secrets", "machine_secrets": ` + terraform + `}}]}]}`,
		"Terraform's provider before 0.2":           `{"machine_secrets": {"value": ` + quote(string(bundle)) + `}}`,
		"talos_machine_configuration":               `{"planes": {"value": ` + quote(controlPlane) + `}, "workers": {"value": ` + quote(worker) + `}}`,
		"pulumi stack output --json --show-secrets": pulumi,
		"kubectl get secret CLUSTER-talos":          "apiVersion: v1\nkind: Secret\nmetadata:\n  name: old-talos\ndata:\n  bundle: " + base64.StdEncoding.EncodeToString(bundle) + "\n",
		"a control plane's config":                  controlPlane,
		"talosctl get machineconfig -o yaml":        resource("203.0.113.1", controlPlane),
		"the same of a worker and a control plane":  resource("203.0.113.2", worker) + "---\n" + resource("203.0.113.1", controlPlane),
		"the same without its frame":                controlPlane + controlPlane + worker,
		"a control plane's config, from a chat":     "```yaml\n" + controlPlane + "```\n",
	} {
		got, err := ExtractSecrets([]byte(text), now)
		if err != nil {
			t.Errorf("%s: %v (%s)", name, err, fleet.HintOf(err))
			continue
		}
		if err := CheckSecrets(got, "v1.14.1"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		b, err := parseBundle(got)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := yaml.Marshal(b); err != nil || !bytes.Equal(again, bundle) {
			t.Errorf("%s gives other secrets, %v", name, err)
		}
	}

	other := secretsWithKeys(t, "b3RoZXJvdGhlcm90", "")
	for _, tc := range []struct{ why, text, what string }{
		{"nothing", " \n", "it is empty"},
		{"a worker's config", worker, "not a control plane config"},
		{"what talm writes for a node", "machine: {type: controlplane}\ncluster: {clusterName: home, controlPlane: {endpoint: 'https://203.0.113.10:6443'}}\n", "config has no secrets"},
		{"two clusters", `{"a": ` + terraform + `, "b": ` + renameBundleKeys(t, other) + `}`, "2 different secrets bundles"},
		{"encrypted", strings.ReplaceAll(string(bundle), "token: ", "token: ENC[AES256_GCM,data:"), "encrypted with SOPS"},
		{"a config as it is shown", strings.ReplaceAll(controlPlane, "key: ", "key: W3NlY3JldF0= # "), "its secrets are redacted"},
		{"a talosconfig", string(made.Talosconfig), "it is a talosconfig"},
		{"broken", "cluster:\n\tid: x\n certs: {}\n", "line 2, column 1: invalid YAML"},
		{"something else", "a: b\n", "secrets bundle: it lacks certificates"},
	} {
		_, err := ExtractSecrets([]byte(tc.text), now)
		if err == nil || fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), tc.what) {
			t.Errorf("%s: %v, want %s", tc.why, err, tc.what)
		}
	}
}

package machineconfig

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// secretsWithKeys returns a bundle with the given encryption keys. Clusters have an AES-CBC key (before Talos 1.3), a secretbox
// key, or both.
func secretsWithKeys(t *testing.T, secretbox, aescbc string) []byte {
	t.Helper()
	made, err := QuickSecrets("v1.14.1", time.Unix(1_700_000_000, 0))
	if err != nil {
		t.Fatal(err)
	}
	bundle, err := parseBundle(made)
	if err != nil {
		t.Fatal(err)
	}
	bundle.Secrets.SecretboxEncryptionSecret, bundle.Secrets.AESCBCEncryptionSecret = secretbox, aescbc
	text, err := yaml.Marshal(bundle)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// Kubernetes decrypts Secrets by provider and key name. So each key must keep both, on every Talos version and when converted
// back to a bundle.
func TestEncryptionKeysKeepProviderAndName(t *testing.T) {
	const box, cbc = "Ym94Ym94Ym94Ym94Ym94Ym94Ym94Ym94Ym94Ym94Ym8=", "Y2JjY2JjY2JjY2JjY2JjY2JjY2JjY2JjY2JjY2JjY2I="
	const boxProvider, cbcProvider = "- secretbox: keys: - name: key2 secret: " + box, "- aescbc: keys: - name: key1 secret: " + cbc
	for _, tc := range []struct {
		why, secretbox, aescbc string
		old, today             string // expected up to Talos 1.13, and after
	}{
		{"born before Talos 1.3", "", cbc, "aescbcEncryptionSecret: " + cbc, "providers: " + cbcProvider + " - identity: {} resources"},
		{"with a key of both kinds", box, cbc, "aescbcEncryptionSecret: " + cbc + " secretboxEncryptionSecret: " + box, "providers: " + boxProvider + " " + cbcProvider + " - identity: {} resources"},
		{"born later", box, "", "secretboxEncryptionSecret: " + box, "providers: " + boxProvider + " resources"},
	} {
		bundle := secretsWithKeys(t, tc.secretbox, tc.aescbc)
		for _, v := range []struct{ talos, kubernetes string }{{"v1.6.8", "v1.29.7"}, {"v1.11.6", "v1.34.1"}, {"v1.13.9", "v1.36.3"}, {"v1.14.1", "v1.36.3"}} {
			if err := CheckSecrets(bundle, v.talos); err != nil {
				t.Errorf("%s, Talos %s: %v", tc.why, v.talos, err)
				continue
			}
			in := newInput(t, v.talos, v.kubernetes, fleet.ControlPlane)
			in.Secrets = bundle
			rendered, err := Render(in)
			if err != nil {
				t.Errorf("%s, Talos %s: %v", tc.why, v.talos, err)
				continue
			}
			generated, err := Generate(GenerateOptions{ClusterName: "old", Endpoint: "https://203.0.113.1:6443", TalosVersion: v.talos, Secrets: bundle})
			if err != nil {
				t.Errorf("%s, Talos %s: %v", tc.why, v.talos, err)
				continue
			}
			want := tc.old
			if v.talos == "v1.14.1" {
				want = tc.today
			}
			for _, config := range [][]byte{rendered, generated.ControlPlane} {
				checkKeys(t, tc.why+", Talos "+v.talos, config, bundle, want, tc.aescbc)
			}
			if bytes.Contains(generated.Worker, []byte(cbc)) {
				t.Errorf("%s, Talos %s: a worker has the key", tc.why, v.talos)
			}
		}
	}
}

// checkKeys checks that a control plane's config contains the bundle's keys, and that they can be extracted again.
func checkKeys(t *testing.T, name string, config, bundle []byte, want, aescbc string) {
	t.Helper()
	if !strings.Contains(strings.Join(strings.Fields(string(config)), " "), want) {
		t.Errorf("%s: the config lacks %s", name, want)
	}
	back, err := SecretsFromConfig(config, time.Unix(1_700_000_000, 0))
	if err != nil || !bytes.Equal(back, bundle) {
		t.Errorf("%s: the config gives other secrets, %v", name, err)
	}
	if hidden, err := Redact(config); err != nil || aescbc != "" && bytes.Contains(hidden, []byte(aescbc)) {
		t.Errorf("%s: the key is shown, %v", name, err)
	}
}

// Keys that a bundle cannot hold must not be dropped silently.
func TestAConfigWithOtherKeysGivesNoSecrets(t *testing.T) {
	files, err := Generate(GenerateOptions{ClusterName: "c", Endpoint: "https://203.0.113.1:6443", Secrets: secretsWithKeys(t, "Ym94", "")})
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ why, old, new, text string }{
		{"what talosctl 1.14 makes of an AES-CBC key", "name: key2", "name: key1", "talosctl 1.14 generates it"},
		{"a key that was rotated", "name: key2", "name: key3", "a custom name"},
		{"another provider", "secretbox:", "aesgcm:", "aesgcm"},
		{"more than Secrets", "- secrets\n", "- secrets\n              - configmaps\n", "more than Secrets"},
	} {
		config := strings.Replace(string(files.ControlPlane), tc.old, tc.new, 1)
		if _, err := SecretsFromConfig([]byte(config), time.Now()); err == nil || !strings.Contains(err.Error(), tc.text) || strings.Contains(err.Error(), "Ym94") {
			t.Errorf("%s: %v", tc.why, err)
		}
	}
}

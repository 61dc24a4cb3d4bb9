package machineconfig

//lint:file-ignore SA1019 the field is deprecated for the newest Talos, and all that older ones have

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Kubernetes encrypts its Secrets in etcd, and notes with each by which provider and key. Clusters that were born before Talos 1.3
// have an AES-CBC key for it, later ones a secretbox key, and some have both. Talos gives the keys fixed names
// (k8stemplates/apiserver.go). A key that is lost, or has another name, makes the Secrets unreadable.
const (
	secretboxKey = "key2"
	aescbcKey    = "key1"
)

// encryption is the configuration that Kubernetes has for it, as far as Talos makes it.
type encryption struct {
	Resources []encrypted `yaml:"resources"`
}

type encrypted struct {
	Resources []string                  `yaml:"resources"`
	Providers []map[string]encryptionBy `yaml:"providers"`
}

type encryptionBy struct {
	Keys []struct {
		Name   string `yaml:"name"`
		Secret string `yaml:"secret"`
	} `yaml:"keys"`
}

// keepAESCBC gives a generated config the AES-CBC key of an old cluster. The library leaves it out for Talos 1.3 to 1.13, and calls it
// a secretbox key for 1.14.
func keepAESCBC(made config.Provider, b *secrets.Bundle) {
	if b.Secrets.AESCBCEncryptionSecret == "" || !made.Machine().Type().IsControlPlane() {
		return
	}
	provider := func(kind, name, secret string) any {
		return map[string]any{kind: map[string]any{"keys": []any{map[string]any{"name": name, "secret": secret}}}}
	}
	several := false
	for _, d := range made.Documents() {
		doc, ok := d.(*k8s.KubeEtcdEncryptionConfigV1Alpha1)
		if !ok {
			continue
		}
		several = true
		var providers []any
		if key := b.Secrets.SecretboxEncryptionSecret; key != "" {
			providers = append(providers, provider("secretbox", secretboxKey, key))
		}
		providers = append(providers, provider("aescbc", aescbcKey, b.Secrets.AESCBCEncryptionSecret), map[string]any{"identity": map[string]any{}})
		doc.Config.Object = map[string]any{"resources": []any{map[string]any{"providers": providers, "resources": []any{"secrets"}}}}
	}

	if several {
		return
	}
	for _, d := range made.Documents() {
		if old, ok := d.(*v1alpha1.Config); ok {
			old.ClusterConfig.ClusterAESCBCEncryptionSecret = b.Secrets.AESCBCEncryptionSecret
		}
	}
}

// readEncryption takes the keys out of the document that has them since Talos 1.14. It refuses keys that a bundle has no place for.
func readEncryption(c config.Config, b *secrets.Bundle) error {
	doc := c.K8sEtcdEncryptionConfig()
	if doc == nil {
		return nil
	}
	text, err := yaml.Marshal(doc.EtcdEncryptionConfig())
	if err != nil {
		return err
	}

	var read encryption
	if err := yaml.Unmarshal(text, &read); err != nil {
		return otherEncryption("its form is another than Talos makes")
	}
	b.Secrets.AESCBCEncryptionSecret, b.Secrets.SecretboxEncryptionSecret = "", ""

	for _, r := range read.Resources {
		if !slices.Equal(r.Resources, []string{"secrets"}) {
			return otherEncryption("it encrypts more than Secrets")
		}
		for _, p := range r.Providers {
			for kind, by := range p {
				if err := takeKeys(b.Secrets, kind, by); err != nil {
					return err
				}
			}
		}
	}

	return nil
}

func takeKeys(s *secrets.Secrets, kind string, by encryptionBy) error {
	if kind == "identity" {
		return nil
	}
	for _, key := range by.Keys {
		switch kind + " " + key.Name {
		case "secretbox " + secretboxKey:
			s.SecretboxEncryptionSecret = key.Secret
		case "aescbc " + aescbcKey:
			s.AESCBCEncryptionSecret = key.Secret
		case "secretbox " + aescbcKey:
			return fleet.Errorf(fleet.Invalid, "its KubeEtcdEncryptionConfig has the AES-CBC key of an old cluster as a secretbox key: talosctl 1.14 writes it so").
				WithHint("give the secrets bundle that it was made with, or a config of Talos 1.13 or older: with this one, Kubernetes cannot read its Secrets")
		default:
			return otherEncryption("it has a " + kind + " key with a name of its own")
		}
	}
	if len(by.Keys) == 0 {
		return otherEncryption("it encrypts by " + kind)
	}
	return nil
}

func otherEncryption(why string) error {
	return fleet.Errorf(fleet.Invalid, "a secrets bundle cannot hold its KubeEtcdEncryptionConfig: %s", why).
		WithHint("give Kubernetes one secretbox key named key2, for secrets only, and rewrite them: kubectl get secrets -A -o json | kubectl replace -f -")
}

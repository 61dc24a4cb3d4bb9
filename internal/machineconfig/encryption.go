package machineconfig

//lint:file-ignore SA1019 the field is deprecated for the newest Talos, and all that older ones have

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Kubernetes encrypts Secrets in etcd and stores the provider and key name with each. Clusters created before Talos 1.3 have an
// AES-CBC key, later ones a secretbox key, and some have both. Talos uses fixed key names (k8stemplates/apiserver.go). Losing or
// renaming a key makes the Secrets unreadable.
const (
	secretboxKeyName = "key2"
	aescbcKeyName    = "key1"
)

// encryptionConfig is the subset of the Kubernetes EncryptionConfiguration that Talos generates.
type encryptionConfig struct {
	Resources []encryptionResource `yaml:"resources"`
}

type encryptionResource struct {
	Resources []string                        `yaml:"resources"`
	Providers []map[string]encryptionProvider `yaml:"providers"`
}

type encryptionProvider struct {
	Keys []struct {
		Name   string `yaml:"name"`
		Secret string `yaml:"secret"`
	} `yaml:"keys"`
}

// restoreAESCBCKey adds the AES-CBC key of an old cluster to a generated config. The library omits the key for Talos 1.3 to 1.13
// and mislabels it as a secretbox key for 1.14.
func restoreAESCBCKey(generated config.Provider, b *secrets.Bundle) {
	if b.Secrets.AESCBCEncryptionSecret == "" || !generated.Machine().Type().IsControlPlane() {
		return
	}
	provider := func(kind, name, secret string) any {
		return map[string]any{kind: map[string]any{"keys": []any{map[string]any{"name": name, "secret": secret}}}}
	}
	hasKeyDocument := false
	for _, d := range generated.Documents() {
		doc, ok := d.(*k8s.KubeEtcdEncryptionConfigV1Alpha1)
		if !ok {
			continue
		}
		hasKeyDocument = true
		var providers []any
		if key := b.Secrets.SecretboxEncryptionSecret; key != "" {
			providers = append(providers, provider("secretbox", secretboxKeyName, key))
		}
		providers = append(providers, provider("aescbc", aescbcKeyName, b.Secrets.AESCBCEncryptionSecret), map[string]any{"identity": map[string]any{}})
		doc.Config.Object = map[string]any{"resources": []any{map[string]any{"providers": providers, "resources": []any{"secrets"}}}}
	}

	if hasKeyDocument {
		return
	}
	for _, d := range generated.Documents() {
		if old, ok := d.(*v1alpha1.Config); ok {
			old.ClusterConfig.ClusterAESCBCEncryptionSecret = b.Secrets.AESCBCEncryptionSecret
		}
	}
}

// copyEncryptionKeys copies the keys of the KubeEtcdEncryptionConfig document (Talos 1.14 and later) into b. It rejects keys
// that a bundle cannot hold.
func copyEncryptionKeys(c config.Config, b *secrets.Bundle) error {
	doc := c.K8sEtcdEncryptionConfig()
	if doc == nil {
		return nil
	}
	text, err := yaml.Marshal(doc.EtcdEncryptionConfig())
	if err != nil {
		return err
	}

	var parsed encryptionConfig
	if err := yamlnode.Unmarshal(text, &parsed, yamlnode.Stored); err != nil {
		return unsupportedEncryptionError("its format differs from what Talos generates")
	}
	b.Secrets.AESCBCEncryptionSecret, b.Secrets.SecretboxEncryptionSecret = "", ""

	for _, r := range parsed.Resources {
		if !slices.Equal(r.Resources, []string{"secrets"}) {
			return unsupportedEncryptionError("it encrypts more than Secrets")
		}
		for _, p := range r.Providers {
			for kind, provider := range p {
				if err := copyProviderKeys(b.Secrets, kind, provider); err != nil {
					return err
				}
			}
		}
	}

	return nil
}

func copyProviderKeys(s *secrets.Secrets, kind string, provider encryptionProvider) error {
	if kind == "identity" {
		return nil
	}
	for _, key := range provider.Keys {
		switch kind + " " + key.Name {
		case "secretbox " + secretboxKeyName:
			s.SecretboxEncryptionSecret = key.Secret
		case "aescbc " + aescbcKeyName:
			s.AESCBCEncryptionSecret = key.Secret
		case "secretbox " + aescbcKeyName:
			return fleet.Errorf(fleet.Invalid, "its KubeEtcdEncryptionConfig has an older cluster's AES-CBC key as a secretbox key, as talosctl 1.14 generates it").
				WithHint("pass the original secrets bundle, or a config from Talos 1.13 or older: with this one, Kubernetes cannot read its Secrets")
		default:
			return unsupportedEncryptionError("it has a " + kind + " key with a custom name")
		}
	}
	if len(provider.Keys) == 0 {
		return unsupportedEncryptionError("it encrypts with " + kind)
	}
	return nil
}

func unsupportedEncryptionError(reason string) error {
	return fleet.Errorf(fleet.Invalid, "a secrets bundle cannot hold its KubeEtcdEncryptionConfig: %s", reason).
		WithHint("configure one secretbox key named key2, for secrets only, and rewrite them: kubectl get secrets -A -o json | kubectl replace -f -")
}

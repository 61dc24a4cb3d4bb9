package machineconfig

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// NewSecrets generates the secrets bundle of a new cluster, in the format of `talosctl gen secrets`.
func NewSecrets(talosVersion string, now time.Time) ([]byte, error) {
	return newSecrets(talosVersion, now)
}

// QuickSecrets generates secrets in about a millisecond, for clusters that never run. It uses an ECDSA service account key.
// NewSecrets takes about a second to generate an RSA key, because some clouds trust no other type.
func QuickSecrets(talosVersion string, now time.Time) ([]byte, error) {
	return newSecrets(talosVersion, now, secrets.WithECDSAServiceAccountKey())
}

func newSecrets(talosVersion string, now time.Time, options ...secrets.Option) ([]byte, error) {
	contract, err := parseContract(talosVersion)
	if err != nil {
		return nil, err
	}
	bundle, err := secrets.NewBundle(secrets.NewFixedClock(now), contract, options...)
	if err != nil {
		return nil, fmt.Errorf("generate secrets: %w", err)
	}
	return yaml.Marshal(bundle)
}

// CheckSecrets rejects text that is not a secrets bundle or lacks secrets that the Talos version needs.
func CheckSecrets(text []byte, talosVersion string) error {
	contract, err := parseContract(talosVersion)
	if err != nil {
		return err
	}
	bundle, err := loadBundle(text)
	if err != nil {
		return err
	}
	if bundle.Secrets.SecretboxEncryptionSecret != "" {
		bundle.Secrets.AESCBCEncryptionSecret = "" // clusters older than Talos 1.3 have both keys, which the library rejects
	}
	if err := bundle.Validate(contract); err != nil {
		return fleet.Errorf(fleet.Invalid, "secrets bundle: %w", err)
	}
	return nil
}

// ExtractSecrets returns the secrets bundle of an existing cluster. raw is a bundle in the format of any known tool, or the
// machine config of a control plane. For other input, the error names the type of file.
func ExtractSecrets(raw []byte, now time.Time) ([]byte, error) {
	bundles, configs := incoming.FindSecrets(raw)
	var configErr error
	for _, c := range configs {
		bundle, err := SecretsFromConfig(c, now)
		if err != nil {
			configErr = err
		} else if !slices.ContainsFunc(bundles, func(b []byte) bool { return bytes.Equal(b, bundle) }) {
			bundles = append(bundles, bundle)
		}
	}

	switch {
	case len(bundles) == 1:
		return bundles[0], nil
	case len(bundles) > 1:
		return nil, fleet.Errorf(fleet.Invalid, "it contains %d different secrets bundles", len(bundles)).
			WithHint("pass only one: a single cluster's file, or a control plane's machine config")
	case configErr != nil:
		return nil, configErr
	}

	text := append(bytes.TrimSpace(incoming.Normalize(raw)), '\n')
	if err := incoming.CheckSecretsFileType(text); err != nil {
		return nil, err
	}
	if _, err := yamlnode.Parse(string(text), yamlnode.File); err != nil {
		return nil, syntaxError(string(text), err)
	}
	_, err := loadBundle(text)
	return text, err
}

func parseBundle(text []byte) (*secrets.Bundle, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, fmt.Errorf("it is empty")
	}
	bundle := &secrets.Bundle{}
	if err := yamlnode.Unmarshal(text, bundle, yamlnode.File); err != nil {
		return nil, err
	}
	if bundle.Certs == nil || bundle.Certs.OS == nil || bundle.Certs.K8s == nil || bundle.Certs.Etcd == nil || bundle.Cluster == nil || bundle.Secrets == nil {
		return nil, fmt.Errorf("it lacks certificates or the cluster ID")
	}
	bundle.Clock = secrets.NewClock()
	return bundle, nil
}

// SameCluster reports whether two secrets bundles have the same cluster ID.
func SameCluster(a, b []byte) (bool, error) {
	bundleA, err := loadBundle(a)
	if err != nil {
		return false, err
	}
	bundleB, err := loadBundle(b)
	return err == nil && bundleA.Cluster.ID == bundleB.Cluster.ID, err
}

// Talosconfig issues an admin talosconfig that is valid for a year. nodes are the default targets of talosctl.
func Talosconfig(cluster *fleet.Cluster, endpoints []string, nodes ...string) ([]byte, error) {
	return TalosconfigWithRoles(cluster, TalosRoles()[:1], DefaultCredentialTTL, endpoints, nodes)
}

func parseContract(version string) (*config.VersionContract, error) {
	contract, err := config.ParseContractFromVersion(version)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "Talos version %q: %w", version, err).WithHint("use a version like v1.14.1")
	}
	return contract, nil
}

// listSecretValues returns the secrets of a bundle in the forms in which they can appear in a config: tokens, PEM lines and
// base64-encoded keys.
func listSecretValues(b *secrets.Bundle) []string {
	out := []string{b.Cluster.Secret, b.Secrets.BootstrapToken, b.Secrets.AESCBCEncryptionSecret, b.Secrets.SecretboxEncryptionSecret}
	if b.TrustdInfo != nil {
		out = append(out, b.TrustdInfo.Token)
	}
	keys := [][]byte{b.Certs.OS.Key, b.Certs.K8s.Key, b.Certs.Etcd.Key}
	if b.Certs.K8sAggregator != nil {
		keys = append(keys, b.Certs.K8sAggregator.Key)
	}
	if b.Certs.K8sServiceAccount != nil {
		keys = append(keys, b.Certs.K8sServiceAccount.Key)
	}
	for _, key := range keys {
		out = append(out, base64.StdEncoding.EncodeToString(key))
		for line := range strings.Lines(string(key)) {
			if line = strings.TrimSpace(line); !strings.HasPrefix(line, "-----") {
				out = append(out, line)
			}
		}
	}
	return slices.DeleteFunc(out, func(s string) bool { return len(s) < 8 })
}

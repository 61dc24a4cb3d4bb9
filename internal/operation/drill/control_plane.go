package drill

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"maps"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// Versions holds a cluster's versions at backup time, e.g. v1.14.1, v1.37.0 and 3.7.1. Etcd may be empty.
type Versions struct {
	Talos      string `json:"Talos"`
	Kubernetes string `json:"Kubernetes"`
	Etcd       string `json:"Etcd"`
}

// ControlPlane holds the etcd and kube-apiserver settings from a control plane's machine config.
type ControlPlane struct {
	Etcd, APIServer string // images

	etcdCA, kubernetesCA *x509.PEMEncodedCertificateAndKey
	serviceAccountKey    []byte
	serviceCIDRs         string // comma-separated
	encryptionConfig     []byte // EncryptionConfiguration for Secrets in etcd
}

// KubernetesCA returns the CA certificate in PEM.
func (p ControlPlane) KubernetesCA() []byte { return p.kubernetesCA.Crt }

// ParseControlPlane reads a control plane's machine config. It returns fleet.Invalid if something is missing.
func ParseControlPlane(text []byte, versions Versions) (p ControlPlane, err error) {
	c, err := parse.Config(text)
	if err != nil {
		return p, invalidConfigError("it cannot be read")
	}
	ca, accounts := c.K8sAPIServerCAConfig(), c.K8sServiceAccountConfig()
	if c.Cluster() == nil || c.Cluster().Etcd() == nil || c.Cluster().Etcd().CA() == nil || ca == nil || ca.IssuingCA() == nil || accounts == nil || accounts.IssuingKey() == nil {
		return p, invalidConfigError("it is not a control plane config")
	}
	p.etcdCA, p.kubernetesCA, p.serviceAccountKey = c.Cluster().Etcd().CA(), ca.IssuingCA(), accounts.IssuingKey().Key
	p.Etcd, p.APIServer = imageRefs(c, versions)
	if p.encryptionConfig, err = buildEncryptionConfig(c); err != nil {
		return p, err
	}
	var all []string
	if n := c.K8sNetworkConfig(); n != nil {
		for _, cidr := range n.ServiceCIDRs() {
			all = append(all, cidr.String())
		}
	}
	p.serviceCIDRs = cmp.Or(strings.Join(all, ","), "10.96.0.0/12")
	return p, nil
}

func invalidConfigError(reason string) error {
	return fleet.Errorf(fleet.Invalid, "the machine config in the backup is unusable: %s", reason).WithHint("take another backup")
}

// imageRefs returns the images that the config names, or Talos's defaults.
func imageRefs(c config.Provider, versions Versions) (etcd, api string) {
	for _, d := range c.Documents() {
		switch d := d.(type) {
		case *k8s.KubeAPIServerConfigV1Alpha1:
			api = cmp.Or(d.PodImage, api)
		case *v1alpha1.Config:
			if d.ClusterConfig == nil {
				continue
			}
			if d.ClusterConfig.APIServerConfig != nil {
				api = cmp.Or(api, d.ClusterConfig.APIServerConfig.ContainerImage)
			}
			if d.ClusterConfig.EtcdConfig != nil {
				etcd = d.ClusterConfig.EtcdConfig.ContainerImage
			}
		}
	}
	return cmp.Or(etcd, defaultEtcdImage(versions)), cmp.Or(api, "registry.k8s.io/kube-apiserver:"+versions.Kubernetes)
}

// defaultEtcdImage returns the etcd image of a Talos version (EtcdImage and DefaultEtcdVersion in its machinery constants). It
// uses the recorded etcd version, if known.
func defaultEtcdImage(versions Versions) string {
	repo, version := "registry.k8s.io/etcd:", "3.7.1"
	for _, release := range []struct{ before, repo, version string }{
		{"v1.11", "gcr.io/etcd-development/etcd:v", "3.5.21"},
		{"v1.12", "gcr.io/etcd-development/etcd:v", "3.6.4"},
		{"v1.14", "registry.k8s.io/etcd:v", "3.6.12"},
	} {
		if fleet.Minor(versions.Talos) < fleet.Minor(release.before) {
			repo, version = release.repo, release.version
			break
		}
	}
	return repo + cmp.Or(strings.TrimPrefix(versions.Etcd, "v"), version)
}

// buildEncryptionConfig returns the EncryptionConfiguration for Secrets. Since Talos 1.14 it is a config document. Earlier
// versions derive it from the keys, with fixed key names (k8stemplates/apiserver.go).
func buildEncryptionConfig(c config.Provider) ([]byte, error) {
	all := map[string]any{}
	if doc := c.K8sEtcdEncryptionConfig(); doc != nil {
		maps.Copy(all, doc.EtcdEncryptionConfig())
	} else {
		var providers []any
		for _, provider := range []struct{ kind, name, key string }{
			{"secretbox", "key2", c.Cluster().SecretboxEncryptionSecret()}, {"aescbc", "key1", c.Cluster().AESCBCEncryptionSecret()},
		} {
			if provider.key != "" {
				providers = append(providers, map[string]any{provider.kind: map[string]any{"keys": []any{map[string]any{"name": provider.name, "secret": provider.key}}}})
			}
		}
		providers = append(providers, map[string]any{"identity": map[string]any{}})
		all["resources"] = []any{map[string]any{"resources": []any{"secrets"}, "providers": providers}}
	}
	all["apiVersion"], all["kind"] = "apiserver.config.k8s.io/v1", "EncryptionConfiguration"
	return yaml.Marshal(all)
}

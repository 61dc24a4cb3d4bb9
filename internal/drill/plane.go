package drill

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Versions are those that a cluster ran when it was backed up, as v1.14.1, v1.37.0 and 3.7.1. That of etcd may be missing.
type Versions struct {
	Talos      string `json:"Talos"`
	Kubernetes string `json:"Kubernetes"`
	Etcd       string `json:"Etcd"`
}

// Plane is what the machine config of a control plane says of etcd and kube-apiserver.
type Plane struct {
	Etcd, APIServer string // images

	etcd, kubernetes *x509.PEMEncodedCertificateAndKey // authorities
	accounts         []byte                            // key that signs for service accounts
	services         string                            // their addresses
	encryption       []byte                            // how Secrets are encrypted in etcd, as Kubernetes reads it
}

// Authority is the certificate authority of Kubernetes, in PEM.
func (p Plane) Authority() []byte { return p.kubernetes.Crt }

// ReadPlane reads the machine config of a control plane. fleet.Invalid says what it lacks.
func ReadPlane(text []byte, ran Versions) (p Plane, err error) {
	c, err := configloader.NewFromBytes(text)
	if err != nil {
		return p, wrongPlane("it cannot be read")
	}
	ca, accounts := c.K8sAPIServerCAConfig(), c.K8sServiceAccountConfig()
	if c.Cluster() == nil || c.Cluster().Etcd() == nil || c.Cluster().Etcd().CA() == nil || ca == nil || ca.IssuingCA() == nil || accounts == nil || accounts.IssuingKey() == nil {
		return p, wrongPlane("it is not that of a control plane")
	}
	p.etcd, p.kubernetes, p.accounts = c.Cluster().Etcd().CA(), ca.IssuingCA(), accounts.IssuingKey().Key
	p.Etcd, p.APIServer = images(c, ran)
	if p.encryption, err = encryption(c); err != nil {
		return p, err
	}
	var all []string
	if n := c.K8sNetworkConfig(); n != nil {
		for _, cidr := range n.ServiceCIDRs() {
			all = append(all, cidr.String())
		}
	}
	p.services = cmp.Or(strings.Join(all, ","), "10.96.0.0/12")
	return p, nil
}

func wrongPlane(why string) error {
	return fleet.Errorf(fleet.Invalid, "the machine config in the backup is of no use: %s", why).WithHint("take another backup")
}

// images are those that a config names, else those that Talos takes.
func images(c config.Provider, ran Versions) (etcd, api string) {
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
	return cmp.Or(etcd, talosEtcd(ran)), cmp.Or(api, "registry.k8s.io/kube-apiserver:"+ran.Kubernetes)
}

// talosEtcd is the image that a version of Talos starts etcd from (EtcdImage and DefaultEtcdVersion in the constants of its machinery). Its patch is
// that of the etcd that ran, if somebody knows it.
func talosEtcd(ran Versions) string {
	of, version := "registry.k8s.io/etcd:", "3.7.1"
	for _, was := range []struct{ before, of, version string }{
		{"v1.11", "gcr.io/etcd-development/etcd:v", "3.5.21"},
		{"v1.12", "gcr.io/etcd-development/etcd:v", "3.6.4"},
		{"v1.14", "registry.k8s.io/etcd:v", "3.6.12"},
	} {
		if older(ran.Talos, was.before) {
			of, version = was.of, was.version
			break
		}
	}
	return of + cmp.Or(strings.TrimPrefix(ran.Etcd, "v"), version)
}

// older compares minors: v1.9.3 is older than v1.11.
func older(a, b string) bool {
	minor := func(v string) (major, minor int) {
		_, _ = fmt.Sscanf(v, "v%d.%d", &major, &minor)
		return major, minor
	}
	aMajor, aMinor := minor(a)
	bMajor, bMinor := minor(b)
	return aMajor < bMajor || aMajor == bMajor && aMinor < bMinor
}

// encryption is the file that says how Secrets are encrypted. Since Talos 1.14 a document has it. Before, Talos made it of keys, with names of its
// own (k8stemplates/apiserver.go).
func encryption(c config.Provider) ([]byte, error) {
	all := map[string]any{}
	if doc := c.K8sEtcdEncryptionConfig(); doc != nil {
		for key, value := range doc.EtcdEncryptionConfig() {
			all[key] = value
		}
	} else {
		var providers []any
		for _, by := range []struct{ kind, name, key string }{
			{"secretbox", "key2", c.Cluster().SecretboxEncryptionSecret()}, {"aescbc", "key1", c.Cluster().AESCBCEncryptionSecret()},
		} {
			if by.key != "" {
				providers = append(providers, map[string]any{by.kind: map[string]any{"keys": []any{map[string]any{"name": by.name, "secret": by.key}}}})
			}
		}
		providers = append(providers, map[string]any{"identity": map[string]any{}})
		all["resources"] = []any{map[string]any{"resources": []any{"secrets"}, "providers": providers}}
	}
	all["apiVersion"], all["kind"] = "apiserver.config.k8s.io/v1", "EncryptionConfiguration"
	return yaml.Marshal(all)
}

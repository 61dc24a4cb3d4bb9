package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/siderolabs/crypto/x509"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SecretsWithNewCAs returns the cluster's secrets bundle with new CAs for the given APIs. Everything else is unchanged.
func SecretsWithNewCAs(cluster *fleet.Cluster, apis []fleet.API, now time.Time) ([]byte, error) {
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return nil, err
	}
	contract, err := parseContract(cluster.TalosVersion)
	if err != nil {
		return nil, err
	}
	next, certs := *bundle, *bundle.Certs // parsed bundles may be shared
	next.Certs = &certs
	for _, api := range apis {
		newCA, target := secrets.NewTalosCA, &certs.OS
		if api == fleet.KubernetesAPI {
			newCA, target = func(now time.Time) (*x509.CertificateAuthority, error) { return secrets.NewKubernetesCA(now, contract) }, &certs.K8s
		}
		ca, err := newCA(now)
		if err != nil {
			return nil, fmt.Errorf("create a CA for %s: %w", api, err)
		}
		*target = x509.NewCertificateAndKeyFromCertificateAuthority(ca)
	}
	return yaml.Marshal(&next)
}

// CARotationState returns the APIs whose CAs are being rotated, and whether the new CAs already issue certificates.
func CARotationState(cluster *fleet.Cluster) (rotating []fleet.API, promoted bool, err error) {
	t, err := loadTrustedCAs(cluster)
	for api, extra := range map[fleet.API][]byte{fleet.TalosAPI: t.talosExtra, fleet.KubernetesAPI: t.kubernetesExtra} {
		if extra != nil {
			rotating, promoted = append(rotating, api), t.isFormerCA(extra)
		}
	}
	slices.Sort(rotating)
	return rotating, promoted, err
}

// PromoteNewCAs updates the cluster record so that the new CAs issue certificates. Until then, the nodes only trust them.
func PromoteNewCAs(cluster *fleet.Cluster) error {
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return err
	}
	if t.talosExtra != nil {
		cluster.FormerCAs += string(normalizePEM(t.talos.Crt))
	}
	if t.kubernetesExtra != nil {
		cluster.FormerCAs += string(normalizePEM(t.kubernetes.Crt))
	}
	cluster.Secrets, cluster.AcceptedSecrets = cluster.AcceptedSecrets, cluster.Secrets
	return nil
}

// mergeAcceptedCAs returns the new list of accepted CAs for a config. It keeps CAs that users added.
func (t trustedCAs) mergeAcceptedCAs(current [][]byte, issuer, extra []byte) (out [][]byte) {
	for _, crt := range current {
		if !bytes.Equal(crt, issuer) && !bytes.Equal(crt, extra) && !t.isFormerCA(crt) {
			out = append(out, crt)
		}
	}
	if extra != nil {
		out = append(out, extra)
	}
	return out
}

// setV1Alpha1CAs writes the CAs into the v1alpha1 document. It skips the Kubernetes CAs if they have their own document.
func (t trustedCAs) setV1Alpha1CAs(c *v1alpha1.Config, hasKubernetesCADoc bool) {
	isControlPlane := c.Machine().Type().IsControlPlane()
	c.MachineConfig.MachineCA = issuingCAForRole(c.MachineConfig.MachineCA, t.talos, isControlPlane)
	c.MachineConfig.MachineAcceptedCAs = wrapCerts(t.mergeAcceptedCAs(unwrapCerts(c.MachineConfig.MachineAcceptedCAs), t.talos.Crt, t.talosExtra))
	if hasKubernetesCADoc || c.ClusterConfig == nil {
		return
	}
	c.ClusterConfig.ClusterCA = issuingCAForRole(c.ClusterConfig.ClusterCA, t.kubernetes, isControlPlane)
	c.ClusterConfig.ClusterAcceptedCAs = wrapCerts(t.mergeAcceptedCAs(unwrapCerts(c.ClusterConfig.ClusterAcceptedCAs), t.kubernetes.Crt, t.kubernetesExtra))
}

// setKubernetesCAs writes the Kubernetes CAs into their document (Talos 1.14 and later). A worker accepts all of them and issues nothing.
func (t trustedCAs) setKubernetesCAs(d *k8s.KubeAPIServerCAConfigV1Alpha1, isControlPlane bool) {
	have := lists.Map(d.APIAcceptedCAs, func(crt string) []byte { return []byte(crt) })
	d.APIIssuingCA, d.APIAcceptedCAs = nil, nil
	if isControlPlane {
		d.APIIssuingCA = &meta.CertificateAndKey{Cert: string(t.kubernetes.Crt), Key: string(t.kubernetes.Key)}
	} else {
		d.APIAcceptedCAs = []string{string(t.kubernetes.Crt)}
	}
	for _, crt := range t.mergeAcceptedCAs(have, t.kubernetes.Crt, t.kubernetesExtra) {
		d.APIAcceptedCAs = append(d.APIAcceptedCAs, string(crt))
	}
}

// issuingCAForRole returns ca as it appears in a config; only control planes get the key. It returns current if that is already equal.
func issuingCAForRole(current, ca *x509.PEMEncodedCertificateAndKey, isControlPlane bool) *x509.PEMEncodedCertificateAndKey {
	if !isControlPlane {
		ca = &x509.PEMEncodedCertificateAndKey{Crt: ca.Crt}
	}
	if current != nil && bytes.Equal(current.Crt, ca.Crt) && bytes.Equal(current.Key, ca.Key) {
		return current
	}
	return ca
}

func unwrapCerts(all []*x509.PEMEncodedCertificate) (out [][]byte) {
	for _, ca := range all {
		out = append(out, ca.Crt)
	}
	return out
}

func wrapCerts(all [][]byte) (out []*x509.PEMEncodedCertificate) {
	for _, crt := range all {
		out = append(out, &x509.PEMEncodedCertificate{Crt: crt})
	}
	return out
}

// setAcceptedCAs makes the config trust both the old and the new CAs during a rotation.
func (in *Input) setAcceptedCAs(d *documents) error {
	t, err := loadTrustedCAs(&fleet.Cluster{Secrets: in.Secrets, AcceptedSecrets: in.AcceptedCAs})
	if err != nil {
		return err
	}
	kubernetes := mutableDocument[*k8s.KubeAPIServerCAConfigV1Alpha1](d)
	t.setV1Alpha1CAs(mutableDocument[*v1alpha1.Config](d), kubernetes != nil)
	if kubernetes != nil {
		t.setKubernetesCAs(kubernetes, in.Role == fleet.ControlPlane)
	}
	return nil
}

// WithCAs returns a running node's machine config with only its CAs changed to match the cluster record. If they already match,
// it returns text and sets unchanged.
func WithCAs(text []byte, cluster *fleet.Cluster) (out []byte, unchanged bool, err error) {
	c, err := loadConfig(text)
	if err != nil {
		return nil, false, err
	}
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return nil, false, err
	}
	hasKubernetesCADoc, unchanged := hasDocument(c, k8s.KubeAPIServerCAConfig), true
	var documents []coreconfig.Document
	for _, original := range c.Documents() {
		updated := original.Clone()
		switch d := updated.(type) {
		case *v1alpha1.Config:
			t.setV1Alpha1CAs(d, hasKubernetesCADoc)
		case *k8s.KubeAPIServerCAConfigV1Alpha1:
			t.setKubernetesCAs(d, c.Machine().Type().IsControlPlane())
		default:
			documents = append(documents, original)
			continue
		}
		documents, unchanged = append(documents, updated), unchanged && reflect.DeepEqual(original, updated)
	}
	if unchanged {
		return text, true, nil
	}
	changed, err := container.New(documents...)
	if err != nil {
		return nil, false, err
	}
	out, err = changed.Bytes()
	return out, false, err
}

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

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NewAuthorities is the secrets bundle of a cluster with new certificate authorities for some of its APIs. All else in it stays.
func NewAuthorities(cluster *fleet.Cluster, of []fleet.API, now time.Time) ([]byte, error) {
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return nil, err
	}
	contract, err := contractOf(cluster.TalosVersion)
	if err != nil {
		return nil, err
	}
	next, certs := *bundle, *bundle.Certs // what is parsed may be shared
	next.Certs = &certs
	for _, api := range of {
		make, at := secrets.NewTalosCA, &certs.OS
		if api == fleet.KubernetesAPI {
			make, at = func(now time.Time) (*x509.CertificateAuthority, error) { return secrets.NewKubernetesCA(now, contract) }, &certs.K8s
		}
		authority, err := make(now)
		if err != nil {
			return nil, fmt.Errorf("make an authority for %s: %w", api, err)
		}
		*at = x509.NewCertificateAndKeyFromCertificateAuthority(authority)
	}
	return yaml.Marshal(&next)
}

// Exchanged says which authorities of a cluster are being exchanged, and whether the new ones issue certificates already.
func Exchanged(cluster *fleet.Cluster) (of []fleet.API, issues bool, err error) {
	t, err := trustOf(cluster)
	for api, too := range map[fleet.API][]byte{fleet.TalosAPI: t.talosToo, fleet.KubernetesAPI: t.kubernetesToo} {
		if too != nil {
			of, issues = append(of, api), t.had(too)
		}
	}
	slices.Sort(of)
	return of, issues, err
}

// Issue has the new authorities of a cluster issue certificates: until now its nodes only believed them.
func Issue(cluster *fleet.Cluster) error {
	t, err := trustOf(cluster)
	if err != nil {
		return err
	}
	if t.talosToo != nil {
		cluster.FormerCAs += string(pemOf(t.talos.Crt))
	}
	if t.kubernetesToo != nil {
		cluster.FormerCAs += string(pemOf(t.kubernetes.Crt))
	}
	cluster.Secrets, cluster.AcceptedSecrets = cluster.AcceptedSecrets, cluster.Secrets
	return nil
}

// accepted is the list of accepted authorities of a config, as it is to be: what others have put there stays.
func (t trust) accepted(have [][]byte, issues, too []byte) (out [][]byte) {
	for _, crt := range have {
		if !bytes.Equal(crt, issues) && !bytes.Equal(crt, too) && !t.had(crt) {
			out = append(out, crt)
		}
	}
	if too != nil {
		out = append(out, too)
	}
	return out
}

// write puts the authorities into the document that every config has. With a document of its own for those of Kubernetes, it leaves these out.
func (t trust) write(c *v1alpha1.Config, several bool) {
	plane := c.Machine().Type().IsControlPlane()
	c.MachineConfig.MachineCA = issuing(c.MachineConfig.MachineCA, t.talos, plane)
	c.MachineConfig.MachineAcceptedCAs = encode(t.accepted(decode(c.MachineConfig.MachineAcceptedCAs), t.talos.Crt, t.talosToo))
	if several || c.ClusterConfig == nil {
		return
	}
	c.ClusterConfig.ClusterCA = issuing(c.ClusterConfig.ClusterCA, t.kubernetes, plane)
	c.ClusterConfig.ClusterAcceptedCAs = encode(t.accepted(decode(c.ClusterConfig.ClusterAcceptedCAs), t.kubernetes.Crt, t.kubernetesToo))
}

// writeKubernetes puts those of Kubernetes into the document that has them since Talos 1.14. A worker accepts them all, and issues nothing.
func (t trust) writeKubernetes(d *k8s.KubeAPIServerCAConfigV1Alpha1, plane bool) {
	var have [][]byte
	for _, crt := range d.APIAcceptedCAs {
		have = append(have, []byte(crt))
	}
	d.APIIssuingCA, d.APIAcceptedCAs = nil, nil
	if plane {
		d.APIIssuingCA = &meta.CertificateAndKey{Cert: string(t.kubernetes.Crt), Key: string(t.kubernetes.Key)}
	} else {
		d.APIAcceptedCAs = []string{string(t.kubernetes.Crt)}
	}
	for _, crt := range t.accepted(have, t.kubernetes.Crt, t.kubernetesToo) {
		d.APIAcceptedCAs = append(d.APIAcceptedCAs, string(crt))
	}
}

// issuing is an authority as a config has it: only control planes have its key. One that is so already stays the same.
func issuing(have, ca *x509.PEMEncodedCertificateAndKey, plane bool) *x509.PEMEncodedCertificateAndKey {
	if !plane {
		ca = &x509.PEMEncodedCertificateAndKey{Crt: ca.Crt}
	}
	if have != nil && bytes.Equal(have.Crt, ca.Crt) && bytes.Equal(have.Key, ca.Key) {
		return have
	}
	return ca
}

func decode(all []*x509.PEMEncodedCertificate) (out [][]byte) {
	for _, ca := range all {
		out = append(out, ca.Crt)
	}
	return out
}

func encode(all [][]byte) (out []*x509.PEMEncodedCertificate) {
	for _, crt := range all {
		out = append(out, &x509.PEMEncodedCertificate{Crt: crt})
	}
	return out
}

// setAccepted has a config that is made accept both authorities of a cluster while they are exchanged.
func (in *Input) setAccepted(d *documents) error {
	t, err := trustOf(&fleet.Cluster{Secrets: in.Secrets, AcceptedSecrets: in.Accepts})
	if err != nil {
		return err
	}
	kubernetes := owned[*k8s.KubeAPIServerCAConfigV1Alpha1](d)
	t.write(owned[*v1alpha1.Config](d), kubernetes != nil)
	if kubernetes != nil {
		t.writeKubernetes(kubernetes, in.Role == fleet.ControlPlane)
	}
	return nil
}

// WithAuthorities is the machine config of a node that runs, with the authorities of its cluster's record and nothing else changed. same: it has them
// already, and text is as it was.
func WithAuthorities(text []byte, cluster *fleet.Cluster) (out []byte, same bool, err error) {
	c, err := loadConfig(text)
	if err != nil {
		return nil, false, err
	}
	t, err := trustOf(cluster)
	if err != nil {
		return nil, false, err
	}
	several, same := hasDocument(c, k8s.KubeAPIServerCAConfig), true
	var documents []coreconfig.Document
	for _, was := range c.Documents() {
		is := was.Clone()
		switch d := is.(type) {
		case *v1alpha1.Config:
			t.write(d, several)
		case *k8s.KubeAPIServerCAConfigV1Alpha1:
			t.writeKubernetes(d, c.Machine().Type().IsControlPlane())
		default:
			documents = append(documents, was)
			continue
		}
		documents, same = append(documents, is), same && reflect.DeepEqual(was, is)
	}
	if same {
		return text, true, nil
	}
	changed, err := container.New(documents...)
	if err != nil {
		return nil, false, err
	}
	out, err = changed.Bytes()
	return out, false, err
}

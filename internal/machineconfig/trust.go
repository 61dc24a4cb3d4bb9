package machineconfig

import (
	"bytes"
	stdx509 "crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	"github.com/siderolabs/crypto/x509"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// trust is who signs the certificates of a cluster, and whom its nodes believe besides.
type trust struct {
	talos, kubernetes       *x509.PEMEncodedCertificateAndKey
	talosToo, kubernetesToo []byte   // accepted as well while authorities are exchanged; nil: nobody
	former                  [][]byte // that the cluster had earlier
}

func trustOf(cluster *fleet.Cluster) (t trust, err error) {
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return t, err
	}
	t.talos, t.kubernetes = bundle.Certs.OS, bundle.Certs.K8s
	t.former = certificates([]byte(cluster.FormerCAs))
	if len(cluster.AcceptedSecrets) == 0 {
		return t, nil
	}
	other, err := loadBundle(cluster.AcceptedSecrets)
	if err != nil {
		return t, err
	}
	if crt := other.Certs.OS.Crt; !bytes.Equal(crt, t.talos.Crt) {
		t.talosToo = crt
	}
	if crt := other.Certs.K8s.Crt; !bytes.Equal(crt, t.kubernetes.Crt) {
		t.kubernetesToo = crt
	}
	return t, nil
}

// had says whether an authority is one of an earlier time.
func (t trust) had(crt []byte) bool {
	return slices.ContainsFunc(t.former, func(f []byte) bool { return bytes.Equal(pemOf(f), pemOf(crt)) })
}

// certificates are the texts in a PEM file, one by one.
func certificates(text []byte) (all [][]byte) {
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return all
		}
		all, text = append(all, pem.EncodeToMemory(block)), rest
	}
}

// believed are the authorities in PEM that a client of a cluster believes: there are two while they are exchanged.
func believed(issues *x509.PEMEncodedCertificateAndKey, too []byte) []byte {
	if too == nil {
		return issues.Crt
	}
	return slices.Concat(pemOf(issues.Crt), pemOf(too))
}

// pemOf is a certificate as a file of several has it. It is a copy: what is parsed is shared.
func pemOf(crt []byte) []byte { return slices.Concat(bytes.TrimSpace(crt), []byte("\n")) }

// Unrenewed says what is not as the record of a cluster has its authorities in a kubeconfig that a control plane has made for itself; "" if all is.
func Unrenewed(kubeconfig []byte, cluster *fleet.Cluster) (string, error) {
	t, err := trustOf(cluster)
	if err != nil {
		return "", err
	}
	c, err := clientcmd.Load(kubeconfig)
	if err != nil {
		return "", fmt.Errorf("kubeconfig of a control plane: %w", err)
	}
	for _, user := range c.AuthInfos {
		if !signedBy(user.ClientCertificateData, t.kubernetes.Crt) {
			return "it has no certificates of the new authority yet", nil
		}
	}
	for _, of := range c.Clusters {
		believes := certificates(of.CertificateAuthorityData)
		if t.kubernetesToo != nil && !slices.ContainsFunc(believes, func(crt []byte) bool { return bytes.Equal(crt, pemOf(t.kubernetesToo)) }) {
			return "it does not believe both authorities yet", nil
		}
		if t.kubernetesToo == nil && slices.ContainsFunc(believes, t.had) {
			return "it still believes the old authority", nil
		}
	}
	return "", nil
}

func signedBy(crt, authority []byte) bool {
	child, parent := certificateIn(crt), certificateIn(authority)
	return child != nil && parent != nil && child.CheckSignatureFrom(parent) == nil
}

func certificateIn(text []byte) *stdx509.Certificate {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}
	crt, err := stdx509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	return crt
}

// Names says whether the authority that issues the certificates of Kubernetes is in a text in PEM.
func Names(text []byte, cluster *fleet.Cluster) (bool, error) {
	t, err := trustOf(cluster)
	return err == nil && slices.ContainsFunc(certificates(text), func(crt []byte) bool { return bytes.Equal(crt, pemOf(t.kubernetes.Crt)) }), err
}

package machineconfig

import (
	"bytes"
	stdx509 "crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"slices"

	"github.com/siderolabs/crypto/x509"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// trustedCAs holds the CAs that issue a cluster's certificates, and the other CAs that its nodes trust.
type trustedCAs struct {
	talos, kubernetes           *x509.PEMEncodedCertificateAndKey
	talosExtra, kubernetesExtra []byte   // also trusted during a CA rotation; otherwise nil
	former                      [][]byte // the cluster's previous CAs
}

func loadTrustedCAs(cluster *fleet.Cluster) (t trustedCAs, err error) {
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return t, err
	}
	t.talos, t.kubernetes = bundle.Certs.OS, bundle.Certs.K8s
	t.former = splitPEM([]byte(cluster.FormerCAs))
	if len(cluster.AcceptedSecrets) == 0 {
		return t, nil
	}
	other, err := loadBundle(cluster.AcceptedSecrets)
	if err != nil {
		return t, err
	}
	if crt := other.Certs.OS.Crt; !bytes.Equal(crt, t.talos.Crt) {
		t.talosExtra = crt
	}
	if crt := other.Certs.K8s.Crt; !bytes.Equal(crt, t.kubernetes.Crt) {
		t.kubernetesExtra = crt
	}
	return t, nil
}

// CAFingerprints returns the fingerprints of the CAs in the talosconfigs and kubeconfigs of a cluster, or nil if its secrets
// cannot be read.
func CAFingerprints(cluster *fleet.Cluster) []string {
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return nil
	}
	return append(fleet.CertificateFingerprints(caBundle(t.talos, t.talosExtra)), fleet.CertificateFingerprints(caBundle(t.kubernetes, t.kubernetesExtra))...)
}

// CAMatcher returns a function that reports whether another cluster trusts one of this cluster's CAs.
func CAMatcher(cluster *fleet.Cluster) func(other *fleet.Cluster) bool {
	t, _ := loadTrustedCAs(cluster)
	var encoded [][]byte // as in a secrets bundle, which is too slow to parse for every pair of clusters
	if t.talos != nil {
		for _, crt := range [][]byte{t.talos.Crt, t.kubernetes.Crt, t.talosExtra, t.kubernetesExtra} {
			if len(crt) > 0 {
				encoded = append(encoded, base64.StdEncoding.AppendEncode(nil, crt))
			}
		}
	}
	return func(other *fleet.Cluster) bool {
		return slices.ContainsFunc(encoded, func(crt []byte) bool {
			return bytes.Contains(other.Secrets, crt) || bytes.Contains(other.AcceptedSecrets, crt)
		})
	}
}

func (t trustedCAs) isFormerCA(crt []byte) bool {
	return slices.ContainsFunc(t.former, func(f []byte) bool { return bytes.Equal(normalizePEM(f), normalizePEM(crt)) })
}

// splitPEM returns each block of a PEM file, PEM-encoded.
func splitPEM(text []byte) (all [][]byte) {
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return all
		}
		all, text = append(all, pem.EncodeToMemory(block)), rest
	}
}

// caBundle returns the PEM certificates that a client must trust. There are two during a CA rotation.
func caBundle(issuer *x509.PEMEncodedCertificateAndKey, extra []byte) []byte {
	if extra == nil {
		return issuer.Crt
	}
	return slices.Concat(normalizePEM(issuer.Crt), normalizePEM(extra))
}

// normalizePEM returns crt with exactly one trailing newline. It copies, because parsed bundles are shared.
func normalizePEM(crt []byte) []byte { return slices.Concat(bytes.TrimSpace(crt), []byte("\n")) }

// KubeconfigStaleReason compares a kubeconfig that a control plane generated for itself with the CAs in the cluster record. It
// describes the first mismatch, or returns "" if there is none.
func KubeconfigStaleReason(kubeconfig []byte, cluster *fleet.Cluster) (string, error) {
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return "", err
	}
	c, err := clientcmd.Load(kubeconfig)
	if err != nil {
		return "", fmt.Errorf("kubeconfig of a control plane: %w", err)
	}
	for _, user := range c.AuthInfos {
		if !isSignedBy(user.ClientCertificateData, t.kubernetes.Crt) {
			return "it has no certificates from the new CA yet", nil
		}
	}
	for _, entry := range c.Clusters {
		trusted := splitPEM(entry.CertificateAuthorityData)
		if t.kubernetesExtra != nil && !slices.ContainsFunc(trusted, func(crt []byte) bool { return bytes.Equal(crt, normalizePEM(t.kubernetesExtra)) }) {
			return "it does not trust both CAs yet", nil
		}
		if t.kubernetesExtra == nil && slices.ContainsFunc(trusted, t.isFormerCA) {
			return "it still trusts the old CA", nil
		}
	}
	return "", nil
}

func isSignedBy(crt, ca []byte) bool {
	child, parent := parseCertificate(crt), parseCertificate(ca)
	return child != nil && parent != nil && child.CheckSignatureFrom(parent) == nil
}

func parseCertificate(text []byte) *stdx509.Certificate {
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

// ContainsKubernetesCA reports whether pemText contains the CA that issues the cluster's Kubernetes certificates.
func ContainsKubernetesCA(pemText []byte, cluster *fleet.Cluster) (bool, error) {
	t, err := loadTrustedCAs(cluster)
	return err == nil && slices.ContainsFunc(splitPEM(pemText), func(crt []byte) bool { return bytes.Equal(crt, normalizePEM(t.kubernetes.Crt)) }), err
}

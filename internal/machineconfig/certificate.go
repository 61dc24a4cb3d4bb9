package machineconfig

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	stdx509 "crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/siderolabs/crypto/x509"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ClientIdentity is the content of a client certificate.
type ClientIdentity struct {
	Name                string
	Groups              []string // Talos roles or Kubernetes groups
	NotBefore, NotAfter time.Time
}

// SignClientKey returns a client certificate for a public key, both in PEM. It signs with the issuing CA, which all nodes trust in
// every round of a rotation.
func SignClientKey(cluster *fleet.Cluster, target fleet.API, publicKey []byte, id ClientIdentity) ([]byte, error) {
	key, err := parsePublicKey(publicKey)
	if err != nil {
		return nil, err
	}
	issuer, _, err := loadCAsOf(cluster, target)
	if err != nil {
		return nil, err
	}
	ca, err := x509.NewCertificateAuthorityFromCertificateAndKey(issuer)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %s CA: %w", cluster.Name, target, err)
	}

	der, err := stdx509.CreateCertificate(rand.Reader, &stdx509.Certificate{
		Subject: pkix.Name{CommonName: id.Name, Organization: id.Groups}, NotBefore: id.NotBefore, NotAfter: id.NotAfter,
		KeyUsage: stdx509.KeyUsageDigitalSignature, ExtKeyUsage: []stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth}, // Talos refuses any further usage
	}, ca.Crt, key, ca.Key)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: sign a certificate for %s: %w", cluster.Name, id.Name, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

func parsePublicKey(text []byte) (any, error) {
	const hint = "send an ECDSA, Ed25519 or RSA key, as `openssl pkey -pubout` prints it"
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "PUBLIC KEY" {
		return nil, fleet.Errorf(fleet.Invalid, "the key does not begin with -----BEGIN PUBLIC KEY-----").WithHint(hint)
	}
	key, err := stdx509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the public key cannot be read").WithHint(hint)
	}

	var usable bool
	switch key := key.(type) {
	case ed25519.PublicKey:
		usable = true
	case *ecdsa.PublicKey:
		usable = key.Curve != elliptic.P224()
	case *rsa.PublicKey:
		usable = key.N.BitLen() >= 2048
	}
	if !usable {
		return nil, fleet.Errorf(fleet.Invalid, "the public key is too short, or not a signing key").WithHint(hint + "; RSA needs 2048 bits")
	}
	return key, nil
}

// TrustedCAs returns the CAs that a client of an API must trust, in PEM. There are two during a rotation.
func TrustedCAs(cluster *fleet.Cluster, target fleet.API) ([]byte, error) {
	issuer, extra, err := loadCAsOf(cluster, target)
	if err != nil {
		return nil, err
	}
	return caBundle(issuer, extra), nil
}

// TrustedCA is the period of validity of the CA of an API.
type TrustedCA struct {
	API                 fleet.API
	NotBefore, NotAfter time.Time
}

// OldestTrustedCAs returns the CA of Talos and that of Kubernetes. Until a rotation has ended, it returns the old one.
func OldestTrustedCAs(cluster *fleet.Cluster) (all []TrustedCA, err error) {
	for _, target := range []fleet.API{fleet.TalosAPI, fleet.KubernetesAPI} {
		issuer, extra, err := loadCAsOf(cluster, target)
		if err != nil {
			return nil, err
		}
		oldest := parseCertificate(issuer.Crt)
		if oldest == nil {
			return nil, fmt.Errorf("cluster %s: cannot read the %s CA", cluster.Name, target.Title())
		}
		if other := parseCertificate(extra); other != nil && other.NotBefore.Before(oldest.NotBefore) {
			oldest = other
		}
		all = append(all, TrustedCA{target, oldest.NotBefore, oldest.NotAfter})
	}
	return all, nil
}

func loadCAsOf(cluster *fleet.Cluster, target fleet.API) (issuer *x509.PEMEncodedCertificateAndKey, extra []byte, err error) {
	t, err := loadTrustedCAs(cluster)
	if target == fleet.TalosAPI {
		return t.talos, t.talosExtra, err
	}
	return t.kubernetes, t.kubernetesExtra, err
}

// LoginKubeconfig describes a kubeconfig without secrets. kubectl runs "talos-manager cluster credential" for its certificates.
type LoginKubeconfig struct {
	Cluster, Endpoint string
	CAs               []byte // PEM
	Program           string // the name or path of talos-manager
	ManagerURL        string
	Context           string // of talos-manager; optional
}

// Bytes returns the kubeconfig. Its user is "login", because it works for whoever is logged in to the manager.
func (k LoginKubeconfig) Bytes() ([]byte, error) {
	args := []string{"cluster", "credential", k.Cluster, "--url", k.ManagerURL}
	if k.Context != "" {
		args = append(args, "--context", k.Context)
	}

	c, name := api.NewConfig(), "login@"+k.Cluster
	c.Clusters[k.Cluster] = &api.Cluster{Server: k.Endpoint, CertificateAuthorityData: k.CAs}
	c.AuthInfos[name] = &api.AuthInfo{Exec: &api.ExecConfig{
		APIVersion: "client.authentication.k8s.io/v1", Command: k.Program, Args: args,
		InteractiveMode:    api.NeverExecInteractiveMode,
		ProvideClusterInfo: true, // so that the command notices a kubeconfig from before a CA rotation
		InstallHint:        "This kubeconfig requires the talos-manager CLI, logged in to " + k.ManagerURL + ".",
	}}
	c.Contexts[name] = &api.Context{Cluster: k.Cluster, AuthInfo: name, Namespace: "default"}
	c.CurrentContext = name
	return clientcmd.Write(*c)
}

package kubetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"testing"
	"time"
)

// CA is the Kubernetes certificate authority of a cluster under test.
type CA struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pem  []byte
}

func NewCA(t *testing.T) *CA {
	t.Helper()
	ca := &CA{t: t}
	c, key := ca.issue(&x509.Certificate{Subject: pkix.Name{CommonName: "kubernetes"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	ca.cert, ca.key, ca.pem = c, key, EncodePEM("CERTIFICATE", c.Raw)
	return ca
}

// ForTest returns a copy of the CA that reports failures to t.
func (ca *CA) ForTest(t *testing.T) *CA {
	return &CA{t: t, cert: ca.cert, key: ca.key, pem: ca.pem}
}

func (ca *CA) issue(c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	ca.t.Helper()
	key := NewKey(ca.t)
	c.SerialNumber = big.NewInt(time.Now().UnixNano())
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent, signer := ca.cert, ca.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		ca.t.Fatal(err)
	}
	if c, err = x509.ParseCertificate(der); err != nil {
		ca.t.Fatal(err)
	}
	return c, key
}

func (ca *CA) issueServerCert() (*x509.Certificate, *ecdsa.PrivateKey) {
	return ca.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: "kube-apiserver"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, IPAddresses: []net.IP{net.ParseIP("10.0.0.1"), net.ParseIP("127.0.0.1")},
	})
}

// ServerTLS returns the TLS config for an API server of the cluster.
func (ca *CA) ServerTLS() *tls.Config {
	cert, key := ca.issueServerCert()
	pool := x509.NewCertPool()
	pool.AddCert(ca.cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}, ClientCAs: pool, MinVersion: tls.VersionTLS12}
}

func (ca *CA) CertPEM() []byte { return ca.pem }

func (ca *CA) KeyPEM() []byte { return keyPEM(ca.t, ca.key) }

// ClientTLS issues a client certificate for a user in the given groups.
func (ca *CA) ClientTLS(user string, groups ...string) tls.Certificate {
	cert, key := ca.issueClientCert(user, groups...)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key}
}

func (ca *CA) issueClientCert(user string, groups ...string) (*x509.Certificate, *ecdsa.PrivateKey) {
	return ca.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: user, Organization: groups}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// Kubeconfig returns a kubeconfig for a user in the given groups. clientCA issues its certificate, and it trusts serverCA.
func Kubeconfig(server string, clientCA, serverCA *CA, user string, groups ...string) []byte {
	cert, key := clientCA.issueClientCert(user, groups...)
	return fmt.Appendf(nil, `apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {server: %q, certificate-authority-data: %s}}]
users: [{name: u, user: {client-certificate-data: %s, client-key-data: %s}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
`, server, b64(serverCA.pem), b64(EncodePEM("CERTIFICATE", cert.Raw)), b64(keyPEM(clientCA.t, key)))
}

// NewKey generates a P-256 key.
func NewKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func keyPEM(t *testing.T, key *ecdsa.PrivateKey) []byte {
	t.Helper()
	der, err := x509.MarshalECPrivateKey(key) // kube-apiserver does not read PKCS #8 for service accounts
	if err != nil {
		t.Fatal(err)
	}
	return EncodePEM("EC PRIVATE KEY", der)
}

func EncodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func b64(data []byte) string { return base64.StdEncoding.EncodeToString(data) }

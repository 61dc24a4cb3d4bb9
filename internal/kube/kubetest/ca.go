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
	a := &CA{t: t}
	c, key := a.issue(&x509.Certificate{Subject: pkix.Name{CommonName: "kubernetes"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	a.cert, a.key, a.pem = c, key, EncodePEM("CERTIFICATE", c.Raw)
	return a
}

// ForTest returns a copy of the CA that reports failures to t.
func (a *CA) ForTest(t *testing.T) *CA {
	return &CA{t: t, cert: a.cert, key: a.key, pem: a.pem}
}

func (a *CA) issue(c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key := NewKey(a.t)
	c.SerialNumber = big.NewInt(time.Now().UnixNano())
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	if c, err = x509.ParseCertificate(der); err != nil {
		a.t.Fatal(err)
	}
	return c, key
}

func (a *CA) issueServerCert() (*x509.Certificate, *ecdsa.PrivateKey) {
	return a.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: "kube-apiserver"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, IPAddresses: []net.IP{net.ParseIP("10.0.0.1"), net.ParseIP("127.0.0.1")},
	})
}

// ServerTLS returns the TLS config for an API server of the cluster.
func (a *CA) ServerTLS() *tls.Config {
	cert, key := a.issueServerCert()
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}, ClientCAs: pool, MinVersion: tls.VersionTLS12}
}

func (a *CA) CertPEM() []byte { return a.pem }

func (a *CA) KeyPEM() []byte { return keyPEM(a.t, a.key) }

// ClientTLS issues a client certificate for a user in the given groups.
func (a *CA) ClientTLS(user string, groups ...string) tls.Certificate {
	cert, key := a.issueClientCert(user, groups...)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key}
}

func (a *CA) issueClientCert(user string, groups ...string) (*x509.Certificate, *ecdsa.PrivateKey) {
	return a.issue(&x509.Certificate{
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

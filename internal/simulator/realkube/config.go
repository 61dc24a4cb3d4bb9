package realkube

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"embed"
	"encoding/pem"
	"os"
	"strings"
	"time"
)

// One self-signed certificate serves all purposes that clients do not see: it identifies the API server and its front
// proxy, and signs service account tokens and kubelet certificates.
const (
	certFile   = "realkube.crt"
	keyFile    = "realkube.key"
	serverName = "realkube"
)

//go:embed config
var configFiles embed.FS

// writeConfig writes the programs' files, and returns the TLS settings for both ends of a connection to them.
func (c *ControlPlane) writeConfig() (*tls.Config, error) {
	certPEM, keyPEM, err := newCertificate()
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{certFile: certPEM, keyFile: keyPEM}

	templates, err := configFiles.ReadDir("config")
	if err != nil {
		return nil, err
	}
	variables := strings.NewReplacer("$URL", c.URL(), "$TOKEN", rand.Text())
	for _, file := range templates {
		text, err := configFiles.ReadFile("config/" + file.Name())
		if err != nil {
			return nil, err
		}
		files[file.Name()] = []byte(variables.Replace(string(text)))
	}
	for name, data := range files {
		if err := os.WriteFile(c.path(name), data, 0o600); err != nil {
			return nil, err
		}
	}

	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: serverName}, nil
}

func newCertificate() (certPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: serverName}, DNSNames: []string{serverName},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := x509.MarshalECPrivateKey(key) // kube-apiserver does not read PKCS #8 for service accounts
	certPEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	return certPEM, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), err
}

package talosnode

import (
	"bytes"
	"crypto/tls"
	stdx509 "crypto/x509"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/role"
)

const (
	apiCertLifetime  = 24 * time.Hour
	kubeCertLifetime = 365 * 24 * time.Hour
	certBackdate     = 10 * time.Second
)

// issueCert creates a key pair signed by ca, with the CA's signature algorithm.
func issueCert(ca *x509.PEMEncodedCertificateAndKey, lifetime time.Duration, usage stdx509.KeyUsage, ext []stdx509.ExtKeyUsage, options ...x509.Option) (*x509.KeyPair, error) {
	issuer, err := x509.NewCertificateAuthorityFromCertificateAndKey(ca)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	return x509.NewKeyPair(issuer, append(options, x509.NotBefore(now.Add(-certBackdate)), x509.NotAfter(now.Add(lifetime)),
		x509.KeyUsage(usage), x509.ExtKeyUsage(ext))...)
}

// issueAPICert issues the server certificate for port 50000. A worker has no CA key, so a control plane issues it.
func (n *node) issueAPICert() (*x509.KeyPair, error) {
	ca := n.apiIssuerCA()
	if ca == nil {
		return nil, errors.New("no trustd answers")
	}
	names, ips := n.certSANs()
	return issueCert(ca, apiCertLifetime, stdx509.KeyUsageDigitalSignature, []stdx509.ExtKeyUsage{stdx509.ExtKeyUsageServerAuth},
		x509.CommonName(n.hostname()), x509.DNSNames(names), x509.IPAddresses(ips))
}

// apiIssuerCA returns the CA that signs the API certificate: the node's own or a control plane's.
func (n *node) apiIssuerCA() *x509.PEMEncodedCertificateAndKey {
	if ca := n.config().Machine().Security().IssuingCA(); ca != nil && len(ca.Key) > 0 {
		return ca
	}
	return n.env.Clusters.findTrustdCA(n)
}

// trustsCA reports whether the node's config accepts a Talos API CA.
func (n *node) trustsCA(caPEM []byte) bool {
	security := n.config().Machine().Security()
	if own := security.IssuingCA(); own != nil && bytes.Equal(own.Crt, caPEM) {
		return true
	}
	return slices.ContainsFunc(security.AcceptedCAs(), func(ca *x509.PEMEncodedCertificate) bool { return bytes.Equal(ca.Crt, caPEM) })
}

func (n *node) certSANs() ([]string, []net.IP) {
	names, ips := []string{n.hostname()}, []net.IP{}
	for _, a := range n.addresses() {
		ips = append(ips, a.AsSlice())
	}
	ips = append(ips, net.IPv4(127, 0, 0, 1).To4())
	for _, san := range n.config().Machine().Security().CertSANs() {
		if ip := net.ParseIP(san); ip != nil {
			ips = append(ips, ip)
		} else {
			names = append(names, san)
		}
	}
	return names, ips
}

// newMaintenanceCert returns a self-signed certificate. Each boot gets a new one.
func (n *node) newMaintenanceCert() (*tls.Certificate, error) {
	ips := []net.IP{net.IPv4(127, 0, 0, 1).To4(), net.IPv6loopback}
	for _, a := range n.addresses() {
		ips = append(ips, a.AsSlice())
	}
	now := time.Now()
	ca, err := x509.NewSelfSignedCertificateAuthority(x509.CommonName("maintenance-service.talos.dev"), x509.DNSNames([]string{n.hostname()}),
		x509.IPAddresses(ips), x509.NotBefore(now.Add(-certBackdate)), x509.NotAfter(now.Add(apiCertLifetime)))
	if err != nil {
		return nil, err
	}
	pair, err := issueCert(x509.NewCertificateAndKeyFromCertificateAuthority(ca), apiCertLifetime, stdx509.KeyUsageDigitalSignature,
		[]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageServerAuth}, x509.CommonName("maintenance-service.talos.dev"),
		x509.DNSNames([]string{n.hostname()}), x509.IPAddresses(ips))
	if err != nil {
		return nil, err
	}
	return pair.Certificate, nil
}

// machineCAs returns the roots for verifying client certificates.
func (n *node) machineCAs() *stdx509.CertPool {
	pool := stdx509.NewCertPool()
	security := n.config().Machine().Security()
	if ca := security.IssuingCA(); ca != nil {
		pool.AppendCertsFromPEM(ca.Crt)
	}
	for _, ca := range security.AcceptedCAs() {
		pool.AppendCertsFromPEM(ca.Crt)
	}
	return pool
}

// proxyClientTLS returns the TLS config with which a control plane calls another node.
func (n *node) proxyClientTLS() (*tls.Config, error) {
	ca := n.config().Machine().Security().IssuingCA()
	if ca == nil {
		return nil, errors.New("no machine CA")
	}
	pair, err := issueCert(ca, apiCertLifetime, stdx509.KeyUsageDigitalSignature, []stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth},
		x509.Organization(string(role.Impersonator)))
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: n.machineCAs(), Certificates: []tls.Certificate{*pair.Certificate}}, nil
}

// kubeServerTLS reissues the certificate when the cluster's endpoint changes, as Talos does.
func (n *node) kubeServerTLS() (*tls.Config, error) {
	endpoint := func() string { return n.config().K8sClusterConfig().ClusterEndpoint().Hostname() }
	var mu sync.Mutex
	issuedFor := endpoint()
	cert, err := n.issueKubeServerCert()
	if err != nil {
		return nil, err
	}
	current := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if host := endpoint(); host != issuedFor {
			issuedFor = host
			cert, err = n.issueKubeServerCert()
		}
		return cert, err
	}
	return &tls.Config{GetCertificate: current, ClientCAs: n.kubeCAs(), ClientAuth: tls.VerifyClientCertIfGiven}, nil
}

func (n *node) issueKubeServerCert() (*tls.Certificate, error) {
	cfg := n.config()
	ca := cfg.K8sAPIServerCAConfig().IssuingCA()
	if ca == nil {
		return nil, errors.New("no Kubernetes CA key")
	}

	names := []string{"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local", "localhost", n.hostname()}
	ips := []net.IP{net.IPv4(10, 96, 0, 1).To4(), net.IPv4(127, 0, 0, 1).To4()}
	for _, a := range n.addresses() {
		ips = append(ips, a.AsSlice())
	}

	sans := []string{cfg.K8sClusterConfig().ClusterEndpoint().Hostname()}
	if s := cfg.K8sAPIServerConfig(); s != nil {
		sans = append(sans, s.CertSANs()...)
	}
	for _, san := range sans {
		if ip := net.ParseIP(san); ip != nil {
			ips = append(ips, ip)
		} else if !slices.Contains(names, san) {
			names = append(names, san)
		}
	}

	pair, err := issueCert(ca, kubeCertLifetime, stdx509.KeyUsageDigitalSignature|stdx509.KeyUsageKeyEncipherment,
		[]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageServerAuth}, x509.CommonName("kube-apiserver"), x509.Organization("kube-master"),
		x509.DNSNames(names), x509.IPAddresses(ips))
	if err != nil {
		return nil, err
	}
	return pair.Certificate, nil
}

func (n *node) kubeCAs() *stdx509.CertPool {
	pool := stdx509.NewCertPool()
	for _, ca := range n.config().K8sAPIServerCAConfig().AcceptedCAs() {
		pool.AppendCertsFromPEM(ca.Crt)
	}
	return pool
}

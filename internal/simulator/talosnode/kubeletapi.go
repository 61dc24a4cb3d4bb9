package talosnode

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
)

// serveKubeletAPI serves port 10250 as an anonymous client sees it. The certificate is valid for a year and is renewed on each
// boot, but not when only the kubelet restarts. Source: observed on nodes.
func (k *kubeRuntime) serveKubeletAPI(ctx context.Context) {
	if k.certificate.Load() == nil {
		k.certificate.Store(newSelfSignedCert(k.nodeName()))
	}
	certificate := k.certificate.Load()
	if certificate == nil {
		return
	}
	l, err := k.node.listenAll("10250")
	if err != nil {
		return
	}
	s := &http.Server{ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "Unauthorized", http.StatusUnauthorized) })}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	_ = s.Serve(tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*certificate}}))
}

// certificateFiles returns the file in which the kubelet keeps its certificate, once it has one.
func (k *kubeRuntime) certificateFiles() []host.File {
	certificate := k.certificate.Load()
	if certificate == nil {
		return nil
	}
	return []host.File{{Path: "/var/lib/kubelet/pki/kubelet.crt", Contents: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]})}}
}

func newSelfSignedCert(name string) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: name + "@" + now.Format("1504")},
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(1, 0, 0), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

package httpd

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/acme/autocert"
)

func writeSelfSignedCert(t *testing.T, dir, name string) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := errors.Join(
		os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return cert, key
}

// serve responds with "hello" until the test ends.
func serve(t *testing.T, config *tls.Config) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		hello := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") })
		if err := Serve(ctx, l, Options{Handler: hello, Log: discardLog, TLS: config}); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { stop(); running.Wait() })
	return l.Addr().String()
}

func TestACertificateThatWasRenewedIsUsed(t *testing.T) {
	dir := t.TempDir()
	cert, key := writeSelfSignedCert(t, dir, "first.example.com")
	files := &CertFiles{Cert: cert, Key: key, Log: discardLog}
	config, err := files.TLSConfig()
	if err != nil {
		t.Fatal(err)
	}
	address := serve(t, config)
	shown := func() string {
		t.Helper()
		files.mu.Lock()
		files.lastChecked = time.Time{}
		files.mu.Unlock()
		c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // it signs itself
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	if name := shown(); name != "first.example.com" {
		t.Errorf("it shows %s", name)
	}
	if err := os.WriteFile(cert, []byte("half of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	if name := shown(); name != "first.example.com" {
		t.Errorf("while it is written it shows %s", name)
	}
	writeSelfSignedCert(t, dir, "second.example.com")
	if name := shown(); name != "second.example.com" {
		t.Errorf("then it shows %s", name)
	}
	if _, err := (&CertFiles{Cert: cert, Key: filepath.Join(dir, "nothing"), Log: discardLog}).TLSConfig(); err == nil {
		t.Error("a key that is not there is taken")
	}
}

// A CA's rejection is logged, and so is a certificate that will expire because of it. Requests for other names are not.
func TestARejectionByTheCAIsLogged(t *testing.T) {
	authority := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "blocked", http.StatusForbidden) }))
	defer authority.Close()
	var log bytes.Buffer
	a := ACME{Directory: authority.URL, Host: "manager.example.com", Client: authority.Client(), Cache: autocert.DirCache(t.TempDir()), Log: slog.New(slog.NewTextHandler(&log, nil))}
	config := a.TLSConfig()
	ask := func(name string) {
		if _, err := config.GetCertificate(&tls.ClientHelloInfo{ServerName: name, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}}); err == nil {
			t.Errorf("%s has a certificate", name)
		}
	}
	ask("other.example.com")
	if log.Len() > 0 {
		t.Errorf("of a stranger, it says %s", &log)
	}
	ask(a.Host)
	ask(a.Host)
	if text := log.String(); strings.Count(text, "cannot obtain") != 1 || !strings.Contains(text, "403") {
		t.Errorf("it says %s", text)
	}

	for left, want := range map[time.Duration]string{45 * 24 * time.Hour: "", 25 * 24 * time.Hour: "", 10 * 24 * time.Hour: "cannot renew"} {
		log.Reset()
		w := certWarner{acme: a}
		w.warnIfNeeded(&tls.Certificate{Leaf: &x509.Certificate{NotBefore: time.Now().Add(left - 90*24*time.Hour), NotAfter: time.Now().Add(left)}}, nil)
		if text := log.String(); (text == "") != (want == "") || !strings.Contains(text, want) {
			t.Errorf("%s before its end, it says %q", left, text)
		}
	}
}

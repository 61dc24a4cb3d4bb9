package app

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
)

const host = "manager.example.com"

// The manager gets its certificate from the CA, and other replicas find it in the database.
func TestACertificateComesFromAnACMECA(t *testing.T) {
	a := newApp(t, nowhere(t, filepath.Join(t.TempDir(), "data")))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	directory, client, roots := startPebble(t, l.Addr(), nil)
	a.Settings.URL, a.Settings.ACMEEmail, a.Settings.ACMEURL = "https://"+host, "ops@example.com", directory
	config, err := a.newTLSConfig(client)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := httpd.Serve(ctx, l, httpd.Options{Handler: a.Handler, Log: a.log, TLS: config}); err != nil {
			t.Error(err)
		}
	})
	defer running.Wait()
	defer stop()

	people := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", l.Addr().String())
		},
	}}
	defer people.CloseIdleConnections()
	r, err := people.Get("https://" + host + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if text, err := io.ReadAll(r.Body); string(text) != "ok\n" {
		t.Errorf("it says %q, %v", text, err)
	}
	if _, err := people.Get("https://other.example.com/"); err == nil {
		t.Error("there is a certificate for any name")
	}

	failingTransport := newTransport(func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("nobody answers") })
	other, err := a.newTLSConfig(&http.Client{Transport: failingTransport})
	if err != nil {
		t.Fatal(err)
	}
	hello := &tls.ClientHelloInfo{ServerName: host, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}}
	if _, err := other.GetCertificate(hello); err != nil {
		t.Errorf("another replica has no certificate: %v", err)
	}
}

// The manager starts several times on one database. Each time, a user opens its page at the port that it listens on.
func TestACAWithAccountBindingGetsNoNeedlessRequests(t *testing.T) {
	t.Parallel()
	const key = "c2l4dGVlbi1ieXRlcy0_Pz8-Pj4tYW5kLXNvbWUtbW9yZQ"
	public, err := net.ResolveTCPAddr("tcp", freeport.Address(t)) // port 443 of the host
	if err != nil {
		t.Fatal(err)
	}
	directory, authority, roots := startPebble(t, public, map[string]string{"kid-1": key})
	dialPublic := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", public.String())
	}
	a, err := New(t.Context(), nowhere(t, t.TempDir()), Options{Dial: dialPublic})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()

	for _, c := range []struct {
		why, listen  string
		bound, asked bool
		logged       string // "" if the page must load
	}{
		{"no account binding", "127.0.0.1:0", false, true, "acme-eab-key-id"},
		{"port 443 is not ready", "127.0.0.1:0", true, true, "port 443"},
		{"it is still not ready", "127.0.0.1:0", true, false, "does not reach this manager"},
		{"it is ready", public.String(), true, true, ""},
	} {
		env := map[string]string{"HOST": host, "ACME_EMAIL": `"Doe, Anna" <anna@example.com>`, "ACME_URL": directory}
		if c.bound {
			env["ACME_EAB_KEY_ID"], env["ACME_EAB_HMAC_KEY"] = "kid-1", key
		}
		if a.Settings, err = Read(nil, func(name string) string { return env[name] }, ""); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		a.log = slog.New(slog.NewTextHandler(&log, nil))
		calls := &countingTransport{next: authority.Transport}
		config, err := a.newTLSConfig(&http.Client{Transport: calls})
		if err != nil {
			t.Fatal(err)
		}

		err = serveAndGet(t, c.listen, httpd.Options{Handler: a.Handler, Log: slog.New(slog.DiscardHandler), TLS: config}, roots)
		if (err == nil) != (c.logged == "") || (calls.n.Load() > 0) != c.asked || !strings.Contains(log.String(), c.logged) || strings.Contains(log.String(), key) {
			t.Errorf("%s: %v after %d calls of the authority; the log says %s", c.why, err, calls.n.Load(), &log)
		}
	}
}

func TestAnAccountBindingIsCheckedAtTheStart(t *testing.T) {
	for _, c := range []struct{ id, key, want string }{
		{"kid-1", "", "must be set together"},
		{"", "c2VjcmV0", "must be set together"},
		{"kid-1", "secret!", "not valid base64"},
		{"kid-1", "Pz8/Pj4+Pw==", ""},
	} {
		_, err := Read(map[string]string{"acme-eab-key-id": c.id, "acme-eab-hmac-key": c.key}, func(string) string { return "" }, "")
		if text := fmt.Sprint(err); (err == nil) != (c.want == "") || !strings.Contains(text, c.want) || c.key != "" && strings.Contains(text, c.key) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// serveAndGet listens on an address and makes one HTTPS request to it for host.
func serveAndGet(t *testing.T, listen string, o httpd.Options, roots *x509.CertPool) error {
	t.Helper()
	l, err := net.Listen("tcp", listen)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := httpd.Serve(ctx, l, o); err != nil {
			t.Error(err)
		}
	})
	defer running.Wait()
	defer stop()

	browser := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: host}, DisableKeepAlives: true}}
	r, err := browser.Get("https://" + l.Addr().String() + "/healthz")
	if err != nil {
		return err
	}
	return r.Body.Close()
}

type countingTransport struct {
	next http.RoundTripper
	n    atomic.Int64
}

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	c.n.Add(1)
	return c.next.RoundTrip(r)
}

// startPebble starts Let's Encrypt's test CA, which resolves host to target. It returns the directory URL, a client that trusts
// the CA's API, and the roots of the issued certificates. If keys (by key ID) are given, it requires an external account
// binding.
func startPebble(t *testing.T, target net.Addr, keys map[string]string) (directory string, client *http.Client, roots *x509.CertPool) {
	t.Helper()
	tier.Integration(t, tier.Tools)
	dir, bin := t.TempDir(), "../../../bin/pebble/"
	if _, err := os.Stat(bin); err != nil {
		tier.Missing(t, "tools/pebble/build.sh was not run: %v", err)
	}
	cert, key, client := writeLocalhostCert(t, dir)
	listen, admin, dns := freeport.Address(t), freeport.Address(t), freeport.Address(t)
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": listen, "managementListenAddress": admin, "certificate": cert, "privateKey": key,
		"httpPort": 1, "tlsPort": target.(*net.TCPAddr).Port,
		"externalAccountBindingRequired": len(keys) > 0, "externalAccountMACKeys": keys,
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "pebble.json"), config, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{
			"pebble-challtestsrv", "-dnsserver", dns, "-defaultIPv4", "127.0.0.1", "-defaultIPv6", "",
			"-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "", "-management", freeport.Address(t),
		},
		{"pebble", "-config", filepath.Join(dir, "pebble.json"), "-dnsserver", dns},
	} {
		c := exec.CommandContext(t.Context(), bin+args[0], args[1:]...)
		c.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0")
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Process.Kill(); c.Wait() })
	}

	roots = x509.NewCertPool()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := wait.Until(ctx, "the authority", 20*time.Millisecond, func(context.Context) (bool, error) {
		r, err := client.Get("https://" + admin + "/roots/0")
		if err != nil {
			return false, nil
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		return roots.AppendCertsFromPEM(text), err
	}); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("https://%s/dir", listen), client, roots
}

// writeLocalhostCert writes a certificate and key for localhost, and returns a client that trusts them.
func writeLocalhostCert(t *testing.T, dir string) (cert, key string, client *http.Client) {
	t.Helper()
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	private, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := errors.Join(
		os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(s.Certificate())
	return cert, key, &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}
}

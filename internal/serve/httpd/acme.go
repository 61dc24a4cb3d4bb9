package httpd

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"
)

// ACME obtains and renews certificates from a CA. The CA validates by connecting to port 443 of the host, which must reach this server.
type ACME struct {
	Email     string // contact address for the CA
	Directory string // the CA's directory URL
	Host      string
	Binding   *acme.ExternalAccountBinding // nil if the CA needs no account binding
	Client    *http.Client
	Dial      func(ctx context.Context, network, addr string) (net.Conn, error) // checks whether the host reaches this server
	Cache     autocert.Cache
	Log       *slog.Logger
}

// TLSConfig returns the server's TLS config. The first request waits for the certificate.
func (a ACME) TLSConfig() *tls.Config {
	backoff := newValidationBackoff(a)
	client := *a.Client
	client.Transport = backoff
	m := &autocert.Manager{
		Prompt: autocert.AcceptTOS, Email: a.Email, HostPolicy: autocert.HostWhitelist(a.Host), Cache: backoff, ExternalAccountBinding: a.Binding,
		Client: &acme.Client{DirectoryURL: a.Directory, HTTPClient: &client, UserAgent: "talos-manager"},
	}
	config := m.TLSConfig()
	config.MinVersion = tls.VersionTLS12
	w := certWarner{acme: a}
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if backoff.detectProbe(hello) {
			return nil, errors.New("no certificate is served to a probe")
		}
		c, err := m.GetCertificate(hello)
		if !strings.EqualFold(hello.ServerName, a.Host) || slices.Equal(hello.SupportedProtos, []string{acme.ALPNProto}) {
			return c, err // anyone can request other names or a challenge response, so do not log
		}
		if err != nil {
			err = errors.Join(err, backoff.recordFailure())
		}
		w.warnIfNeeded(c, err)
		return c, err
	}
	return config
}

const warnInterval = 10 * time.Minute

// certWarner logs when the CA issues no certificate. Browsers show only "internal error", or nothing until the old certificate expires.
type certWarner struct {
	acme       ACME
	mu         sync.Mutex
	lastWarned time.Time
}

func (w *certWarner) warnIfNeeded(c *tls.Certificate, err error) {
	if err == nil {
		renewal := min(30*24*time.Hour, c.Leaf.NotAfter.Sub(c.Leaf.NotBefore)/3) // autocert starts renewing this long before expiry
		if time.Until(c.Leaf.NotAfter) > renewal*2/3 {
			return
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.lastWarned) < warnInterval {
		return
	}
	w.lastWarned = time.Now()
	hint := "check that the host name resolves to this address and that port 443 reaches the manager"
	if refusal, ok := errors.AsType[*acme.Error](err); ok && strings.HasSuffix(refusal.ProblemType, ":externalAccountRequired") {
		hint = "set acme-eab-key-id and acme-eab-hmac-key to the values from your CA account"
	}
	if err != nil {
		w.acme.Log.Error("cannot obtain the console's TLS certificate", "host", w.acme.Host, "authority", w.acme.Directory, "error", err, "hint", hint)
		return
	}
	w.acme.Log.Error("cannot renew the console's TLS certificate", "host", w.acme.Host, "authority", w.acme.Directory, "ends", c.Leaf.NotAfter, "hint", hint)
}

package httpd

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"
)

// validationBackoff blocks calls to the CA after it failed to validate the host. autocert alone would retry every minute, and
// Let's Encrypt blocks a host after five failures in an hour, even once the problem is fixed.
//
// It wraps both autocert's cache and its HTTP client. Failures are stored in the cache, so they count across restarts and replicas.
type validationBackoff struct {
	autocert.Cache
	next http.RoundTripper
	host string
	dial func(ctx context.Context, network, addr string) (net.Conn, error)

	challenged     atomic.Bool  // a validation has started since the last failure
	marker         string       // ALPN protocol that identifies this process's own probe
	probeArrivedAt atomic.Int64 // in Unix seconds
}

func newValidationBackoff(a ACME) *validationBackoff {
	b := &validationBackoff{Cache: a.Cache, next: a.Client.Transport, host: a.Host, dial: a.Dial, marker: "probe-" + rand.Text()}
	if b.next == nil {
		b.next = http.DefaultTransport
	}
	return b
}

// Put detects a validation by the challenge certificate that autocert stores for other replicas.
func (b *validationBackoff) Put(ctx context.Context, key string, data []byte) error {
	if strings.HasSuffix(key, "+token") {
		b.challenged.Store(true)
	}
	return b.Cache.Put(ctx, key, data)
}

// recordFailure counts a failed order, if it reached validation.
func (b *validationBackoff) recordFailure() error {
	if !b.challenged.Swap(false) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // the handshake's client may be gone
	defer cancel()
	failures, err := b.recentFailures(ctx)
	if err != nil {
		return err
	}
	text, err := json.Marshal(append(failures, time.Now()))
	if err != nil {
		return err
	}
	return b.Cache.Put(ctx, b.host+"+failures", text)
}

// recentFailures returns the times of the last hour's failures, oldest first.
func (b *validationBackoff) recentFailures(ctx context.Context) ([]time.Time, error) {
	text, err := b.Get(ctx, b.host+"+failures")
	if errors.Is(err, autocert.ErrCacheMiss) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []time.Time
	err = json.Unmarshal(text, &all)
	return slices.DeleteFunc(all, func(t time.Time) bool { return time.Since(t).Abs() > time.Hour }), err
}

// RoundTrip implements http.RoundTripper.
func (b *validationBackoff) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := b.checkAllowed(r.Context()); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	return b.next.RoundTrip(r)
}

// maxBackoff also ends the backoff of a manager that cannot reach itself although the CA can, as behind some routers.
const maxBackoff = 30 * time.Minute

// backoffAfter returns the delay after the given number of failures in an hour, provided that the host reaches this server. It
// allows no sixth attempt within the hour.
func backoffAfter(failures int) time.Duration {
	return []time.Duration{0, 5 * time.Minute, 15 * time.Minute, maxBackoff}[min(failures, 4)-1]
}

// checkAllowed returns an error while the CA must not be called.
func (b *validationBackoff) checkAllowed(ctx context.Context) error {
	failures, err := b.recentFailures(ctx)
	if err != nil || len(failures) == 0 {
		return err
	}
	last := failures[len(failures)-1]
	if time.Since(last) >= maxBackoff {
		return nil
	}

	if !b.reachesSelf(ctx) {
		return fmt.Errorf("port 443 of %s does not reach this manager: retrying the CA when it does, or at %s", b.host, last.Add(maxBackoff).Format(time.TimeOnly))
	}
	if next := last.Add(backoffAfter(len(failures))); time.Now().Before(next) {
		return fmt.Errorf("the CA failed to validate %s %d times within an hour: retrying at %s", b.host, len(failures), next.Format(time.TimeOnly))
	}
	return nil
}

// reachesSelf reports whether a handshake with port 443 of the host arrives at this process, or did so within the last minutes.
func (b *validationBackoff) reachesSelf(ctx context.Context) bool {
	arrived := func() bool { return time.Since(time.Unix(b.probeArrivedAt.Load(), 0)) < 5*time.Minute }
	if arrived() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := b.dial(ctx, "tcp", net.JoinHostPort(b.host, "443"))
	if err != nil {
		return false
	}
	defer conn.Close()

	_ = tls.Client(conn, &tls.Config{ServerName: b.host, NextProtos: []string{acme.ALPNProto, b.marker}}).HandshakeContext(ctx) // the handshake always fails
	return arrived()
}

// detectProbe reports whether a handshake is the probe of any replica, and notes the arrival of our own.
func (b *validationBackoff) detectProbe(hello *tls.ClientHelloInfo) bool {
	if slices.Contains(hello.SupportedProtos, b.marker) {
		b.probeArrivedAt.Store(time.Now().Unix())
	}
	return len(hello.SupportedProtos) == 2 && hello.SupportedProtos[0] == acme.ALPNProto
}

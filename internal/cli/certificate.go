package cli

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gofrs/flock"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// certificateMargin is how long before its end a certificate is no longer handed to a client.
	certificateMargin = time.Minute
	// shortReuse is how long a certificate is reused when the next one may differ, or the manager was just away.
	shortReuse = time.Minute

	certificateTimeout = 15 * time.Second
	renewalTimeout     = 3 * time.Second // while the cached certificate still works
)

// keyPair is a private key with its certificate. Its times are by this computer's clock, which may differ from the manager's.
type keyPair struct {
	client.Certificate
	Key string `json:"key"`

	FetchedAt   time.Time `json:"fetchedAt"`
	RenewAt     time.Time `json:"renewAt"`
	UsableUntil time.Time `json:"usableUntil"`
}

func (k keyPair) isUsable(now time.Time) bool {
	return !now.Before(k.FetchedAt) && now.Before(k.UsableUntil) // after the clock was set back, its age is unknown
}

func (k keyPair) isFresh(now time.Time) bool { return k.isUsable(now) && now.Before(k.RenewAt) }

// certificateRequest names a certificate. Each distinct request has its own file in the cache.
type certificateRequest struct {
	manager client.Options
	cluster string
	api     fleet.API
	cas     []byte // of the kubeconfig, so that a new kubeconfig never gets a certificate from before a CA rotation

	reuse time.Duration
}

// cacheFile returns the request's file, and creates its folder.
func (r certificateRequest) cacheFile() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, "talos-manager", "certificates")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q", r.manager.URL, r.manager.Token, r.cluster, r.api, r.cas))
	return filepath.Join(dir, fmt.Sprintf("%x", sum[:16])), os.MkdirAll(dir, 0o700)
}

// certificate returns a key pair from the cache or the manager, and prints the manager's warnings.
func (p *program) certificate(ctx context.Context, r certificateRequest) (keyPair, error) {
	pair, err := p.cachedCertificate(ctx, r)
	if err != nil {
		return pair, fmt.Errorf("no certificate for cluster %s: %w", r.cluster, p.addCertificateHint(err))
	}
	for _, warning := range pair.Warnings {
		p.Notef("warning: %s", term.StripControlChars(warning))
	}
	return pair, nil
}

func (p *program) addCertificateHint(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Kind == client.Unavailable {
		e.Hint = `until it is reachable, use your emergency admin talosconfig; "talosctl kubeconfig" creates a kubeconfig from it`
		return err
	}
	return p.addTokenSourceHint(clierr.AddHint(err))
}

// cachedCertificate renews under a lock, so that many kubectl at once get one certificate.
func (p *program) cachedCertificate(ctx context.Context, r certificateRequest) (keyPair, error) {
	file, err := r.cacheFile()
	cached := readKeyPair(file)
	if cached.isFresh(p.Now()) {
		return cached, nil
	}
	timeout := certificateTimeout
	if cached.isUsable(p.Now()) {
		timeout = renewalTimeout
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, &client.Error{
		Kind: client.Unavailable, Message: fmt.Sprintf("the manager at %s did not respond within %s", r.manager.URL, timeout),
		Err: os.ErrDeadlineExceeded,
	})
	defer cancel()

	if err != nil {
		return p.fetchCertificate(ctx, r)
	}
	lock := flock.New(file + ".lock")
	defer lock.Close()
	_, err = lock.TryLockContext(ctx, 10*time.Millisecond)
	if err != nil && ctx.Err() == nil { // the home directory may be read-only; the renewal reports a timeout
		return p.fetchCertificate(ctx, r)
	}

	if cached = readKeyPair(file); cached.isFresh(p.Now()) {
		return cached, nil
	}
	return p.renewCertificate(ctx, r, file, cached)
}

// renewCertificate replaces the cached key pair. It keeps the old one while the manager is away, but not after a refusal.
func (p *program) renewCertificate(ctx context.Context, r certificateRequest, file string, cached keyPair) (keyPair, error) {
	pair, err := p.fetchCertificate(ctx, r)
	switch {
	case err == nil:
		pruneCertificates(filepath.Dir(file))
	case isRefusal(err) || !cached.isUsable(p.Now()):
		os.Remove(file)
		os.Remove(file + talosconfigSuffix)
		return pair, err
	default:
		p.Notef("warning: %s", term.StripControlChars(err.Error()))
		p.Notef("warning: without the manager, your access to %s expires in %s", r.cluster, fleet.FormatDuration(cached.UsableUntil.Sub(p.Now())))
		pair = cached
		pair.RenewAt = p.Now().Add(shortReuse)
	}

	text, err := json.Marshal(pair)
	if err == nil {
		err = atomicfile.Write(file, text, 0o600)
	}
	if err != nil {
		p.Notef("warning: the certificate is not cached: %v", err)
	}
	return pair, nil
}

func isRefusal(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains([]client.Kind{client.Unauthorized, client.Forbidden, client.NotFound}, e.Kind)
}

// fetchCertificate generates a key, and has the manager sign its public part.
func (p *program) fetchCertificate(ctx context.Context, r certificateRequest) (keyPair, error) {
	// Go would pass the token on to another port or a subdomain.
	r.manager.HTTP = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	c, err := p.connect(r.manager)
	if err != nil {
		return keyPair{}, err
	}
	private, public, err := generateKey()
	if err != nil {
		return keyPair{}, err
	}

	now := p.Now()
	cert, err := c.IssueCertificate(ctx, r.cluster, client.NewCertificate{Opens: string(r.api), PublicKey: public})
	if err != nil {
		return keyPair{}, err
	}
	if off := now.Sub(cert.At).Abs(); off > fleet.MaxClockSkew {
		p.Notef("warning: the local clock differs from the manager's by %s", fleet.FormatDuration(off.Round(time.Minute)))
	}

	if isRotating := len(fleet.CertificateFingerprints([]byte(cert.Authorities))) > 1; isRotating || len(cert.Warnings) > 0 {
		r.reuse = shortReuse
	}
	return keyPair{Certificate: cert, Key: private, FetchedAt: now, RenewAt: now.Add(r.reuse), UsableUntil: now.Add(cert.Until.Sub(cert.At) - certificateMargin)}, nil
}

// generateKey returns both parts of a new key in PEM.
func generateKey() (private, public string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", "", err
	}
	privateDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return "", "", err
	}
	publicDER, err := x509.MarshalPKIXPublicKey(key.Public())
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: privateDER})), string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: publicDER})), err
}

// readKeyPair returns the zero value, which is not usable, for a file that is missing or damaged.
func readKeyPair(file string) (k keyPair) {
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &k) != nil {
		return keyPair{}
	}
	return k
}

// pruneCertificates deletes the files of earlier logins. It ignores errors, because their certificates have ended.
func pruneCertificates(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 24*time.Hour {
			os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

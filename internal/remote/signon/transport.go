package signon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxAnswerBytes = 512 << 10
	maxExcerpt     = 200 // characters of a foreign text in an error
)

// transport limits the provider's answers, and reads its clock from them.
type transport struct {
	next http.RoundTripper
	// ahead is how far this computer's clock is ahead of the token endpoint's. Answers to GET may come from a cache, with an old Date.
	ahead time.Duration
}

// withClient returns a context in which packages oidc and oauth2 use a new transport.
func (p *Provider) withClient(ctx context.Context) (context.Context, *transport) {
	t := &transport{next: cmp.Or(p.config.Transport, http.DefaultTransport)}
	return oidc.ClientContext(ctx, &http.Client{Transport: t, Timeout: Timeout, CheckRedirect: checkRedirect}), t
}

// checkRedirect keeps requests with secrets at the address that the provider published.
func checkRedirect(r *http.Request, via []*http.Request) error {
	if via[0].Method != http.MethodGet || len(via) > 3 {
		return errors.New("it redirects to " + r.URL.Host)
	}
	return nil
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !isSecure(r.URL.String()) {
		return nil, errors.New("the URL is not https")
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}

	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil && r.Method == http.MethodPost {
		t.ahead = time.Since(date)
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswerBytes)
	return resp, nil
}

// unavailable returns the error of a request that failed. secrets are what the request carried, and an answer might repeat.
func (p *Provider) unavailable(what string, err error, secrets ...string) error {
	text := p.scrub(err.Error(), secrets...)
	if strings.Contains(text, (&http.MaxBytesError{}).Error()) { // the libraries do not wrap it
		text = fmt.Sprintf("its response exceeds %d KiB", maxAnswerBytes>>10)
	}
	return fleet.Errorf(fleet.Unavailable, "%s %s: %s", p.Host(), what, text).WithHint("try again later, or log in with a password")
}

// scrub returns an excerpt of a text from the provider, without the client's secret and the given ones.
func (p *Provider) scrub(text string, secrets ...string) string {
	for _, secret := range append(secrets, p.config.ClientSecret) {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "…")
		}
	}
	return excerpt(strings.Join(strings.Fields(text), " "))
}

func excerpt(text string) string {
	if short := fmt.Sprintf("%.*s", maxExcerpt, text); short != text {
		return short + "…"
	}
	return text
}

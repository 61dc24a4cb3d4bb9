package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/client"
)

// NewWebhook returns a receiver that posts each entry as JSON to address. A user and password in it are sent by Basic authentication.
func NewWebhook(address string, transport http.RoundTripper) (Receiver, error) {
	if u, err := url.Parse(address); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return Receiver{}, errors.New("expected an http or https URL")
	}
	// A redirect would turn the POST into a GET, whose success says nothing.
	c := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

	return Receiver{Name: "webhook", Send: func(ctx context.Context, entries []client.AuditEntry) (int, error) {
		for i, e := range entries {
			if err := post(ctx, c, address, e); err != nil {
				return i, err
			}
		}
		return len(entries), nil
	}}, nil
}

func post(ctx context.Context, c *http.Client, address string, e client.AuditEntry) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(marshal(e)))
	if err != nil {
		return withoutURL(err)
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(r)
	if err != nil {
		return withoutURL(err)
	}
	defer resp.Body.Close()

	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // lets the next entry use the connection
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("entry %d was rejected with status %d", e.Seq, resp.StatusCode)
	}
	return nil
}

// withoutURL removes the address from an error, because its path or query may be a secret.
func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

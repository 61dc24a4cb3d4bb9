// Package robot is a client of the Hetzner Robot webservice, which manages dedicated servers, and the provider.Driver built on
// it. Each call passes through login tracking, budget, HTTP, error mapping and parsing. The client never retries a rejected
// login (three failures block the source address for ten minutes), never makes a call whose budget is used up, and never calls a
// technician (reset type "man").
//
// Protocol facts without another source are from the Robot Webservice documentation (https://robot.hetzner.com/doc/webservice/en.html).
package robot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// DefaultURL is the address of Hetzner's webservice. Its path has no version.
const DefaultURL = "https://robot-ws.your-server.de"

const (
	callTimeout      = 60 * time.Second // the response to a reset takes 3 to 4 s
	maxResponseBytes = 32 << 20         // a listing of 10,000 servers is about 5 MB
)

// Options configures a Client or Driver.
type Options struct {
	User               string // a webservice user, "#ws+…"; not the login of the web interface
	Password           string
	BaseURL            string          // "": DefaultURL
	HTTP               *http.Client    // nil: a default client; set its Transport for a custom dialer
	Budget             provider.Budget // nil: a private MemoryBudget
	Logins             *LoginTracker   // nil: a private one; all accounts of a process should share one
	ListVSwitchMembers bool            // costs one call per vSwitch
	// RetryInterval is the delay before a failed activation is retried, or a briefly changing state is polled again. The default is 2 s.
	RetryInterval time.Duration
}

// Client is a Robot API client with one method per call.
type Client struct {
	baseURL       string
	user          string
	password      string
	http          *http.Client
	budget        provider.Budget
	logins        *LoginTracker
	retryInterval time.Duration
	clockOffset   atomic.Int64 // how far our clock is ahead of Robot's, in nanoseconds
}

// NewClient returns a client without connecting.
func NewClient(o Options) *Client {
	c := &Client{
		baseURL: strings.TrimRight(o.BaseURL, "/"), user: o.User, password: o.Password,
		http: &http.Client{}, budget: o.Budget, logins: o.Logins, retryInterval: o.RetryInterval,
	}
	if c.retryInterval <= 0 {
		c.retryInterval = 2 * time.Second
	}
	if c.baseURL == "" {
		c.baseURL = DefaultURL
	}
	if o.HTTP != nil {
		*c.http = *o.HTTP
	}
	// The webservice never redirects. If another server does, its target must not get the password.
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	if c.budget == nil {
		c.budget = &provider.MemoryBudget{}
	}
	if c.logins == nil {
		c.logins = &LoginTracker{}
	}
	return c
}

type request struct {
	method      string
	path        string
	form        url.Values
	into        any  // receives the decoded response; if nil, the body is ignored
	manualCheck bool // a person is checking whether the login works now
}

// expectedLatency returns how long Robot normally takes to answer: 3 to 4 s for a reset, 1 to 2 s for other changes. A call with
// less time left is not made.
func (c *Client) expectedLatency(r request) time.Duration {
	switch resource := resourceOf(r.path); {
	case r.method == http.MethodGet || resource == "wol":
		return c.retryInterval
	case resource == "reset":
		return c.retryInterval * 5 / 2
	}
	return c.retryInterval * 3 / 2
}

func (r request) String() string { return "robot: " + r.method + " " + r.path }

type response struct {
	status int
	body   []byte
}

func (r response) ok() bool { return r.status >= 200 && r.status < 300 }

// do runs one call: login check, budget, HTTP, error mapping and parsing.
func (c *Client) do(ctx context.Context, r request) error {
	login, err := c.logins.admit(ctx, c, r)
	if err != nil {
		return err
	}
	defer login.release()
	group, limit := rateLimitFor(r.method, r.path)
	if err := provider.TakeOne(ctx, c.budget, group, limit); err != nil {
		return err
	}
	resp, err := c.send(ctx, r)
	if err != nil {
		return login.annotatePossibleBlock(err)
	}
	if err := responseError(r, resp); err != nil {
		return login.annotatePossibleBlock(c.handleRateLimit(ctx, group, login.recordError(err)))
	}
	login.recordSuccess()
	return decodeResponse(r, resp)
}

func (c *Client) get(ctx context.Context, path string, into any) error {
	return c.do(ctx, request{method: http.MethodGet, path: path, into: into})
}

func (c *Client) post(ctx context.Context, path string, form url.Values, into any) error {
	return c.do(ctx, request{method: http.MethodPost, path: path, form: form, into: into})
}

func (c *Client) delete(ctx context.Context, path string, form url.Values) error {
	return c.do(ctx, request{method: http.MethodDelete, path: path, form: form})
}

// send makes the HTTP request, with basic authentication. Parameters go in a form body, even for DELETE.
func (c *Client) send(ctx context.Context, r request) (response, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, errors.New("no response within "+callTimeout.String()))
	defer cancel()
	var body io.Reader
	if r.form != nil {
		body = strings.NewReader(r.form.Encode())
	}

	req, err := http.NewRequestWithContext(ctx, r.method, c.baseURL+r.path, body)
	if err != nil {
		return response{}, fleet.Errorf(fleet.Invalid, "%s: %w", r, err).WithHint("fix the Robot base URL, %s", c.baseURL)
	}
	req.SetBasicAuth(c.user, c.password)
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "talos-manager")

	if body != nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return response{}, transportError(ctx, r, err)
	}
	defer resp.Body.Close()
	c.recordClockOffset(resp.Header.Get("Date"))

	data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return response{}, transportError(ctx, r, err)
	}
	return response{resp.StatusCode, data}, nil
}

// recordClockOffset stores how far our clock is ahead of Robot's, from a Date header. The header has whole seconds, so an offset
// under two seconds counts as none.
func (c *Client) recordClockOffset(date string) {
	serverTime, err := http.ParseTime(date)
	if err != nil {
		return
	}
	ahead := time.Since(serverTime)
	if ahead.Abs() < 2*time.Second {
		ahead = 0
	}
	c.clockOffset.Store(int64(ahead))
}

// decodeResponse decodes the body into r.into. A missing or malformed body counts as an outage, never as an empty result, so
// that a sync cannot mistake it for an account without servers. Only a write may return no body.
func decodeResponse(r request, resp response) error {
	if r.into == nil || (len(resp.body) == 0 && r.method != http.MethodGet) {
		return nil
	}
	if err := json.Unmarshal(resp.body, r.into); err != nil {
		start := strings.TrimSpace(string(resp.body[:min(len(resp.body), 60)]))
		return malformedResponseError(r.path, fmt.Errorf("%q…: %w", start, err))
	}
	return nil
}

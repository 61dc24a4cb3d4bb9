// Package client is the Go client for the REST API of Talos Manager. It has one method for each route and one type for each
// record. The server uses the same types, so they document the API together with /openapi.json.
//
// Errors are of type *Error and carry the server's kind and hint. Streams (Follow) survive a restart of the server. Other calls
// are never retried, and the client adds no defaults of its own.
//
// The package depends only on the standard library.
package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// Options configure a Client.
type Options struct {
	URL   string // https://talos-manager.example.com; a path is allowed, /api/v1 is appended
	Token string // API token, tm_…; takes precedence over Password
	// Password is the password of the web interface. Use it to create the first token.
	Password string
	// HTTP is the HTTP client to use. If nil, a client without a timeout is used, so only contexts limit calls.
	HTTP *http.Client
	// UserAgent names the program in the manager's audit log. If empty, it is "talos-manager-go".
	UserAgent string
}

// The manager's own commands begin their UserAgent with one of these, and add their version.
const (
	CommandAgent    = "talos-manager/"
	KubeconfigAgent = "talos-manager-kubeconfig/" // the command that kubectl runs for a certificate
)

// Client calls the API of one manager. It is safe for concurrent use.
type Client struct {
	base     *url.URL
	token    string
	password string
	agent    string
	http     *http.Client
}

// List is a page of records. On routes with paging, Total is the number of records that match the filter.
type List[T any] struct {
	Items []T `json:"items" nullable:"false"`
	Total int `json:"total,omitempty" doc:"total across all pages; only on paginated routes"`
}

// Ref identifies a record by its permanent ID and its display name.
type Ref struct {
	ID    string `json:"id" doc:"20 characters of 0-9a-v"`
	Name  string `json:"name,omitempty"`
	UseID bool   `json:"useID,omitempty" doc:"the name is ambiguous: use the id in commands and routes"`
}

// New returns a client. It validates the URL but does not connect.
func New(o Options) (*Client, error) {
	base, err := url.Parse(strings.TrimRight(o.URL, "/"))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, &Error{Kind: Invalid, Message: fmt.Sprintf("%q is not a valid manager URL", o.URL), Hint: "use a URL such as https://talos-manager.example.com"}
	}
	if o.HTTP == nil {
		o.HTTP = &http.Client{}
	}
	return &Client{base: base, token: o.Token, password: o.Password, agent: cmp.Or(o.UserAgent, "talos-manager-go"), http: o.HTTP}, nil
}

// URL returns the manager's base URL.
func (c *Client) URL() string { return c.base.String() }

// maxResponseBytes is far above any real response: 10,000 servers take about 10 MB.
const maxResponseBytes = 256 << 20

// call sends in as JSON, unless it is nil, and returns the decoded response.
func call[T any](ctx context.Context, c *Client, method, path string, query url.Values, in any) (T, error) {
	return callWithHeader[T](ctx, c, method, path, query, http.Header{}, in)
}

func callWithHeader[T any](
	ctx context.Context, c *Client, method, path string, query url.Values, header http.Header, in any,
) (T, error) {
	var out T
	header.Set("Accept", "application/json")
	resp, err := c.send(ctx, method, path, query, in, header)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(&out); err != nil {
		return out, c.decodeError(method, path, err)
	}
	return out, nil
}

// exec is like call, but discards the response.
func (c *Client) exec(ctx context.Context, method, path string, query url.Values, in any) error {
	resp, err := c.send(ctx, method, path, query, in, http.Header{"Accept": {"application/json"}})
	if err != nil {
		return err
	}
	resp.Body.Close()
	return nil
}

func (c *Client) getYAML(ctx context.Context, path string, query url.Values) ([]byte, error) {
	resp, err := c.send(ctx, http.MethodGet, path, query, nil, http.Header{"Accept": {"text/yaml"}})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, c.transportError(ctx, err)
	}
	return text, nil
}

// send performs one request. On success the caller must close the response body; any other status is returned as an error.
func (c *Client) send(ctx context.Context, method, path string, query url.Values, in any, header http.Header) (*http.Response, error) {
	for _, segment := range []string{"//", "/./", "/../"} { // the manager would redirect to another route
		if strings.Contains(path, segment) {
			return nil, &Error{Kind: NotFound, Message: `a name cannot be empty, "." or ".."`}
		}
	}

	body, raw := in.(io.Reader)
	if raw {
		header.Set("Content-Type", "application/octet-stream")
	} else if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(text)
		header.Set("Content-Type", "application/json")
	}

	req, err := http.NewRequestWithContext(ctx, method, c.base.String()+path, body)
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = query.Encode()
	req.Header = header
	req.Header.Set("User-Agent", c.agent)

	switch {
	case c.token != "":
		req.Header.Set("Authorization", "Bearer "+c.token)
	case c.password != "":
		req.SetBasicAuth("admin", c.password)
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.transportError(ctx, err)
	}
	if resp.StatusCode >= 300 {
		defer resp.Body.Close()
		return nil, c.responseError(resp)
	}
	return resp, nil
}

func (c *Client) transportError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		plain := *c.base
		plain.Scheme = "http"
		return &Error{Kind: Invalid, Message: "the manager at " + c.base.String() + " serves HTTP, not HTTPS", Hint: "use " + plain.String() + ", or enable TLS on the manager (TLS_CERT, TLS_KEY)", Err: err}
	}
	var urlErr *url.Error
	if errors.As(err, &urlErr) {
		err = urlErr.Err
	}
	return &Error{Kind: Unavailable, Message: "the manager at " + c.base.String() + " is unreachable: " + err.Error(), Hint: "check that it is running and that the URL is correct", Err: err}
}

func (c *Client) decodeError(method, path string, err error) error {
	return &Error{Kind: Internal, Message: fmt.Sprintf("%s %s: unexpected response: %v", method, c.base.String()+path, err), Hint: "compare the client and server versions: talos-manager version", Err: err}
}

// apiPath formats the path of a route, escaping the arguments.
func apiPath(format string, refs ...string) string {
	escaped := make([]any, len(refs))
	for i, r := range refs {
		escaped[i] = url.PathEscape(r)
	}
	return "/api/v1" + fmt.Sprintf(format, escaped...)
}

// queryParams collects query parameters, omitting zero values.
type queryParams url.Values

func (p queryParams) add(name, value string) queryParams {
	if value != "" {
		url.Values(p).Add(name, value)
	}
	return p
}

func (p queryParams) addInt(name string, n int) queryParams {
	if n == 0 {
		return p
	}
	return p.add(name, fmt.Sprint(n))
}

func (p queryParams) addBool(name string, on bool) queryParams {
	if !on {
		return p
	}
	return p.add(name, "true")
}

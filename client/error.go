package client

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
)

// Kind classifies an error. Programs should test the kind, not the HTTP status.
type Kind string

// The kinds of errors.
const (
	Invalid      Kind = "invalid"      // the request is wrong; the hint says how to fix it
	NotFound     Kind = "not-found"    // the record does not exist
	Conflict     Kind = "conflict"     // the record changed concurrently or is busy
	Forbidden    Kind = "forbidden"    // authenticated, but not allowed
	Unauthorized Kind = "unauthorized" // the token is wrong or missing
	Exhausted    Kind = "exhausted"    // a rate limit is used up; it refills over time
	Unavailable  Kind = "unavailable"  // the manager or a system behind it is unreachable; retry
	Refused      Kind = "refused"      // rejected because it would do harm
	Internal     Kind = "internal"     // a bug
	// OperationFailed means that an operation failed or was cancelled. Only Operation.Err returns it; the API never does.
	OperationFailed Kind = "operation-failed"
)

// Error is an error from the API, or from trying to reach it.
type Error struct {
	Status    int                `json:"-"` // HTTP status; 0 if there was no response
	Kind      Kind               `json:"kind" enum:"invalid,not-found,conflict,forbidden,unauthorized,exhausted,unavailable,refused,internal"`
	Message   string             `json:"message" doc:"what went wrong"`
	Hint      string             `json:"hint,omitempty" doc:"what to do next"`
	Way       string             `json:"way,omitempty" doc:"a request field that would make the request succeed if set to true: modernise, nextInstall, yes"`
	Places    []Place            `json:"places,omitempty" doc:"locations in patches that the message mentions, in order"`
	Ambiguous *ResolvedName      `json:"ambiguous,omitempty" doc:"an ambiguous name in the request, with the servers that match it"`
	Problems  []ExtensionProblem `json:"problems,omitempty" doc:"all errors and warnings of an uploaded extension"`
	Refusals  []FileProblem      `json:"refusals,omitempty" doc:"all errors in the files of a rejected apply"`
	Err       error              `json:"-"` // client-side cause; may be nil
}

// Error returns the message without the hint.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the client-side cause, if any.
func (e *Error) Unwrap() error { return e.Err }

// ErrorBody is the body of every error response.
type ErrorBody struct {
	Error Error `json:"error"`
}

// responseError converts an error response to an *Error. A body that is not in the API's shape comes from a proxy, or from
// another program at this address.
func (c *Client) responseError(resp *http.Response) error {
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	var body ErrorBody
	if json.Unmarshal(text, &body) == nil && body.Error.Kind != "" {
		body.Error.Status = resp.StatusCode
		return &body.Error
	}
	e := &Error{Status: resp.StatusCode, Kind: kindForStatus(resp.StatusCode), Message: resp.Request.Method + " " + resp.Request.URL.Redacted() + ": " + resp.Status}
	if line := strings.TrimSpace(string(text)); line != "" && len(line) < 200 && !strings.Contains(line, "<") {
		e.Message += ": " + line
	}
	e.Hint = "the response is not from a manager: check the URL and any proxies"
	if resp.StatusCode == http.StatusRequestEntityTooLarge {
		e.Kind = Invalid
		e.Hint = "the request is too large for a proxy in front of the manager. Raise its limit: client_max_body_size in nginx, or " +
			"the ingress annotation nginx.ingress.kubernetes.io/proxy-body-size"
	}
	if resp.StatusCode == http.StatusBadRequest && strings.Contains(string(text), "HTTP request to an HTTPS server") { // the text that net/http sends
		e.Kind, e.Message, e.Hint = Invalid, "the manager at "+c.base.String()+" serves HTTPS, not HTTP", "use https:// instead of http://"
	}
	return e
}

func kindForStatus(status int) Kind {
	switch status {
	case http.StatusUnauthorized:
		return Unauthorized
	case http.StatusForbidden:
		return Forbidden
	case http.StatusNotFound:
		return NotFound
	case http.StatusTooManyRequests:
		return Exhausted
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return Unavailable
	}
	return Internal
}

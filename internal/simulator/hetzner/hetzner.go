// Package hetzner implements Hetzner's two protocols on top of package world. Robot is the webservice for dedicated servers and
// Cloud is the Cloud API; each is an http.Handler that works with the official clients. A machine belongs to the login or token
// in its Spec.Project, and appears as soon as it is added to the world.
//
// It follows Hetzner's timing rules: a rescue activation is consumed by one boot or expires after an hour, host keys are
// generated for each boot and published after it, calls are counted per hour, three wrong passwords block the source, and
// actions take time and lock their server. Timestamps and rate limits follow Options.Now; durations follow the speed of the
// world.
//
// It does not guess. Behaviour that is neither documented nor measured is an option, and defaults to the variant that is hardest
// on a client, if there is one. Robot takes no orders. Firewalls become the world.Perimeter of their machines.
package hetzner

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// response is the result of a handler.
type response struct {
	status int
	body   any               // nil: no body at all
	html   string            // instead of body
	header map[string]string // besides Content-Type
	after  func()            // runs after the response is sent, so that effects follow it
}

func okResponse(body any) response { return response{status: http.StatusOK, body: body} }

// send writes the response, damaged as requested. It panics with http.ErrAbortHandler to break the connection.
func (r response) send(w http.ResponseWriter, contentType string, encoded []byte, damage BodyFault) {
	body := damage.apply(encoded)
	switch {
	case r.html != "":
		contentType, body = "text/html; charset=iso-8859-1", []byte(r.html)
	case damage == Dropped:
		panic(http.ErrAbortHandler)
	}

	for k, v := range r.header {
		w.Header().Set(k, v)
	}
	if len(body) > 0 {
		w.Header().Set("Content-Type", contentType)
	}

	if r.status != http.StatusNoContent {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	w.WriteHeader(r.status)
	if damage == Truncated {
		body = body[:len(body)/2]
	}

	w.Write(body)
	http.NewResponseController(w).Flush()
	if damage == Truncated {
		panic(http.ErrAbortHandler)
	}
}

// encode returns the body as JSON, or nil if there is none.
func (r response) encode() []byte {
	if r.body == nil {
		return nil
	}
	b, err := json.Marshal(r.body)
	if err != nil {
		panic(err) // all bodies are our own types
	}
	return b
}

// pathSegments splits a path into its unescaped segments; "/" has none.
func pathSegments(escaped string) []string {
	var all []string
	for part := range strings.SplitSeq(strings.Trim(escaped, "/"), "/") {
		if part == "" {
			continue
		}
		if plain, err := url.PathUnescape(part); err == nil {
			part = plain
		}
		all = append(all, part)
	}
	return all
}

// matchPath matches a path against a pattern such as /server/{n} and returns the values of its variables.
func matchPath(pattern string, path []string) (args []string, ok bool) {
	want := pathSegments(pattern)
	if len(want) != len(path) {
		return nil, false
	}
	for i, w := range want {
		switch {
		case strings.HasPrefix(w, "{"):
			args = append(args, path[i])
		case w != path[i]:
			return nil, false
		}
	}
	return args, true
}

// CallCount counts the calls to a group of endpoints since the handler was created.
type CallCount struct {
	Calls   int // answered
	Refused int // by the rate limit
}

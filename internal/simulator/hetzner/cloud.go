package hetzner

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Project is a Cloud project. It owns the cloud machines whose Spec.Project equals its Token.
type Project struct {
	Token          string // read and write; the hcloud CLI needs 64 characters (see func Token)
	ReadOnlyTokens []string
	OtherTokens    []string // read and write
}

// Token derives a 64-character token from a name.
func Token(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:])
}

// CloudOptions configures the Cloud API. The zero value has no projects.
type CloudOptions struct {
	Projects []Project
	Now      func() time.Time // nil: time.Now
	Limit    int              // calls per hour and project, refilled evenly, and twice as many to paths with /actions; 0: 3600, -1: unlimited
	// Addresses assigns addresses to a new server; nil uses 198.18.0.0/15 and 2001:db8::/32.
	Addresses func(id int64) (netip.Addr, netip.Prefix)
	// Install writes an image to a powered-off machine, for create and rebuild. If nil, the disks stay empty and new servers run
	// an old system.
	Install func(m *world.Machine, image string)
}

// Cloud simulates the Cloud API. Use Inject to make single requests fail.
type Cloud struct {
	faultList
	world   *world.World
	o       CloudOptions
	catalog catalog
	routes  []cloudRoute

	mu          sync.Mutex // guards all below
	cloudFaults CloudFaults
	projects    map[string]*project // by token, including read-only ones
	nextID      int64
	calls       int
	stock       map[offer]Stock

	freeAddresses []publicAddresses // of deleted servers, oldest first
}

// project is the state of one Project.
type project struct {
	Project
	attachments
	counts               map[string]CallCount
	budget, actionBudget budget
	limits               Limits
	ledger               []*ledgerRecord
	servers              map[*world.Machine]*cloudServer
	resources            map[string][]resource // by plural: ssh_keys, networks, …
	actions              []*action
}

// budget is the number of calls that a project has used and not yet got back.
type budget struct {
	used       float64
	refilledAt time.Time
}

// cloudCall is a request being handled. Cloud.mu is held.
type cloudCall struct {
	*project
	now    time.Time
	args   []string // path variables
	query  url.Values
	body   []byte
	caller string // the User-Agent, or Console
}

// NewCloud returns a Cloud API for the machines of w.
func NewCloud(w *world.World, o CloudOptions) *Cloud {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Limit == 0 {
		o.Limit = 3600
	}
	if o.Addresses == nil {
		o.Addresses = defaultAddresses
	}
	cl := &Cloud{world: w, o: o, catalog: newCatalog(o.Now()), projects: map[string]*project{}, nextID: 10_000, stock: map[offer]Stock{}}
	cl.routes = cl.allRoutes()
	for _, p := range o.Projects {
		state := &project{
			Project: p, counts: map[string]CallCount{},
			servers: map[*world.Machine]*cloudServer{}, resources: map[string][]resource{},
		}
		for _, t := range slices.Concat([]string{p.Token}, p.ReadOnlyTokens, p.OtherTokens) {
			cl.projects[t] = state
		}
	}
	return cl
}

// WithLock calls f while no request is being handled.
func (cl *Cloud) WithLock(f func()) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	f()
}

// SetFaults calls change to modify the API's faults under its lock.
func (cl *Cloud) SetFaults(change func(*CloudFaults)) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	change(&cl.cloudFaults)
}

// CallCounts returns a project's call counts by route, such as "POST /servers/{id}/actions/reset".
func (cl *Cloud) CallCounts(token string) map[string]CallCount {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	counts := map[string]CallCount{}
	if p := cl.projects[token]; p != nil {
		for k, v := range p.counts {
			counts[k] = v
		}
	}
	return counts
}

// ServeHTTP handles a request under /v1.
func (cl *Cloud) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	fault := cl.faultFor(req)
	if !fault.waitDelay(req.Context()) {
		return
	}
	body, err := io.ReadAll(io.LimitReader(req.Body, 1<<20))
	if err != nil {
		return // the client went away
	}
	resp, encoded := cl.handleAndEncode(w.Header(), req, body, fault)
	if fault.BeforeSend != nil {
		fault.BeforeSend()
	}
	resp.send(w, "application/json", encoded, fault.Body)
}

// handleAndEncode does the part of a request that needs the lock. That includes encoding, because responses point into the state.
func (cl *Cloud) handleAndEncode(header http.Header, req *http.Request, body []byte, fault Fault) (response, []byte) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.calls++
	header.Set("X-Correlation-Id", fmt.Sprintf("%016x", cl.calls))
	resp := cl.handle(header, req, body, fault)
	return resp, zuluTime.ReplaceAll(resp.encode(), []byte(`${1}+00:00"`))
}

// handle follows the real API's order: route, authentication, rate limit, write permission, handler.
func (cl *Cloud) handle(header http.Header, req *http.Request, body []byte, fault Fault) response {
	found, route, args := cl.findRoute(req)
	if !found { // the real API does this even without a token
		return cloudError(http.StatusNotFound, "not_found", "api route not found")
	}
	token, bearer := strings.CutPrefix(req.Header.Get("Authorization"), "Bearer ")
	p := cl.projects[token]
	switch {
	case !bearer || token == "":
		return cloudError(http.StatusUnauthorized, "unauthorized", "token is required")
	case p == nil:
		return cloudError(http.StatusUnauthorized, "unauthorized", "the token you have provided is invalid")
	case route == nil:
		return cloudError(http.StatusMethodNotAllowed, "method_not_allowed", "method not allowed")
	}

	now := cl.o.Now()
	group := route.method + " " + route.path
	b, limit := &p.budget, cl.o.Limit
	if strings.Contains(route.path, "/actions") {
		b, limit = &p.actionBudget, 2*limit
	}
	if !b.take(limit, now, header) {
		p.recordCall(group, 0, 1)
		return cloudError(http.StatusTooManyRequests, "rate_limit_exceeded", fmt.Sprintf("limit of %d requests per hour reached", limit))
	}

	p.recordCall(group, 1, 0)
	if fault.Status == http.StatusTooManyRequests { // the real API sends 429 only when the hour's calls are used up
		header.Set("RateLimit-Remaining", "0")
		header.Set("RateLimit-Reset", strconv.FormatInt(now.Add(time.Hour).Unix(), 10))
	}

	call := &cloudCall{project: p, now: now, args: args, query: req.URL.Query(), body: body, caller: req.UserAgent()}
	if fault.Status != 0 && fault.Applied && !slices.Contains(p.ReadOnlyTokens, token) {
		route.handle(call)
	}
	switch {
	case fault.Status != 0 && fault.Code == "":
		return response{status: fault.Status, html: "<html><body>" + http.StatusText(fault.Status) + "</body></html>"}
	case fault.Status != 0:
		return cloudError(fault.Status, fault.Code, fault.Message)
	case slices.Contains(p.ReadOnlyTokens, token) && req.Method != http.MethodGet:
		return cloudError(http.StatusUnauthorized, "token_readonly", "the token is only allowed to read")
	}
	return route.handle(call)
}

// findRoute reports whether the path exists and returns the route for the request's method, which may be nil.
func (cl *Cloud) findRoute(req *http.Request) (found bool, route *cloudRoute, args []string) {
	path := pathSegments(req.URL.EscapedPath())
	if len(path) == 0 || path[0] != "v1" {
		return false, nil, nil
	}
	for i, r := range cl.routes {
		a, ok := matchPath(r.path, path[1:])
		if ok && r.method == req.Method {
			return true, &cl.routes[i], a
		}
		found = found || ok
	}
	return found, nil, nil
}

// take takes one call from the budget, sets the RateLimit headers, and reports whether the call is allowed. The budget refills
// evenly.
func (b *budget) take(perHour int, now time.Time, header http.Header) bool {
	limit := float64(perHour)
	if limit < 0 {
		return true
	}
	perSecond := limit / 3600
	b.used, b.refilledAt = max(0, b.used-now.Sub(b.refilledAt).Seconds()*perSecond), now
	allowed := limit-b.used >= 1
	if allowed {
		b.used++
	}
	full := now.Add(time.Duration(b.used / perSecond * float64(time.Second)))
	header.Set("RateLimit-Limit", strconv.Itoa(perHour))
	header.Set("RateLimit-Remaining", strconv.Itoa(int(limit-b.used)))
	header.Set("RateLimit-Reset", strconv.FormatInt(full.Unix(), 10))
	return allowed
}

func (p *project) recordCall(group string, calls, refused int) {
	c := p.counts[group]
	p.counts[group] = CallCount{c.Calls + calls, c.Refused + refused}
}

func (cl *Cloud) newID() int64 {
	cl.nextID++
	return cl.nextID
}

// defaultAddresses returns addresses from the benchmarking and documentation ranges.
func defaultAddresses(id int64) (netip.Addr, netip.Prefix) {
	v4 := netip.AddrFrom4([4]byte{198, 18 + byte(id>>16&1), byte(id >> 8), byte(id)})
	v6 := netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, byte(id >> 24), byte(id >> 16), byte(id >> 8), byte(id)})
	return v4, netip.PrefixFrom(v6, 64)
}

// apiTime returns a time as the API reports it: in UTC, to the second.
func apiTime(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// zuluTime matches a time in an encoded response. Go writes UTC as "Z", and the API writes it as "+00:00".
var zuluTime = regexp.MustCompile(`("(?:created|started|finished)":"[-0-9T:]+)Z"`)

// cloudError returns an error response without details.
func cloudError(status int, code, message string) response {
	return cloudErrorWithDetails(status, code, message, nil)
}

// cloudErrorWithDetails returns an error response. Details must be an object or nil, because hcloud-go otherwise drops the error.
func cloudErrorWithDetails(status int, code, message string, details any) response {
	raw, _ := json.Marshal(details) // plain maps and structs
	return response{status: status, body: schema.ErrorResponse{Error: schema.Error{Code: code, Message: message, DetailsRaw: raw}}}
}

// invalidField returns an invalid_input error for a field.
func invalidField(name, message string) response {
	return cloudErrorWithDetails(http.StatusUnprocessableEntity, "invalid_input", "invalid input in field '"+name+"'", fieldDetails(name, message))
}

func uniquenessError(name string) response {
	return cloudErrorWithDetails(http.StatusConflict, "uniqueness_error", name+" is already used", fieldDetails(name, "is already used"))
}

func fieldDetails(name, message string) any {
	return map[string]any{"fields": []any{map[string]any{"name": name, "messages": []string{message}}}}
}

func notFound(what string) response {
	return cloudError(http.StatusNotFound, "not_found", what+" not found")
}

// decodeBody decodes the request body. An empty body gives the zero value.
func decodeBody[T any](c *cloudCall) (v T, errResp response, ok bool) {
	if len(c.body) == 0 {
		return v, response{}, true
	}
	err := json.Unmarshal(c.body, &v)
	var typeErr *json.UnmarshalTypeError
	switch {
	case errors.As(err, &typeErr):
		name := strings.TrimPrefix(typeErr.Field, "ServerCreateRequest.") // embedded in createRequest
		return v, invalidField(name, "has the wrong type"), false
	case err != nil:
		return v, cloudError(http.StatusBadRequest, "json_error", "the request body is not valid JSON"), false
	}
	return v, response{}, true
}

func refersTo(ref schema.IDOrName, id int64, name string) bool {
	return ref.ID == id && id != 0 || ref.Name == name && name != ""
}

// parseID returns 0 if s is not a number.
func parseID(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

// handleRemovedEndpoint responds as /datacenters does since 2026-10-01.
func handleRemovedEndpoint(*cloudCall) response {
	return cloudErrorWithDetails(http.StatusGone, "deprecated_api_endpoint", "this endpoint was removed",
		schema.ErrorDetailsDeprecatedAPIEndpoint{Announcement: "https://docs.hetzner.cloud/changelog#2026-06-02-datacenters-deprecated"})
}

// cloneLabels copies the caller's map. The result is never nil, because the API never returns null labels.
func cloneLabels(l map[string]string) map[string]string {
	c := map[string]string{}
	for k, v := range l {
		c[k] = v
	}
	return c
}

// matchesFilter reports whether the filter is empty or contains value.
func matchesFilter(filter []string, value string) bool {
	return len(filter) == 0 || slices.Contains(filter, value)
}

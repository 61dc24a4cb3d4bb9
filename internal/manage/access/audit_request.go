package access

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// auditedRequest collects what the audit log needs to know of a request. It wraps the response to see its status.
type auditedRequest struct {
	http.ResponseWriter

	mu      sync.Mutex
	route   *http.Request // as Authorize first saw it
	action  string
	begun   bool // the request has a pending entry
	status  int
	preview bool
	need    *rights.Binding // what the caller was refused
}

type auditedRequestKey struct{}

// note calls change with the audited request of ctx, if there is one.
func note(ctx context.Context, change func(*auditedRequest)) {
	if q, ok := ctx.Value(auditedRequestKey{}).(*auditedRequest); ok {
		q.mu.Lock()
		defer q.mu.Unlock()
		change(q)
	}
}

// NoteStatus tells the audit log the status of a request whose response hides it, as a form's redirect does.
func NoteStatus(ctx context.Context, status int) {
	note(ctx, func(q *auditedRequest) { q.status = cmp.Or(q.status, status) })
}

// NotePreview tells the audit log that a request only shows what a form would do.
func NotePreview(ctx context.Context) {
	note(ctx, func(q *auditedRequest) { q.preview = true })
}

func (q *auditedRequest) WriteHeader(status int) {
	q.mu.Lock()
	q.status = cmp.Or(q.status, status)
	q.mu.Unlock()
	q.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController flush, and set deadlines.
func (q *auditedRequest) Unwrap() http.ResponseWriter { return q.ResponseWriter }

// serveAudited serves an authenticated request, and completes its audit entries. After a panic they stay pending.
func (a *Access) serveAudited(next http.Handler, w http.ResponseWriter, r *http.Request) {
	q := &auditedRequest{ResponseWriter: w}
	next.ServeHTTP(q, r.WithContext(context.WithValue(r.Context(), auditedRequestKey{}, q)))

	q.mu.Lock()
	defer q.mu.Unlock()
	refused := q.need != nil && q.route != nil && q.status == http.StatusForbidden
	if !refused && onlyReads(r) {
		return
	}
	if err := a.endAudit(context.WithoutCancel(r.Context()), q, refused); err != nil && a.Log != nil {
		a.Log.Error("the end of a request is not in the audit log", "action", q.action, "error", err)
	}
}

func onlyReads(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead
}

// noteAction records what a request asks for.
func noteAction(r *http.Request, action string) {
	note(r.Context(), func(q *auditedRequest) {
		if q.route == nil {
			q.route, q.action = r, action
		}
	})
}

// beginAudit puts a request on disk before it acts, unless every reader may send it.
func (a *Access) beginAudit(r *http.Request, action string) error {
	rule, _ := rights.RuleOf(action)
	if onlyReads(r) || (rights.Level{Role: rights.Reader}).Includes(rule.Level) {
		return nil
	}
	first := false
	note(r.Context(), func(q *auditedRequest) { first, q.begun = !q.begun, true })
	if !first {
		return nil
	}
	return a.store.BeginAuditedRequest(r.Context(), a.requestEntry(r.Context(), r, action))
}

func (a *Access) endAudit(ctx context.Context, q *auditedRequest, refused bool) error {
	result, remark := store.AuditDone, ""
	switch {
	case refused:
		result, remark = store.AuditRefused, ": requires the role "+q.need.Level.String()
	case q.status >= http.StatusBadRequest:
		result, remark = store.AuditFailed, ": "+strings.ToLower(http.StatusText(q.status)) // the error may quote secrets of the request
	case q.preview:
		result = ""
	}
	if refused || q.begun && q.status >= http.StatusBadRequest && q.status < http.StatusInternalServerError {
		allowed, skipped := a.refusals.allow(rights.CallerOf(ctx).PersonID, a.now())
		if remark += skipped; !allowed {
			result = ""
		}
	}

	if result == store.AuditRefused && !q.begun {
		e := a.requestEntry(ctx, q.route, q.action)
		e.Result, e.Text, e.ClusterID = result, e.Text+remark, q.need.ClusterID
		return a.store.AddAuditEntry(ctx, e)
	}
	return a.store.EndAuditedRequest(ctx, result, remark)
}

// requestEntry describes a request by its route. The path itself could hold a secret that was pasted in place of a name.
func (a *Access) requestEntry(ctx context.Context, r *http.Request, action string) store.AuditEntry {
	e := store.AuditEntry{Action: action, Text: r.Pattern}
	kind, wildcard := targetOf(r)
	if id, name, err := a.findTarget(ctx, kind, r.PathValue(wildcard)); err == nil && id != "" {
		e.Kind, e.ObjectID = kind, id
		e.Text = strings.NewReplacer("{"+wildcard+"}", name, "{scope}", r.PathValue("scope")).Replace(e.Text)
	}
	return e
}

// targetOf returns the kind of record that r's path names, and the wildcard of its route that holds the name.
func targetOf(r *http.Request) (kind, wildcard string) {
	before, after, _ := strings.Cut(r.Pattern, "/{")
	wildcard, _, _ = strings.Cut(after, "}")
	switch noun := before[strings.LastIndexByte(before, '/')+1:]; noun {
	case "layers":
		return strings.Replace(r.PathValue("scope"), string(fleet.ScopeRole), "cluster", 1), "owner"
	case "nodes":
		return "server", wildcard
	case "people":
		return "person", wildcard
	default:
		return strings.TrimSuffix(noun, "s"), wildcard
	}
}

// findTarget returns no ID for a kind that it does not know.
func (a *Access) findTarget(ctx context.Context, kind, ref string) (id, name string, err error) {
	if ref == "" {
		return "", "", nil
	}
	switch kind {
	case "account":
		v, err := a.store.Account(ctx, ref)
		return v.ID, v.Name, err
	case "cluster":
		v, err := a.store.Cluster(ctx, ref)
		return v.ID, v.Name, err
	case "config":
		v, err := a.store.Config(ctx, ref)
		return v.ID, v.Name, err
	case "notifier":
		v, err := a.store.Notifier(ctx, ref)
		return v.ID, v.Name, err
	case "operation":
		v, err := a.store.Operation(ctx, ref)
		return v.ID, v.ID, err
	case "person":
		v, err := a.store.Person(ctx, ref)
		return v.ID, v.Name, err
	case "rule":
		v, err := a.store.Rule(ctx, ref)
		return v.ID, v.Name, err
	case "schematic":
		v, err := a.store.Schematic(ctx, ref)
		return v.ID, v.Name, err
	case "server":
		v, err := a.store.Server(ctx, ref)
		return v.ID, v.Name, err
	}
	return "", "", nil
}

// auditInvalidToken records a request whose API token is unknown or has ended. All senders share one limit.
func (a *Access) auditInvalidToken(r *http.Request, reason error) {
	if fleet.KindOf(reason) != fleet.Unauthorized || !strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
		return
	}
	allowed, skipped := a.refusals.allow("", a.now())
	if !allowed {
		return
	}
	err := a.store.AddAuditEntry(context.WithoutCancel(r.Context()), store.AuditEntry{
		Login: rights.ByToken, Address: a.clientAddress(r), Way: wayOf(r), Program: r.UserAgent(),
		Action: "login.refused", Result: store.AuditRefused, Kind: "login", Text: "the API token is unknown or expired" + skipped,
	})
	if err != nil && a.Log != nil {
		a.Log.Warn("a refused token is not in the audit log", "error", err)
	}
}

// Each person gets a burst of entries about refused and invalid requests, and then one in each interval.
const (
	refusalBurst    = 30
	refusalInterval = time.Minute
)

// entryThrottle keeps one person from filling the disk with audit entries. The zero value is ready to use.
type entryThrottle struct {
	mu       sync.Mutex
	limiters map[string]*rate.Limiter // by person
	skipped  map[string]int
}

// allow reports whether there is room for an entry. remark then tells how many before it were not.
func (t *entryThrottle) allow(personID string, now time.Time) (allowed bool, remark string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.limiters == nil {
		t.limiters, t.skipped = map[string]*rate.Limiter{}, map[string]int{}
	}
	if t.limiters[personID] == nil {
		t.limiters[personID] = rate.NewLimiter(rate.Every(refusalInterval), refusalBurst)
	}
	if !t.limiters[personID].AllowN(now, 1) {
		t.skipped[personID]++
		return false, ""
	}

	if n := t.skipped[personID]; n > 0 {
		remark = fmt.Sprintf("; %d more were not recorded", n)
	}
	delete(t.skipped, personID)
	return true, remark
}

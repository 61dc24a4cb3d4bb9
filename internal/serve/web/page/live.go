package page

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LivePrefix is the path prefix of the pages' event streams.
const LivePrefix = "/live"

const reloadInterval = 300 * time.Millisecond // minimum time between two reads of the records

// Part is a page element that is updated live, identified by its id. Key is derived from the data it shows and detects changes.
type Part struct {
	ID        string
	Key       string
	ParentID  string // id of the enclosing part; "" if none
	HasLog    bool   // contains the log, rendered empty; the lines are sent separately
	Component templ.Component
}

// NewPart returns a part whose content must depend only on data.
func NewPart[T any](id string, data T, render func(T) templ.Component) Part {
	return Part{ID: id, Key: HashKey(data), Component: render(data)}
}

// HashKey returns a short hash of data's JSON encoding.
func HashKey(data any) string {
	text, err := json.Marshal(data)
	if err != nil {
		text = fmt.Append(nil, err) // never happens for our own structs
	}
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// fingerprintLength is long enough to detect changes and short enough for hundreds of parts in one URL.
const fingerprintLength = 6

// fingerprint returns a short hash of the part's id and key.
func (p Part) fingerprint() string {
	sum := sha256.Sum256([]byte(p.ID + " " + p.Key))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:fingerprintLength]
}

func joinFingerprints(parts []Part) string {
	var out strings.Builder
	for _, p := range parts {
		out.WriteString(p.fingerprint())
	}
	return out.String()
}

// streamURL returns the URL that streams changes to a page that shows parts and the log up to line lastSeq.
func streamURL(address string, parts []Part, lastSeq int64) string {
	path, query, _ := strings.Cut(address, "?")
	q := url.Values{"seen": {joinFingerprints(parts)}}
	if lastSeq > 0 {
		q.Set("after", strconv.FormatInt(lastSeq, 10))
	}
	if query != "" {
		query += "&"
	}
	return LivePrefix + path + "?" + query + q.Encode()
}

// StreamHandler streams the changes of a page as server-sent events:
//
//	patch   an element that replaces the element with the same id
//	log     a line to append to the log
//	seen    the URL that resumes the stream from this point
//	here    a heartbeat
//	reload  the browser must load the page again
func (s *Site) StreamHandler(load Loader) Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx := r.Context()
		page := s.watches.join(s, r, load)
		defer s.watches.leave(page)
		st := &stream{watch: page, address: streamedPageURL(r), sent: map[string]string{}}
		err := st.resume(ctx, r)
		isBrowser := r.Header.Get("Accept") == httpd.EventStreamType // its scripts cannot see the status
		gone := isBrowser && err != nil && fleet.KindOf(err) == fleet.NotFound
		if err != nil && !gone {
			return err
		}
		st.events = httpd.NewEventWriter(w)
		if gone {
			return st.sendReload()
		}
		if err := st.run(ctx); err != nil && ctx.Err() == nil {
			s.Log.Debug("page stream", "path", r.URL.Path, "error", err)
		}
		return nil
	}
}

// streamedPageURL returns the URL of the page whose stream r requests.
func streamedPageURL(r *http.Request) string {
	q := r.URL.Query()
	q.Del("seen")
	q.Del("after")
	return strings.TrimPrefix(r.URL.EscapedPath(), LivePrefix) + "?" + q.Encode()
}

// stream is one browser's connection to the live updates of one page.
type stream struct {
	watch    *watch
	address  string
	snapshot *pageSnapshot
	events   *httpd.EventWriter

	sent         map[string]string // keys of the parts that the browser has, by id
	logOperation string            // id of the operation whose log is streamed
	lastSeq      int64             // last log line that the browser has
}

// resume restores the state that the page, or its previous stream, left in the browser.
func (st *stream) resume(ctx context.Context, r *http.Request) (err error) {
	q := r.URL.Query()
	seen := q.Get("seen")
	if st.snapshot = st.watch.latest(); st.snapshot == nil || st.snapshot.err != nil || joinFingerprints(st.snapshot.view.Parts) != seen {
		if st.snapshot, err = st.watch.waitForFresh(ctx); err != nil {
			return err
		}
	}
	v := st.snapshot.view
	if v.ReloadOn == nil {
		return fleet.Errorf(fleet.NotFound, "page %s has no stream", v.Address)
	}
	st.logOperation = v.LogOperation
	st.lastSeq, _ = strconv.ParseInt(q.Get("after"), 10, 64)
	if seq, err := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64); err == nil {
		st.lastSeq = max(st.lastSeq, seq)
	}
	has := map[string]bool{}
	for fingerprint := range slices.Chunk([]byte(seen), fingerprintLength) {
		has[string(fingerprint)] = true
	}
	for _, p := range v.Parts {
		if has[p.fingerprint()] {
			st.sent[p.ID] = p.Key
		}
	}
	return nil
}

func (st *stream) markPartsSent() {
	clear(st.sent)
	for _, p := range st.snapshot.view.Parts {
		st.sent[p.ID] = p.Key
	}
}

// run sends updates until ctx ends or the browser disconnects.
func (st *stream) run(ctx context.Context) error {
	heartbeat := time.NewTicker(httpd.HeartbeatInterval)
	defer heartbeat.Stop()
	st.events.Heartbeat()
	if err := st.events.Flush(); err != nil {
		return err
	}

	for {
		if err := access.Reauthenticate(ctx); err != nil {
			return err
		}
		if err := st.sendChanges(); err != nil {
			return err
		}
		for shown := st.snapshot; st.snapshot == shown; {
			var updated <-chan struct{}
			if st.snapshot, updated = st.watch.current(); st.snapshot != shown {
				break
			}
			select {
			case <-updated:
			case <-heartbeat.C:
				if err := access.Reauthenticate(ctx); err != nil {
					return err
				}
				st.events.Text("here", "")
				if err := st.events.Flush(); err != nil {
					return err
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if fleet.KindOf(st.snapshot.err) == fleet.NotFound && st.snapshot.err != nil {
			return st.sendReload()
		}
		if st.snapshot.err != nil {
			return st.snapshot.err // the browser reconnects
		}
	}
}

// sendChanges sends the changed parts and the new log lines.
func (st *stream) sendChanges() error {
	changed := map[string]bool{}
	for _, p := range st.snapshot.view.Parts {
		if st.sent[p.ID] == p.Key {
			continue
		}
		if changed[p.ID] = true; changed[p.ParentID] {
			continue // already sent with its parent
		}
		html, err := st.snapshot.renderPart(p)
		if err != nil {
			return err
		}
		st.events.Text("patch", html)
		if p.HasLog {
			st.lastSeq = 0
		}
	}

	st.markPartsSent()
	if log := st.snapshot.view.LogOperation; st.logOperation != log {
		st.logOperation, st.lastSeq = log, 0
	}
	if err := st.writeLogLines(); err != nil || st.events.Buffered() == 0 {
		return err
	}
	st.events.Text("seen", streamURL(st.address, st.snapshot.view.Parts, st.lastSeq))
	return st.events.Flush()
}

func (st *stream) writeLogLines() error {
	for _, l := range st.snapshot.linesAfter(st.lastSeq) {
		var html bytes.Buffer
		if err := st.snapshot.view.RenderLogLine(st.logOperation, l).Render(st.snapshot.ctx, &html); err != nil {
			return err
		}
		st.lastSeq = l.Seq
		st.events.SetID(l.Seq)
		st.events.Text("log", html.String())
	}
	return nil
}

// sendReload makes the browser reload the page, which then explains what changed.
func (st *stream) sendReload() error {
	st.events.Text("reload", "")
	return st.events.Flush()
}

// MatchTables returns a filter that accepts changes to the given tables.
func MatchTables(tables ...string) func(store.Change) bool {
	return func(c store.Change) bool { return slices.Contains(tables, c.Table) }
}

// WithLiveParts returns v with parts that update when configs, clusters or servers change.
func (v View) WithLiveParts(parts ...Part) View {
	v.Parts, v.ReloadOn = parts, MatchTables("configs", "clusters", "servers")
	return v
}

// WantsFreshQuery reports whether the request wants the page to query its source now (?ask=now). It is always false for streams,
// which reload the page on every change of a record.
func WantsFreshQuery(r *http.Request) bool {
	return r.URL.Query().Get("ask") == "now" && !IsStream(r)
}

// IsStream reports whether r reloads a page for its stream, as opposed to a person who opens the page.
func IsStream(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, LivePrefix+"/") }

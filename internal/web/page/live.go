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

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LivePrefix is where the streams of the pages are.
const LivePrefix = "/live"

const eventStream = "text/event-stream" // the type of streams, and the only one that browsers take for one

const (
	breath    = 300 * time.Millisecond // between two looks at the records: a few a second, however much changes
	heartbeat = 15 * time.Second       // so that proxies and browsers know that we are there
	patience  = 10 * time.Second       // for a browser that does not read
)

// Part is a piece of a page that is renewed by itself: the element with its id. Its key tells whether it changed;
// it is made of the data the piece shows.
type Part struct {
	ID     string
	Key    string
	Within string // id of the part that contains it, "" for none
	Log    bool   // it contains the log, empty: the lines follow
	Piece  templ.Component
}

// PartOf is a piece that shows data and nothing else.
func PartOf[T any](id string, data T, piece func(T) templ.Component) Part {
	return Part{ID: id, Key: KeyOf(data), Piece: piece(data)}
}

// KeyOf is short and differs when data does.
func KeyOf(data any) string {
	text, err := json.Marshal(data)
	if err != nil {
		text = fmt.Append(nil, err) // of our own structs none fails
	}
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// markLength is enough letters for parts that change to differ, and few enough for hundreds of them in an address.
const markLength = 6

// mark is short, and differs when the part is another one or shows something else.
func (p Part) mark() string {
	sum := sha256.Sum256([]byte(p.ID + " " + p.Key))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:markLength]
}

// marksOf are what a browser has, which shows these parts.
func marksOf(parts []Part) string {
	var out strings.Builder
	for _, p := range parts {
		out.WriteString(p.mark())
	}
	return out.String()
}

// streamAddress is where a page that shows these parts, and the log up to this line, hears what changes after.
func streamAddress(address string, parts []Part, last int64) string {
	path, query, _ := strings.Cut(address, "?")
	q := url.Values{"seen": {marksOf(parts)}}
	if last > 0 {
		q.Set("after", strconv.FormatInt(last, 10))
	}
	if query != "" {
		query += "&"
	}
	return LivePrefix + path + "?" + query + q.Encode()
}

// Live answers with the changes of the page that load reads: event "patch" is an element to put in the place of
// the one with its id, event "log" a line to append to the log, "seen" the address of the stream that goes on from here, "here" says
// that the manager is there, "reload" that the page is another one now.
func (s *Site) Live(load Loader) Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx := r.Context()
		page := s.watches.join(s, r, load)
		defer s.watches.leave(page)
		st := &stream{page: page, address: addressOf(r), w: w, control: http.NewResponseController(w), sent: map[string]string{}}
		err := st.begin(ctx, r)
		gone := err != nil && fleet.KindOf(err) == fleet.NotFound && r.Header.Get("Accept") == eventStream // scripts see no status
		if err != nil && !gone {
			return err
		}
		h := w.Header()
		h.Set("Content-Type", eventStream)
		h.Set("Cache-Control", "no-store")
		h.Set("X-Accel-Buffering", "no") // nginx would keep events back
		if gone {
			return st.reload()
		}
		if err := st.run(ctx); err != nil && ctx.Err() == nil {
			s.Log.Debug("page stream", "path", r.URL.Path, "error", err)
		}
		return nil
	}
}

// addressOf is the page whose stream is asked for.
func addressOf(r *http.Request) string {
	q := r.URL.Query()
	q.Del("seen")
	q.Del("after")
	return strings.TrimPrefix(r.URL.EscapedPath(), LivePrefix) + "?" + q.Encode()
}

// stream is one browser that looks at one page.
type stream struct {
	page    *watch
	address string
	look    *pageLook
	w       http.ResponseWriter
	control *http.ResponseController

	sent map[string]string // keys of the parts as the browser has them
	log  string            // operation whose log it follows
	last int64             // number of the last line it has
}

// begin takes up where the page, or an earlier stream of it, stopped.
func (st *stream) begin(ctx context.Context, r *http.Request) (err error) {
	q := r.URL.Query()
	seen := q.Get("seen")
	if st.look = st.page.latest(); st.look == nil || st.look.err != nil || marksOf(st.look.view.Parts) != seen {
		if st.look, err = st.page.fresh(ctx); err != nil {
			return err
		}
	}
	v := st.look.view
	if v.Wants == nil {
		return fleet.Errorf(fleet.NotFound, "page %s has no stream", v.Address)
	}
	st.log = v.Log
	st.last, _ = strconv.ParseInt(q.Get("after"), 10, 64)
	if seq, err := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64); err == nil {
		st.last = max(st.last, seq)
	}
	has := map[string]bool{}
	for mark := range slices.Chunk([]byte(seen), markLength) {
		has[string(mark)] = true
	}
	for _, p := range v.Parts {
		if has[p.mark()] {
			st.sent[p.ID] = p.Key
		}
	}
	return nil
}

func (st *stream) remember() {
	clear(st.sent)
	for _, p := range st.look.view.Parts {
		st.sent[p.ID] = p.Key
	}
}

// run sends until ctx ends or the browser is gone.
func (st *stream) run(ctx context.Context) error {
	alive := time.NewTicker(heartbeat)
	defer alive.Stop()
	if err := st.write([]byte(": hello\n\n")); err != nil {
		return err
	}

	for {
		if err := access.Reauthenticate(ctx); err != nil {
			return err
		}
		if err := st.news(); err != nil {
			return err
		}
		for shown := st.look; st.look == shown; {
			var renewed <-chan struct{}
			if st.look, renewed = st.page.now(); st.look != shown {
				break
			}
			select {
			case <-renewed:
			case <-alive.C:
				if err := access.Reauthenticate(ctx); err != nil {
					return err
				}
				if err := st.write([]byte("event: here\ndata:\n\n")); err != nil {
					return err
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if fleet.KindOf(st.look.err) == fleet.NotFound && st.look.err != nil {
			return st.reload()
		}
		if st.look.err != nil {
			return st.look.err // the browser comes back
		}
	}
}

// news sends the parts that changed and the lines that are new.
func (st *stream) news() error {
	var out bytes.Buffer
	renewed := map[string]bool{}
	for _, p := range st.look.view.Parts {
		if st.sent[p.ID] == p.Key {
			continue
		}
		if renewed[p.ID] = true; renewed[p.Within] {
			continue // it came with the part around it
		}
		html, err := st.look.html(p)
		if err != nil {
			return err
		}
		event(&out, "patch", "", html)
		if p.Log {
			st.last = 0
		}
	}

	st.remember()
	if log := st.look.view.Log; st.log != log {
		st.log, st.last = log, 0
	}
	if err := st.lines(&out); err != nil || out.Len() == 0 {
		return err
	}
	event(&out, "seen", "", streamAddress(st.address, st.look.view.Parts, st.last))
	return st.write(out.Bytes())
}

func (st *stream) lines(out *bytes.Buffer) error {
	for _, l := range st.look.after(st.last) {
		var html bytes.Buffer
		if err := st.look.view.Line(st.log, l).Render(st.look.ctx, &html); err != nil {
			return err
		}
		st.last = l.Seq
		event(out, "log", strconv.FormatInt(l.Seq, 10), html.String())
	}
	return nil
}

// event writes one server-sent event; a line break in data begins a line of its own, as the protocol wants.
func event(out *bytes.Buffer, name, id, data string) {
	fmt.Fprintf(out, "event: %s\n", name)
	if id != "" {
		fmt.Fprintf(out, "id: %s\n", id)
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(data, "\r", "\n"), "\n") {
		fmt.Fprintf(out, "data: %s\n", line)
	}
	out.WriteString("\n")
}

// reload has the browser load the page, which says why it is another one now.
func (st *stream) reload() error { return st.write([]byte("event: reload\ndata:\n\n")) }

func (st *stream) write(text []byte) error {
	_ = st.control.SetWriteDeadline(time.Now().Add(patience)) // not every writer has one
	if _, err := st.w.Write(text); err != nil {
		return err
	}
	return st.control.Flush()
}

// ChangeOf wants the changes of these tables.
func ChangeOf(tables ...string) func(store.Change) bool {
	return func(c store.Change) bool {
		for _, t := range tables {
			if c.Table == t {
				return true
			}
		}
		return false
	}
}

// Live makes a page renew its parts.
func (v View) Live(parts ...Part) View {
	v.Parts, v.Wants = parts, ChangeOf("configs", "clusters", "servers")
	return v
}

// Asking says whether a page was asked to go and look. A stream never is: it loads its page whenever a record changes.
func Asking(r *http.Request) bool {
	return r.URL.Query().Get("ask") == "now" && !strings.HasPrefix(r.URL.Path, LivePrefix+"/")
}

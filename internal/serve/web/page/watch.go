package page

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/store"
)

// watchRegistry holds a watch for each open page. All streams of a page share one watch, so two hundred viewers of an install
// cause no more reads than one.
type watchRegistry struct {
	mu  sync.Mutex
	all map[string]*watch
}

// watch reloads one page for all its streams. It reloads only after a change, and at most once per reloadInterval.
type watch struct {
	site           *Site
	key            string
	load           Loader
	r              *http.Request // the first stream's request, with the watch's context
	stop           context.CancelFunc
	done           chan struct{}
	reloadRequests chan struct{} // forces a reload without a change

	readers int // guarded by watchRegistry.mu

	mu           sync.Mutex
	loadsStarted int
	snapshot     *pageSnapshot
	updated      chan struct{} // closed when snapshot is replaced
}

// pageSnapshot is one load of a page, with its log.
type pageSnapshot struct {
	ctx    context.Context
	number int
	view   View
	lines  []fleet.LogLine
	err    error // set if the load failed; no snapshot follows

	mu       sync.Mutex
	rendered map[string]string // cache of rendered parts, by id
}

// join returns the page's watch, starting it for the first reader. leave stops it after the last.
func (ws *watchRegistry) join(s *Site, r *http.Request, load Loader) *watch {
	key := watchKey(r)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.all[key]; w != nil {
		w.readers++
		return w
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(r.Context()))
	w := &watch{
		site: s, key: key, load: load, r: r.WithContext(ctx), stop: stop, readers: 1,
		done: make(chan struct{}), reloadRequests: make(chan struct{}, 1), updated: make(chan struct{}),
	}
	if ws.all == nil {
		ws.all = map[string]*watch{}
	}
	ws.all[key] = w
	changes := s.Store.Changes(ctx) // subscribe before the first load, to miss no change
	go func() {
		defer close(w.done)
		panics.Supervise(ctx, s.Log, "live page", func(ctx context.Context) { w.run(ctx, changes) })
	}()
	return w
}

func (ws *watchRegistry) leave(w *watch) {
	ws.mu.Lock()
	w.readers--
	last := w.readers == 0
	if last {
		ws.removeLocked(w)
	}
	ws.mu.Unlock()
	if last {
		w.stop()
		<-w.done
	}
}

// removeLocked unregisters w, so that the page's next stream starts a new watch. The caller must hold the lock.
func (ws *watchRegistry) removeLocked(w *watch) {
	if ws.all[w.key] == w {
		delete(ws.all, w.key)
	}
}

// watchKey is equal for requests that see the same page. It includes the viewer, because a page shows each its own records and
// actions, and the preference cookies. It omits the session and the stream's position.
func watchKey(r *http.Request) string {
	q := r.URL.Query()
	q.Del("seen")
	q.Del("after")
	words := []string{ViewerKey(r.Context()), r.URL.Path, q.Encode()}
	for _, c := range r.Cookies() {
		if !access.IsLoginCookie(c.Name) && c.Name != flashCookie && c.Name != themeCookie {
			words = append(words, c.Name+"="+c.Value)
		}
	}
	return strings.Join(words, "\n")
}

// run reloads the page until ctx ends, the store closes or a load fails.
func (w *watch) run(ctx context.Context, changes <-chan store.Change) {
	for {
		snap := w.loadSnapshot(ctx)
		if snap.err != nil {
			w.finishWith(snap)
			return
		}
		w.publish(snap)
		if !wait.Sleep(ctx, reloadInterval) || !w.waitForChange(ctx, changes, snap.view) {
			w.finishWith(&pageSnapshot{number: snap.number + 1, err: context.Canceled})
			return
		}
	}
}

func (w *watch) finishWith(snap *pageSnapshot) {
	w.site.watches.mu.Lock()
	w.site.watches.removeLocked(w)
	w.site.watches.mu.Unlock()
	w.publish(snap)
}

func (w *watch) loadSnapshot(ctx context.Context) *pageSnapshot {
	w.mu.Lock()
	w.loadsStarted++
	snap := &pageSnapshot{ctx: ctx, number: w.loadsStarted, rendered: map[string]string{}}
	before := w.snapshot
	w.mu.Unlock()

	if snap.view, snap.err = w.load(w.r); snap.err != nil {
		return snap
	}
	badge, err := w.site.loadBadge(ctx)
	if err != nil {
		snap.err = err
		return snap
	}

	snap.view.Parts = append(snap.view.Parts, badgePart(badge))
	if log := snap.view.LogOperation; log != "" {
		if before != nil && before.view.LogOperation == log {
			snap.lines = before.lines
		}
		var fresh []fleet.LogLine
		fresh, snap.err = w.site.Store.OperationLog(ctx, log, lastLogSeq(snap.lines), 0)
		snap.lines = append(slices.Clip(snap.lines), fresh...)
	}

	return snap
}

func lastLogSeq(lines []fleet.LogLine) int64 {
	if len(lines) == 0 {
		return 0
	}
	return lines[len(lines)-1].Seq
}

func (w *watch) publish(snap *pageSnapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshot = snap
	close(w.updated)
	w.updated = make(chan struct{})
}

// waitForChange blocks until a relevant record changes, a reload is requested or v.RefreshInterval passes. It then drains the
// queued changes, which the next load covers. It returns false if the watch should stop.
func (w *watch) waitForChange(ctx context.Context, changes <-chan store.Change, v View) bool {
	var refresh <-chan time.Time
	if v.RefreshInterval > 0 {
		timer := time.NewTimer(v.RefreshInterval)
		defer timer.Stop()
		refresh = timer.C
	}
	for due := false; !due; {
		select {
		case <-refresh:
			due = true
		case c, open := <-changes:
			if !open {
				return false
			}
			due = c == store.Change{} || affectsBadge(c) || v.ReloadOn != nil && v.ReloadOn(c)
		case <-w.reloadRequests:
			due = true
		case <-ctx.Done():
			return false
		}
	}

	for {
		select {
		case _, open := <-changes:
			if !open {
				return false
			}
		default:
			return true
		}
	}
}

// current returns the latest snapshot and a channel that is closed when it is replaced.
func (w *watch) current() (*pageSnapshot, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.snapshot, w.updated
}

func (w *watch) latest() *pageSnapshot {
	snap, _ := w.current()
	return snap
}

// waitForFresh waits for a snapshot whose load starts after this call.
func (w *watch) waitForFresh(ctx context.Context) (*pageSnapshot, error) {
	w.mu.Lock()
	number, first := w.loadsStarted+1, w.loadsStarted == 0
	w.mu.Unlock()
	if !first {
		select {
		case w.reloadRequests <- struct{}{}:
		default: // a reload is already pending
		}
	}
	for {
		snap, updated := w.current()
		if snap != nil && (snap.number >= number || snap.err != nil) {
			return snap, snap.err
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// renderPart renders a part once and caches it for all streams.
func (s *pageSnapshot) renderPart(p Part) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text, done := s.rendered[p.ID]; done {
		return text, nil
	}
	var out bytes.Buffer
	if err := p.Component.Render(s.ctx, &out); err != nil {
		return "", err
	}
	s.rendered[p.ID] = out.String()
	return out.String(), nil
}

func (s *pageSnapshot) linesAfter(seq int64) []fleet.LogLine {
	i, found := slices.BinarySearchFunc(s.lines, seq, func(line fleet.LogLine, seq int64) int {
		return int(line.Seq - seq)
	})
	if found {
		i++
	}
	return s.lines[i:]
}

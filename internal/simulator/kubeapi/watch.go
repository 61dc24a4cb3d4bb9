package kubeapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// bookmarkInterval is how often an idle watch receives a bookmark (kube-apiserver: about a minute).
const bookmarkInterval = time.Minute

// watchEvent is one line of a watch stream.
type watchEvent struct {
	Type   watch.EventType `json:"type"`
	Object json.RawMessage `json:"object"`
}

// watcher is one running watch.
type watcher struct {
	*request
	store       *store
	restored    <-chan struct{}
	matches     func(object) bool
	bookmarks   bool
	sentVersion uint64 // everything up to this version was sent
	out         *json.Encoder
	flush       func() error
}

// serveWatch streams the changes after a version. Without a version, or with "0", it starts with the current state as ADDED
// events. sendInitialEvents does the same and marks the end with a bookmark (KEP-3157, used by client-go's informers).
func (s *apiServer) serveWatch(w http.ResponseWriter, q *request) error {
	matches, err := q.parseSelectors()
	if err != nil {
		return err
	}
	bookmarks, _ := strconv.ParseBool(q.query.Get("allowWatchBookmarks"))
	initial, _ := strconv.ParseBool(q.query.Get("sendInitialEvents"))
	from := q.query.Get("resourceVersion")
	version, err := strconv.ParseUint(from, 10, 64)
	if err != nil && from != "" {
		return apierrors.NewBadRequest("invalid resource version " + strconv.Quote(from))
	}

	wa := &watcher{
		request: q, store: s.store, restored: s.nextRestore(), matches: matches, bookmarks: bookmarks, sentVersion: version,
		out: json.NewEncoder(w), flush: http.NewResponseController(w).Flush,
	}
	w.Header().Set("Content-Type", q.format.contentType())
	w.Header().Set("Cache-Control", "no-cache, private")
	w.WriteHeader(http.StatusOK)

	if version == 0 || initial {
		wa.sendInitialEvents(initial)
	}
	wa.run(wa.timeoutContext())
	return nil
}

// timeoutContext returns the request's context, limited by the client's timeoutSeconds.
func (w *watcher) timeoutContext() (context.Context, context.CancelFunc) {
	seconds, _ := strconv.Atoi(w.query.Get("timeoutSeconds"))
	if seconds <= 0 {
		return context.WithCancel(w.http.Context())
	}
	return context.WithTimeout(w.http.Context(), time.Duration(seconds)*time.Second)
}

// sendInitialEvents sends the current objects as ADDED.
func (w *watcher) sendInitialEvents(endBookmark bool) {
	all, version := w.store.listStored(w.res, w.namespace)
	for _, e := range all {
		if w.matches(e.object) {
			w.send(watch.Added, e)
		}
	}
	w.sentVersion = version
	if endBookmark && w.bookmarks {
		w.sendBookmark(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	}
}

func (w *watcher) run(ctx context.Context, cancel context.CancelFunc) {
	defer cancel()
	idle := time.NewTicker(bookmarkInterval)
	defer idle.Stop()
	for {
		changes, next, ok := w.store.changesSince(w.sentVersion)
		if !ok {
			w.sendExpired()
			return
		}
		for _, c := range changes {
			w.sendChange(c)
			w.sentVersion = c.version
		}
		if w.flush() != nil {
			return
		}
		select {
		case <-next:
		case <-w.restored:
			return
		case <-idle.C:
			w.sendBookmark(nil)
		case <-ctx.Done():
			w.sendBookmark(nil)
			return
		}
	}
}

// sendChange sends a change as the selector sees it: an object that starts to match is added, and an object that stops matching
// is deleted.
func (w *watcher) sendChange(c change) {
	if c.res != w.res || (w.namespace != "" && c.after.object.GetNamespace() != w.namespace) {
		return
	}
	matchesNow, matchedBefore := w.matches(c.after.object), c.before != nil && w.matches(c.before.object)
	switch {
	case c.kind == watch.Deleted:
		if matchedBefore {
			w.send(watch.Deleted, c.after)
		}
	case matchesNow && matchedBefore:
		w.send(watch.Modified, c.after)
	case matchesNow:
		w.send(watch.Added, c.after)
	case matchedBefore:
		w.send(watch.Deleted, c.after)
	}
}

func (w *watcher) send(kind watch.EventType, e *storedObject) {
	w.out.Encode(watchEvent{Type: kind, Object: w.encodeObject(e)}) // a broken connection shows at flush
}

// sendBookmark sends the watch's current version, if the client allows bookmarks.
func (w *watcher) sendBookmark(annotations map[string]string) {
	if !w.bookmarks {
		return
	}
	o := w.res.newObject()
	o.GetObjectKind().SetGroupVersionKind(w.res.groupVersionKind())
	o.SetResourceVersion(strconv.FormatUint(w.sentVersion, 10))
	o.SetAnnotations(annotations)
	w.send(watch.Bookmark, &storedObject{object: o})
	w.flush()
}

// sendExpired ends a watch whose version is no longer in the history.
func (w *watcher) sendExpired() {
	status := apierrors.NewResourceExpired("too old resource version: " + strconv.FormatUint(w.sentVersion, 10)).Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	w.out.Encode(watchEvent{Type: watch.Error, Object: mustMarshal(status)})
	w.flush()
}

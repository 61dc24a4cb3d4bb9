package imagecache

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// origin is an image server that can be made to misbehave.
type origin struct {
	*httptest.Server
	mu          sync.Mutex
	body        []byte
	etag        string
	modified    time.Time
	down        bool
	noRanges    bool
	cutAfter    []int         // byte counts at which the next responses break off
	gate        chan struct{} // a response needs one token per 100 kB
	rawResponse func(net io.Writer)
	requests    []*http.Request
}

func newOrigin(t *testing.T, size int) *origin {
	t.Helper()
	o := &origin{body: randomBytes(size, 1), etag: `"one"`}
	o.Server = httptest.NewUnstartedServer(o)
	o.Server.Config.ErrorLog = log.New(io.Discard, "", 0)
	o.Server.Start()
	t.Cleanup(o.Server.CloseClientConnections)
	t.Cleanup(o.Server.Close)
	return o
}

// randomBytes returns incompressible data that depends only on seed.
func randomBytes(size int, seed int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(seed)}).Read(b)
	return b
}

func (o *origin) imageURL() string { return o.URL + "/image/metal-amd64.raw.zst" }

func (o *origin) update(change func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
}

func (o *origin) getRequests() (all []*http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.requests {
		if r.Method == http.MethodGet {
			all = append(all, r)
		}
	}
	return all
}

func (o *origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	o.requests = append(o.requests, r.Clone(context.Background()))
	body, etag, modified, raw, gate := o.body, o.etag, o.modified, o.rawResponse, o.gate
	stop := -1
	if len(o.cutAfter) > 0 && r.Method == http.MethodGet {
		stop, o.cutAfter = o.cutAfter[0], o.cutAfter[1:]
	}

	if o.noRanges {
		r.Header.Del("Range")
	}
	down := o.down
	o.mu.Unlock()

	switch {
	case down:
		http.Error(w, "down for maintenance", http.StatusServiceUnavailable)
		return
	case raw != nil:
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			raw(conn)
			conn.Close()
		}
		return
	}

	if etag != "" {
		w.Header().Set("ETag", etag)
	}
	w.Header().Set("Content-Type", "application/zstd")
	http.ServeContent(&throttledWriter{ResponseWriter: w, ctx: r.Context(), cutAfter: stop, gate: gate}, r, "", modified, bytes.NewReader(body))
}

// throttledWriter waits for a token from gate every 100 kB, and aborts the response after cutAfter bytes.
type throttledWriter struct {
	http.ResponseWriter
	ctx        context.Context
	cutAfter   int
	gate       chan struct{}
	sinceToken int
}

func (w *throttledWriter) Write(p []byte) (int, error) {
	if w.cutAfter >= 0 && len(p) >= w.cutAfter {
		w.ResponseWriter.Write(p[:w.cutAfter])
		w.ResponseWriter.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}
	w.cutAfter -= len(p)
	if w.sinceToken += len(p); w.gate != nil && w.sinceToken > 100_000 {
		w.sinceToken = 0
		w.ResponseWriter.(http.Flusher).Flush()
		select {
		case <-w.gate:
		case <-w.ctx.Done():
		}
	}
	return w.ResponseWriter.Write(p)
}

// testCache is a running Cache with an HTTP server.
type testCache struct {
	*Cache
	server *httptest.Server
	stop   func()
}

// startCache runs a cache in dir until the test ends or stop is called.
func startCache(t *testing.T, dir string, change ...func(*Cache)) *testCache {
	t.Helper()
	c := New(Options{Dir: dir, MaxBytes: 100e6, Client: &http.Client{}, Key: []byte("key"), Log: slog.New(slog.DiscardHandler)})
	c.timings.backoff, c.timings.maxAttempts, c.timings.errorTTL, c.timings.revalidateInterval = time.Millisecond, 3, 0, 0
	for _, f := range change {
		f(c)
	}
	mux := http.NewServeMux()
	mux.Handle(Route, c)
	r := &testCache{Cache: c, server: httptest.NewServer(mux)}
	c.Options.URL = r.server.URL
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() { c.Run(ctx) })
	r.stop = sync.OnceFunc(func() {
		cancel()
		r.server.CloseClientConnections()
		r.server.Close()
		run.Wait()
	})
	t.Cleanup(r.stop)
	return r
}

// get downloads an image as a server would. It returns an error if the connection is cut.
func (c *testCache) get(source, sum string, header ...string) (resp *http.Response, body []byte, err error) {
	req, err := http.NewRequest(http.MethodGet, c.Cache.URL(source, sum), nil)
	if err != nil {
		return nil, nil, err
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err = http.DefaultClient.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return resp, body, err
}

func (c *testCache) assertServes(t *testing.T, source, sum string, want []byte) {
	t.Helper()
	resp, body, err := c.get(source, sum)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK || !bytes.Equal(body, want) {
		t.Fatalf("status %s, %d bytes, want %d: %.200s", resp.Status, len(body), len(want), body)
	}
}

// waitForIdle waits until a cached image is neither read nor fetched, and returns it.
func (c *testCache) waitForIdle(t *testing.T, source string) *image {
	t.Helper()
	c.mu.Lock()
	img := c.images[c.key(imageRef{source: source})]
	c.mu.Unlock()
	waitUntil(t, "an image to be let go", func() bool { _, idle, _ := img.usage(); return idle })
	return img
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !ok(); {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain for " + what)
		}
		<-time.After(2 * time.Millisecond)
	}
}

func listFiles(t *testing.T, dir string) (names []string, bytes int64) {
	t.Helper()
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed in the meantime
		}
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, e.Name())
		bytes += info.Size()
	}
	return names, bytes
}

// assertError checks that err has the given kind, has a hint, and contains the words.
func assertError(t *testing.T, err error, kind fleet.Kind, words ...string) {
	t.Helper()
	if fleet.KindOf(err) != kind || fleet.HintOf(err) == "" {
		t.Errorf("%v is %s, want %s; hint %q", err, fleet.KindOf(err), kind, fleet.HintOf(err))
	}
	for _, w := range words {
		if err == nil || !bytes.Contains([]byte(err.Error()), []byte(w)) {
			t.Errorf("%v: want %q in it", err, w)
		}
	}
}

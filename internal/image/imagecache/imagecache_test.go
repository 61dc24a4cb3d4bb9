package imagecache

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func sha256Hex(b []byte) string { return fmt.Sprintf("%x", sha256.Sum256(b)) }

func TestAHundredMachinesAreOneDownload(t *testing.T) {
	tier.Race(t)
	o := newOrigin(t, 3_000_000)
	c := startCache(t, t.TempDir())
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			resp, body, err := c.get(o.imageURL(), "")
			if err != nil || resp.StatusCode != http.StatusOK || !bytes.Equal(body, o.body) {
				t.Errorf("%v, %d bytes", err, len(body))
			}
		})
	}
	all.Wait()
	if n := len(o.getRequests()); n != 1 {
		t.Errorf("it was fetched %d times", n)
	}
}

func TestAnImageIsServedWhileItIsStillFetched(t *testing.T) {
	tier.Race(t)
	o := newOrigin(t, 1_000_000)
	o.gate = make(chan struct{})
	c := startCache(t, t.TempDir())
	resp, err := http.Get(c.Cache.URL(o.imageURL(), ""))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if resp.ContentLength != 1_000_000 || resp.Header.Get("Accept-Ranges") != "bytes" {
		t.Fatalf("length %d, headers %v", resp.ContentLength, resp.Header)
	}
	first := make([]byte, 50_000) // while the source is paused
	if _, err := io.ReadFull(resp.Body, first); err != nil || !bytes.Equal(first, o.body[:50_000]) {
		t.Fatal("it is not served before it is there:", err)
	}

	tail := make(chan []byte, 1)
	go func() {
		_, body, _ := c.get(o.imageURL(), "", "Range", "bytes=999000-")
		tail <- body
	}()
	close(o.gate)
	rest, err := io.ReadAll(resp.Body)
	if err != nil || !bytes.Equal(rest, o.body[50_000:]) {
		t.Errorf("the rest: %d bytes, %v", len(rest), err)
	}

	if got := <-tail; !bytes.Equal(got, o.body[999_000:]) {
		t.Errorf("a range of what had not come yet: %d bytes", len(got))
	}
}

func TestACutLinkIsResumed(t *testing.T) {
	for _, tc := range []struct {
		why      string
		noRanges bool
		etag     string
		modified time.Time
		breaks   []int
	}{
		{"at several places", false, `"one"`, time.Time{}, []int{400_000, 1, 0, 700_000, 99_999}},
		{"at a source that knows the time only", false, "", time.Unix(1e9, 0), []int{400_000}},
		{"at a source that knows no ranges", true, `"one"`, time.Time{}, []int{400_000, 600_000}},
		{"at a source that has neither", false, "", time.Time{}, []int{400_000, 1_400_000}},
		{"before the first byte", false, `"one"`, time.Time{}, []int{0, 0}},
		{"before the last byte", false, `"one"`, time.Time{}, []int{1_999_999}},
	} {
		t.Run(tc.why, func(t *testing.T) {
			o := newOrigin(t, 2_000_000)
			o.noRanges, o.cutAfter, o.etag, o.modified = tc.noRanges, tc.breaks, tc.etag, tc.modified
			c := startCache(t, t.TempDir())
			c.assertServes(t, o.imageURL(), "", o.body)
			all := o.getRequests()
			if len(all) != len(tc.breaks)+1 {
				t.Errorf("%d requests", len(all))
			}
			if last := all[len(all)-1]; !tc.noRanges && tc.etag != "" && tc.breaks[0] > 0 && (last.Header.Get("Range") == "" || last.Header.Get("If-Range") == "") {
				t.Errorf("the last one was for %q of %q", last.Header.Get("Range"), last.Header.Get("If-Range"))
			}
		})
	}
}

func TestTwoFilesOfOneAddressAreNeverMixed(t *testing.T) {
	o := newOrigin(t, 2_000_000)
	o.cutAfter = []int{800_000}
	first, second := o.body, randomBytes(2_000_000, 2)
	c := startCache(t, t.TempDir(), func(c *Cache) { c.timings.backoff = 50 * time.Millisecond })
	resp, err := http.Get(c.Cache.URL(o.imageURL(), ""))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	begun := make([]byte, 100_000)
	if _, err := io.ReadFull(resp.Body, begun); err != nil {
		t.Fatal(err)
	}
	o.update(func() { o.body, o.etag = second, `"two"` })
	rest, err := io.ReadAll(resp.Body)
	if err == nil || !bytes.HasPrefix(first, append(begun, rest...)) {
		t.Fatalf("a reader of the first file got %d more bytes and %v", len(rest), err)
	}
	again, body, err := c.get(o.imageURL(), "", "Range", "bytes=100000-", "If-Range", resp.Header.Get("ETag"))
	if err != nil || again.StatusCode != http.StatusOK || !bytes.Equal(body, second) {
		t.Errorf("going on with the first one: %v, %s, %d bytes", err, again.Status, len(body))
	}
}

func TestABadSourceNeverYieldsACompleteImage(t *testing.T) {
	body := randomBytes(300_000, 1)
	answer := func(head string, n int) func(io.Writer) {
		return func(w io.Writer) { fmt.Fprintf(w, "HTTP/1.1 200 OK\r\n%s\r\n%s", head, body[:n]) }
	}
	for _, tc := range []struct {
		why, sum string
		raw      func(io.Writer)
		kind     fleet.Kind // "" for success
		words    string
	}{
		{"less than it says", "", answer("Content-Length: 400000\r\n", 300_000), fleet.Unavailable, "unexpected EOF"},
		{"nothing", "", answer("Content-Length: 0\r\n", 0), fleet.Refused, "is empty"},
		{"no length", "", answer("Connection: close\r\n", 300_000), fleet.Invalid, "does not report its size"},
		{"no length, but a checksum", sha256Hex(body), answer("Connection: close\r\n", 300_000), "", ""},
		{"no length, cut short, and a checksum", sha256Hex(body), answer("Connection: close\r\n", 200_000), fleet.Refused, "has checksum " + sha256Hex(body[:200_000])},
		{"another length, shorter than the file", sha256Hex(body), answer("Content-Length: 200000\r\n", 300_000), fleet.Refused, "expected " + sha256Hex(body)},
		{"another file than the checksum's", sha256Hex([]byte("x")), answer("Content-Length: 300000\r\n", 300_000), fleet.Refused, "has checksum " + sha256Hex(body)},
		{"not HTTP", "", func(w io.Writer) { w.Write(body[:100]) }, fleet.Unavailable, "malformed HTTP"},
		{"no such file", "", func(w io.Writer) { io.WriteString(w, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n") }, fleet.NotFound, "404 Not Found"},
		{"a login", "", func(w io.Writer) { io.WriteString(w, "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n") }, fleet.Forbidden, "403"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			o := newOrigin(t, 1)
			o.rawResponse = tc.raw
			dir := t.TempDir()
			c := startCache(t, dir, func(c *Cache) {
				c.timings.errorTTL = time.Minute
				c.Client.Transport = &http.Transport{DisableKeepAlives: true} // otherwise it logs the bytes after a response
			})
			resp, got, err := c.get(o.imageURL(), tc.sum)
			if tc.kind == "" {
				if err != nil || !bytes.Equal(got, body) {
					t.Errorf("%v, %d bytes", err, len(got))
				}
				return
			}
			if err == nil && resp.StatusCode == http.StatusOK {
				t.Errorf("a machine got %d bytes as a whole image", len(got))
			}
			img := newImage(dir, "") // the same error is reported again
			c.mu.Lock()
			if kept := c.images[c.key(imageRef{o.imageURL(), tc.sum})]; kept != nil {
				img = kept
			}
			c.mu.Unlock()
			if tc.kind != fleet.Refused {
				img.mu.Lock()
				why := img.err
				img.mu.Unlock()
				assertError(t, why, tc.kind, tc.words)
			} else if text := string(got); err == nil && !strings.Contains(text, tc.words) {
				t.Errorf("%q, want %q in it", text, tc.words)
			}
			if names, _ := listFiles(t, dir); tc.kind == fleet.Refused && len(names) > 0 {
				t.Errorf("what is wrong is kept: %v", names)
			}
		})
	}
}

// Prepare may return before the checksum is known to be wrong. An install then learns it from the server's error or from its next request.
func TestAWrongChecksumIsReported(t *testing.T) {
	o := newOrigin(t, 1000)
	c := startCache(t, t.TempDir())
	waitUntil(t, "the checksum to be seen", func() bool {
		err := c.Prepare(t.Context(), o.imageURL(), strings.Repeat("0", 64))
		return fleet.KindOf(err) == fleet.Refused && strings.Contains(err.Error(), "has checksum "+sha256Hex(o.body))
	})
}

func TestADownloadResumesAfterARestart(t *testing.T) {
	tier.Race(t)
	o := newOrigin(t, 2_000_000)
	o.gate = make(chan struct{}, 100)
	for range 10 {
		o.gate <- struct{}{}
	}

	dir := t.TempDir()
	c := startCache(t, dir, func(c *Cache) { c.timings.maxAttempts = 1 })
	resp, err := http.Get(c.Cache.URL(o.imageURL(), ""))
	if err != nil {
		t.Fatal(err)
	}

	had := make([]byte, 500_000)
	if _, err := io.ReadFull(resp.Body, had); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	img := c.images[c.key(imageRef{o.imageURL(), ""})]
	c.mu.Unlock()
	img.mu.Lock()
	f := img.meta // as a later sync would have recorded
	img.mu.Unlock()
	f.Synced = 500_000
	c.stop()
	resp.Body.Close()

	if err := img.saveMetadata(f); err != nil {
		t.Fatal(err)
	}
	o.update(func() { o.gate = nil })
	before := len(o.getRequests())
	c = startCache(t, dir)
	again, body, err := c.get(o.imageURL(), "", "Range", "bytes=500000-", "If-Range", resp.Header.Get("ETag"))
	if err != nil || again.StatusCode != http.StatusPartialContent || !bytes.Equal(append(had, body...), o.body) {
		t.Fatalf("the machine could not go on: %v, %s, %d bytes", err, again.Status, len(body))
	}

	all := o.getRequests()[before:]
	if len(all) != 1 || all[0].Header.Get("Range") != "bytes=500000-" {
		t.Errorf("the source was asked %d times, for %q", len(all), all[0].Header.Get("Range"))
	}
	c.stop()
	o.update(func() { o.down = true })
	c = startCache(t, dir)
	c.assertServes(t, o.imageURL(), "", o.body)
}

func TestAPartialFileOfAChangedSourceIsDiscarded(t *testing.T) {
	for _, tc := range []struct {
		why    string
		change func(o *origin)
	}{
		{"another ETag", func(o *origin) { o.etag = `"two"` }},
		{"another ETag, and no ranges", func(o *origin) { o.etag, o.noRanges = `"two"`, true }},
		{"no ETag any more, and another length", func(o *origin) { o.etag, o.body = "", randomBytes(1_500_000, 2) }},
		{"shorter than the half", func(o *origin) { o.etag, o.body = `"two"`, randomBytes(300_000, 2) }},
	} {
		t.Run(tc.why, func(t *testing.T) {
			o := newOrigin(t, 2_000_000)
			dir := t.TempDir()
			writePartialImage(t, dir, o, 600_000)
			tc.change(o)
			if o.body[0] == randomBytes(1, 1)[0] {
				o.body = randomBytes(len(o.body), 3)
			}
			c := startCache(t, dir)
			c.assertServes(t, o.imageURL(), "", o.body)
		})
	}
}

// writePartialImage leaves the first n bytes of an image in dir, as a crash would.
func writePartialImage(t *testing.T, dir string, o *origin, n int) {
	t.Helper()
	img := newImage(dir, (&Cache{}).key(imageRef{o.imageURL(), ""}))
	if err := os.WriteFile(img.partialPath(), o.body[:n], 0o600); err != nil {
		t.Fatal(err)
	}
	if err := img.saveMetadata(metadata{LocalETag: "m", Size: int64(len(o.body)), ETag: o.etag, Synced: int64(n)}); err != nil {
		t.Fatal(err)
	}
}

func TestAPowerFailureLeavesNoWrongBytes(t *testing.T) {
	o := newOrigin(t, 2_000_000)
	dir := t.TempDir()
	writePartialImage(t, dir, o, 600_000)
	parts, err := filepath.Glob(filepath.Join(dir, "*.part"))
	if err != nil || len(parts) != 1 {
		t.Fatal(parts, err)
	}
	f, err := os.OpenFile(parts[0], os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.Write(make([]byte, 900_000)) // the size reached the disk, but the data did not
	f.Close()
	c := startCache(t, dir)
	c.assertServes(t, o.imageURL(), noChecksum, o.body)
	c.stop()

	whole, err := filepath.Glob(filepath.Join(dir, "*.image"))
	if err != nil || len(whole) != 1 {
		t.Fatal(whole, err)
	}
	f, err = os.OpenFile(whole[0], os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.WriteAt([]byte("something else"), 1_000_000)
	f.Close()
	c = startCache(t, dir)
	c.assertServes(t, o.imageURL(), noChecksum, o.body)
}

const noChecksum = ""

func TestACachedImageIsServedWhileItsSourceIsDown(t *testing.T) {
	o := newOrigin(t, 100_000)
	c := startCache(t, t.TempDir())
	c.assertServes(t, o.imageURL(), "", o.body)
	o.update(func() { o.down = true })
	c.assertServes(t, o.imageURL(), "", o.body)
	if err := c.Prepare(t.Context(), o.imageURL(), ""); err != nil {
		t.Error(err)
	}
	assertError(t, c.Prepare(t.Context(), o.URL+"/other.raw", ""), fleet.Unavailable, "503", "/other.raw")
	resp, body, err := c.get(o.URL+"/other.raw", "")
	if err != nil || resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" {
		t.Errorf("%v %s %s", err, resp.Status, body)
	}
	o.update(func() { o.down = false })
	c.assertServes(t, o.URL+"/other.raw", "", o.body)
}

func TestADeletedOrTruncatedImageIsFetchedAgain(t *testing.T) {
	for why, damage := range map[string]func(dir, file string) error{
		"deleted":               func(_, file string) error { return os.Remove(file) },
		"cut":                   func(_, file string) error { return os.Truncate(file, 70_000) },
		"its folder is gone":    func(dir, _ string) error { return os.RemoveAll(dir) },
		"cut to nothing at all": func(_, file string) error { return os.Truncate(file, 0) },
	} {
		t.Run(why, func(t *testing.T) {
			o := newOrigin(t, 100_000)
			dir := t.TempDir()
			c := startCache(t, dir)
			c.assertServes(t, o.imageURL(), "", o.body)
			img := c.waitForIdle(t, o.imageURL())
			if err := damage(dir, img.finalPath()); err != nil {
				t.Fatal(err)
			}
			c.assertServes(t, o.imageURL(), "", o.body)
			c.assertServes(t, o.imageURL(), "", o.body)
			if n := len(o.getRequests()); n != 2 {
				t.Errorf("it was fetched %d times", n)
			}
		})
	}
}

func TestAReplacedFileIsSeenBeforeTheNextInstall(t *testing.T) {
	o := newOrigin(t, 100_000)
	c := startCache(t, t.TempDir())
	c.assertServes(t, o.imageURL(), "", o.body)
	first, _, err := c.get(o.imageURL(), "")
	if err != nil {
		t.Fatal(err)
	}
	o.update(func() { o.body, o.etag = randomBytes(100_000, 2), `"two"` })
	resp, body, err := c.get(o.imageURL(), "", "Range", "bytes=50-99", "If-Range", first.Header.Get("ETag"))
	if err != nil || resp.StatusCode != http.StatusPartialContent || !bytes.Equal(body, randomBytes(100_000, 1)[50:100]) {
		t.Errorf("who has begun the first one cannot go on: %v %s", err, resp.Status)
	}
	if err := c.Prepare(t.Context(), o.imageURL(), ""); err != nil {
		t.Fatal(err)
	}
	c.assertServes(t, o.imageURL(), "", o.body)
	if len(o.getRequests()) != 2 {
		t.Errorf("%d downloads", len(o.getRequests()))
	}
}

func TestAddressesHoldTheirSource(t *testing.T) {
	c := New(Options{Dir: t.TempDir(), URL: "https://manager.example.com", Key: []byte("key"), Log: slog.New(slog.DiscardHandler)})
	for _, tc := range []struct{ source, sum, end string }{
		{"https://factory.talos.dev/image/37ab/v1.14.1/metal-amd64.raw.zst", "", "/https/factory.talos.dev/image/37ab/v1.14.1/metal-amd64.raw.zst"},
		{"http://10.0.0.1:8080/a.raw", sha256Hex(nil), "/" + sha256Hex(nil) + "/http/10.0.0.1:8080/a.raw"},
		{"https://me:pass@example.org/a.raw.xz?key=1", "", "/a.raw.xz"},
		{"https://example.org/a//../b%20c.raw.gz", sha256Hex(nil), "/b_c.raw.gz"},
		{"https://[2001:db8::1]/a.raw", "", "/a.raw"},
		{"https://example.org", "", "/image"},
	} {
		address := c.URL(tc.source, tc.sum)
		var got imageRef
		mux := http.NewServeMux()
		mux.HandleFunc(Route, func(_ http.ResponseWriter, r *http.Request) {
			got, _ = c.decodeSignedPath(r.PathValue("signature"), r.PathValue("source"))
		})
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, address, nil))
		if w.Code != http.StatusOK || got.source != tc.source || got.sum != tc.sum || !strings.HasSuffix(address, tc.end) || strings.Contains(address, "pass") {
			t.Errorf("%s: %s became %+v (%d)", tc.source, address, got, w.Code)
		}
	}
}

func TestOnlySignedURLsAreServed(t *testing.T) {
	o := newOrigin(t, 1000)
	c := startCache(t, t.TempDir())
	good := c.Cache.URL(o.imageURL(), "")
	if !strings.HasSuffix(good, "/metal-amd64.raw.zst") || good != c.Cache.URL(o.imageURL(), "") {
		t.Errorf("%s", good)
	}

	other := New(Options{Dir: t.TempDir(), URL: c.Options.URL, Key: []byte("another"), Log: c.Log})
	signature := strings.Split(good, "/")[4]
	for why, address := range map[string]string{
		"another key":       other.URL(o.imageURL(), ""),
		"another signature": strings.Replace(good, signature, strings.Repeat("0", 32), 1),
		"another source":    strings.Replace(good, "metal-amd64", "secret", 1),
		"another checksum":  strings.Replace(good, "/http/", "/"+sha256Hex(nil)+"/http/", 1),
		"no signature":      strings.Replace(good, signature+"/", "", 1),
	} {
		resp, err := http.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound {
			t.Errorf("%s: %s", why, resp.Status)
		}
	}

	if len(o.getRequests()) > 0 {
		t.Error("something was fetched for them")
	}
	if resp, err := http.Head(good); err != nil || resp.ContentLength != 1000 {
		t.Errorf("%v, length %d", err, resp.ContentLength)
	}

	if resp, err := http.Post(good, "text/plain", nil); err != nil || resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("%v, %s", err, resp.Status)
	}
}

func TestThePasswordOfASourceIsNeverShown(t *testing.T) {
	w := imageRef{source: "https://me:pass@example.org/a.raw.zst?sig=key"}
	if w.String() != "https://example.org/a.raw.zst" {
		t.Error(w.String())
	}
	c := startCache(t, t.TempDir())
	if shown := fleet.RedactURL(c.Cache.URL(w.source, "")); !strings.HasSuffix(shown, "/base64/.../a.raw.zst") {
		t.Errorf("our address for it is shown as %s", shown)
	}
	err := c.Prepare(t.Context(), "http://me:pass@127.0.0.1:1/a.raw.zst?sig=key", "")
	assertError(t, err, fleet.Unavailable, "http://127.0.0.1:1/a.raw.zst")
	if text := err.Error(); strings.Contains(text, "pass") || strings.Contains(text, "key") {
		t.Error(text)
	}
}

func TestConnectionsAreBounded(t *testing.T) {
	g := connLimiter{maxTotal: maxReaders, perClient: map[string]int{}}
	for range maxReadersPerClient {
		if !g.tryAcquire("a") {
			t.Fatal("refused too early")
		}
	}

	if g.tryAcquire("a") {
		t.Error("one address takes all")
	}
	n := maxReadersPerClient
	for ; g.tryAcquire(fmt.Sprint(n)); n++ {
	}

	if n != maxReaders {
		t.Errorf("%d at once", n)
	}
	g.release("a")
	if !g.tryAcquire("a") {
		t.Error("nothing comes free")
	}

	c := New(Options{Dir: t.TempDir(), Key: []byte("key"), Log: startCache(t, t.TempDir()).Log})
	c.limiter.total = maxReaders
	mux := http.NewServeMux()
	mux.Handle(Route, c)
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, c.URL("http://example.org/a.raw", ""), nil))

	if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
		t.Errorf("%d %v", w.Code, w.Header())
	}
}

package mirror_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/crane"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/image/imagecache"
	"github.com/talos-manager/talos-manager/internal/image/mirror"
)

// upstream is a test registry that counts requests for layers.
type upstream struct {
	*httptest.Server
	layers atomic.Int64
	down   atomic.Bool
	login  string // required user:password, if any
}

func newUpstream(t *testing.T) *upstream {
	u := &upstream{}
	all := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	u.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		switch {
		case u.down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		case u.login != "" && r.Method != http.MethodPut && r.Method != http.MethodPost && r.Method != http.MethodPatch && user+":"+password != u.login:
			w.Header().Set("WWW-Authenticate", `Basic realm="images"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		case r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/"):
			u.layers.Add(1)
		}
		all.ServeHTTP(w, r)
	}))
	t.Cleanup(u.Close)
	return u
}

// push uploads a random image and returns its digest.
func (u *upstream) push(t *testing.T, image string, layers int64) string {
	t.Helper()
	img, err := random.Image(200_000, layers)
	if err != nil {
		t.Fatal(err)
	}
	ref, err := name.ParseReference(strings.TrimPrefix(u.URL, "http://") + "/" + image)
	if err != nil {
		t.Fatal(err)
	}
	login := u.login
	u.login = ""
	defer func() { u.login = login }()
	if err := remote.Write(ref, img); err != nil {
		t.Fatal(err)
	}
	digest, err := img.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return digest.String()
}

type testMirror struct {
	*httptest.Server
	mirror     *mirror.Mirror
	stop       func()
	hoursAhead atomic.Int64 // added to the clock
}

type options struct {
	dir, logins string
	registries  []string
	bytes       int64
	tries       int // attempts per file; 0 means one
	denyAll     bool
	transport   http.RoundTripper // overrides the default
}

func startMirror(t *testing.T, o options) *testMirror {
	t.Helper()
	s, quiet := &testMirror{}, slog.New(slog.DiscardHandler)
	settings := mirror.Options{
		Dir: o.dir, Transport: http.DefaultTransport, Log: quiet, IsAllowed: func(context.Context, netip.Addr) bool { return !o.denyAll },
		Now: func() time.Time { return time.Now().Add(time.Duration(s.hoursAhead.Load()) * time.Hour) },
	}
	if o.transport != nil {
		settings.Transport = o.transport
	}
	for _, text := range o.registries {
		r, err := mirror.ParseRegistry(text)
		if err != nil {
			t.Fatal(err)
		}
		settings.Registries = append(settings.Registries, r)
	}
	var err error
	if o.logins != "" {
		if settings.Logins, err = mirror.OpenLogins(o.logins, quiet); err != nil {
			t.Fatal(err)
		}
	}
	if s.mirror, err = mirror.New(settings); err != nil {
		t.Fatal(err)
	}
	o.bytes, o.tries = cmp.Or(o.bytes, 1<<30), cmp.Or(o.tries, 1)
	files := imagecache.New(imagecache.Options{
		Dir: filepath.Join(o.dir, "files"), MaxBytes: o.bytes, Client: s.mirror.Client(), Log: quiet, MaxAttempts: o.tries,
		KeyByChecksum: true, OnFetched: s.mirror.RecordFetch, IsPermanent: mirror.IsUnreachable,
	})
	s.mirror.Files = files

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.mirror.Run(ctx) })
	running.Go(func() { files.Run(ctx) })
	s.Server = httptest.NewServer(s.mirror)
	s.stop = sync.OnceFunc(func() {
		s.Close()
		cancel()
		running.Wait()
	})
	t.Cleanup(s.stop)
	return s
}

// host returns the host:port to put before an image name.
func (m *testMirror) host() string { return strings.TrimPrefix(m.URL, "http://") }

// pull downloads an image with all its layers, as crane does, and returns its digest.
func (m *testMirror) pull(image string) (string, error) {
	pulled, err := crane.Pull(m.host() + "/" + image)
	if err != nil {
		return "", err
	}
	layers, err := pulled.Layers()
	if err != nil {
		return "", err
	}
	for _, l := range layers {
		r, err := l.Compressed()
		if err != nil {
			return "", err
		}
		_, err = io.Copy(io.Discard, r) // reading verifies the checksum
		if err := errors.Join(err, r.Close()); err != nil {
			return "", err
		}
	}
	d, err := pulled.Digest()
	return d.String(), err
}

func TestAHundredNodesAreOneDownloadOfAnImage(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	want := u.push(t, "owner/app:v1", 3)
	s := startMirror(t, options{dir: t.TempDir(), registries: []string{"ghcr.io=" + u.URL}})
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			if got, err := s.pull("ghcr.io/owner/app:v1"); got != want {
				t.Errorf("got %s, %v", got, err)
			}
		})
	}
	all.Wait()
	if n := u.layers.Load(); n != 3 {
		t.Errorf("the registry gave %d files", n)
	}
	status := s.mirror.Status()
	if len(status.Images) != 1 || status.Images[0].Name != "ghcr.io/owner/app" || status.Images[0].Tags[0] != "v1" || status.Given < 99*status.Fetched || status.Fetched < 600_000 {
		t.Errorf("it says %+v", status)
	}
}

func TestImagesAreServedWhileTheirRegistryIsDown(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	u, dir := newUpstream(t), t.TempDir()
	want := u.push(t, "owner/app:v1", 1)
	o := options{dir: dir, registries: []string{"ghcr.io=" + u.URL}}
	s := startMirror(t, o)
	if _, err := s.pull("ghcr.io/owner/app:v1"); err != nil {
		t.Fatal(err)
	}
	s.stop()
	u.down.Store(true)
	s = startMirror(t, o) // the catalog must survive a restart
	s.hoursAhead.Store(24)
	if got, err := s.pull("ghcr.io/owner/app:v1"); got != want {
		t.Errorf("got %s, %v", got, err)
	}
	if _, err := s.pull("ghcr.io/owner/other:v1"); err == nil || !strings.Contains(err.Error(), "ghcr.io returned 503") {
		t.Errorf("an image that was never here: %v", err)
	}
}

func TestATagThatWasMovedIsTheNewImage(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	u.push(t, "owner/app:latest", 1)
	s := startMirror(t, options{dir: t.TempDir(), registries: []string{"ghcr.io=" + u.URL}})
	if _, err := s.pull("ghcr.io/owner/app:latest"); err != nil {
		t.Fatal(err)
	}
	want := u.push(t, "owner/app:latest", 1)
	s.hoursAhead.Store(1)
	if got, err := s.pull("ghcr.io/owner/app:latest"); got != want {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestAPrivateImageNeedsTheLoginOfTheFile(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	want := u.push(t, "owner/app:v1", 1)
	u.login = "robot:secret"
	file := filepath.Join(t.TempDir(), "config.json")
	write := func(host, user string, age time.Duration) {
		text, err := json.Marshal(map[string]any{"auths": map[string]any{host: map[string]string{"username": user, "password": "secret"}}})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.WriteFile(file, text, 0o600), os.Chtimes(file, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
	}
	write("ghcr.io", "somebody", time.Hour)
	s := startMirror(t, options{dir: t.TempDir(), logins: file, registries: []string{"ghcr.io=" + u.URL}})
	if _, err := s.pull("ghcr.io/owner/app:v1"); err == nil || !strings.Contains(err.Error(), "see the mirror-logins setting") {
		t.Errorf("with a wrong login: %v", err)
	}
	if lacked := s.mirror.Status().Images[0].Lacked; !strings.Contains(lacked, "mirror-logins") {
		t.Errorf("the page says %q", lacked)
	}
	write("ghcr.io", "robot", time.Minute)
	if got, err := s.pull("ghcr.io/owner/app:v1"); got != want {
		t.Errorf("with the right login: got %s, %v", got, err)
	}
}

func TestTheLeastRecentlyUsedImageIsEvicted(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	s := startMirror(t, options{dir: t.TempDir(), registries: []string{"ghcr.io=" + u.URL}, bytes: 500_000})
	for i := range 5 {
		image := fmt.Sprintf("owner/app:v%d", i)
		want := u.push(t, image, 1)
		if got, err := s.pull("ghcr.io/" + image); got != want {
			t.Fatalf("%s: got %s, %v", image, got, err)
		}
		if on := s.mirror.Status().Bytes; on > 500_000 {
			t.Errorf("%d bytes are on disk", on)
		}
	}
}

func TestARejectedRequestGetsAReason(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	u.push(t, "owner/app:v1", 1)
	registries := []string{"ghcr.io=" + u.URL}
	s := startMirror(t, options{dir: t.TempDir(), registries: registries})
	closed := startMirror(t, options{dir: t.TempDir(), registries: registries, denyAll: true})
	for _, tc := range []struct {
		why    string
		from   *testMirror
		image  string
		status int
		want   string
	}{
		{"a stranger", closed, "ghcr.io/owner/app:v1", http.StatusForbidden, "mirror-from"},
		{"another registry", s, "quay.io/owner/app:v1", http.StatusNotFound, "quay.io is not in this registry cache's mirror-registries setting"},
		{"an image of Docker Hub", s, "nginx:1", http.StatusNotFound, "docker.io is not in this registry cache's mirror-registries setting"},
		{"an image that is not there", s, "ghcr.io/owner/app:v2", http.StatusNotFound, "not found in ghcr.io"},
	} {
		_, err := tc.from.pull(tc.image)
		said, ok := errors.AsType[*transport.Error](err)
		if !ok || said.StatusCode != tc.status || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v", tc.why, err)
		}
	}
	if all := closed.mirror.Status().Strangers; len(all) != 1 || all[0].Address != "127.0.0.1" || all[0].Requests == 0 {
		t.Errorf("the stranger is %+v", all)
	}
	if err := crane.Push(must(random.Image(10, 1)), s.host()+"/ghcr.io/owner/app:v3"); err == nil {
		t.Error("an image was pushed")
	}
	if tags, err := crane.ListTags(s.host() + "/ghcr.io/owner/app"); err != nil || len(tags) != 1 || tags[0] != "v1" {
		t.Errorf("tags are %v, %v", tags, err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestParseRegistry(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"docker.io": "https://registry-1.docker.io", " ghcr.io": "https://ghcr.io", "registry.example.com:5000": "https://registry.example.com:5000",
		"docker.io=http://10.0.0.5:5000/": "http://10.0.0.5:5000", "localhost:5000=http://localhost:5000": "http://localhost:5000",
		"": "", "https://ghcr.io": "", "nginx": "", "ghcr.io=ftp://x": "", "ghcr.io=https://harbor/v2/proxy": "", "ghcr.io=https://me:pass@harbor": "", "ghcr.io/owner": "",
	} {
		r, err := mirror.ParseRegistry(text)
		if r.URL != want || (err == nil) != (want != "") {
			t.Errorf("%q is %+v, %v", text, r, err)
		}
	}
}

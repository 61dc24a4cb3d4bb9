package chart

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/simulator/chartrepo"
)

const (
	mirrorURL = "http://mirror.invalid"
	publicURL = "http://203.0.113.7"
)

// newClient returns a client whose connections all end at handler, whatever their address.
func newClient(t *testing.T, handler http.Handler) *Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return New(mirrorURL, &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}})
}

// wantError also checks that err has a hint, and does not reveal the secret of these tests.
func wantError(t *testing.T, err error, kind fleet.Kind, text string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want %q", text)
	}
	got := err.Error() + "; " + fleet.HintOf(err)
	if fleet.KindOf(err) != kind || !strings.Contains(got, text) || fleet.HintOf(err) == "" {
		t.Errorf("got %s %q, want %s %q with a hint", fleet.KindOf(err), got, kind, text)
	}
	if strings.Contains(got, "hunter2") {
		t.Errorf("the error reveals a secret: %s", got)
	}
}

func TestBuiltinsComeFromTheMirrorAndRenderTheSameTwice(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("mirror.invalid/", chartrepo.New())
	c := newClient(t, mux)
	for _, b := range addon.Builtins() {
		archive, err := c.Fetch(t.Context(), b.Source)
		if err != nil || archive.Version != b.Source.Version {
			t.Fatalf("%s: version %q, %v", b.Name, archive.Version, err)
		}
		r := newRelease("")
		r.Defaults = b.Values(archive.Version, addon.Facts{Location: "fsn1", NetworkID: "7", PrivateTargets: true})
		first, second := mustRender(t, c, archive.Data, r), mustRender(t, c, archive.Data, r)
		if !reflect.DeepEqual(first, second) {
			t.Errorf("%s renders differently:\n%v\n%v", b.Name, first, second)
		}
	}
}

func TestFetchSelectsTheVersion(t *testing.T) {
	repository := chartrepo.New()
	repository.Add("hello", "10.0.0", nil)
	repository.Add("hello", "11.0.0-rc.1", nil)
	c := newClient(t, repository)
	for version, want := range map[string]string{"": "10.0.0", "v1.0.0": "1.0.0", "11.0.0-rc.1": "11.0.0-rc.1"} {
		got, err := c.Fetch(t.Context(), client.AddonSource{Repository: publicURL + "/", Chart: "hello", Version: version})
		if err != nil || got.Version != want {
			t.Errorf("version %q gives %q, %v; want %s", version, got.Version, err, want)
		}
	}

	source := client.AddonSource{Repository: publicURL, Chart: "hcloud-cloud-controller-manager", Version: "1.34.9"}
	_, err := c.Fetch(t.Context(), source)
	wantError(t, err, fleet.Invalid, "nearest versions: 1.30.1, 1.34.0, 1.35.0, 1.36.0")
}

func TestFetchExplainsABadRepository(t *testing.T) {
	serve := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) }
	}
	listing := func(fields string) http.Handler { return serve("entries: {hello: [{version: 1.0.0, " + fields + "}]}") }
	faulty := func(f chartrepo.Fault) http.Handler {
		r := chartrepo.New()
		r.SetFault(f)
		return r
	}
	private := httptest.NewServer(chartrepo.New())
	defer private.Close()
	redirect := http.RedirectHandler(private.URL+"/?key=hunter2", http.StatusFound)

	for _, tc := range []struct {
		why, url string
		handler  http.Handler
		kind     fleet.Kind
		want     string
	}{
		{"down", publicURL, faulty(chartrepo.Unavailable), fleet.Unavailable, "is unreachable"},
		{"replaced archive", publicURL, faulty(chartrepo.WrongDigest), fleet.Refused, "does not match the digest"},
		{"wrong path", publicURL + "/x", chartrepo.New(), fleet.Invalid, "status 404"},
		{"web page", publicURL, serve("<html>hunter2"), fleet.Invalid, "not a chart repository index"},
		{"other charts", publicURL, serve("entries: {a: []}"), fleet.Invalid, `lists no chart "hello"`},
		{"huge index", publicURL, serve(strings.Repeat("#", maxIndexBytes+1)), fleet.Invalid, "larger than 16 MiB"},
		{"no digest", publicURL, listing("urls: [a.tgz]"), fleet.Invalid, "without a digest"},
		{"OCI archive", publicURL, listing("digest: a, urls: ['oci://a.invalid/a']"), fleet.Invalid, "http(s) URL"},
		{"OCI", "oci://a.invalid/charts", nil, fleet.Invalid, "OCI chart repositories"},
		{"no URL", "hunter2", nil, fleet.Invalid, "not an http or https URL"},
		{"login", "http://me:hunter2@203.0.113.7", nil, fleet.Invalid, "must not contain a login"},
		{"private", private.URL, chartrepo.New(), fleet.Refused, "private network"},
		{"private redirect", publicURL, redirect, fleet.Refused, "private network"},
		{"private archive", publicURL, listing("digest: a, urls: ['" + private.URL + "']"), fleet.Refused, "private"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			_, err := newClient(t, tc.handler).Fetch(t.Context(), client.AddonSource{Repository: tc.url, Chart: "hello"})
			wantError(t, err, tc.kind, tc.want)
		})
	}
}

func TestFetchTimesOutWithoutRevealingTheMirrorsPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, nil
		}}
		_, err := New("http://me:hunter2@mirror.invalid", silent).Fetch(t.Context(), addon.Builtins()[0].Source)
		wantError(t, err, fleet.Unavailable, "mirror.invalid/index.yaml: timed out")
	})
}

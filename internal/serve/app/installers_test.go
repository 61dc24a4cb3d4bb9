package app

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestOnlyPullsOfInstallersNeedNoLogin(t *testing.T) {
	a := newApp(t, nowhere(t, filepath.Join(t.TempDir(), "data")))
	answer := func(method, path string) (int, string) {
		w := httptest.NewRecorder()
		a.Handler.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		return w.Code, w.Body.String()
	}

	manifest := "/v2/own-extensions/" + fleet.NewID() + "/token/manifests/latest"
	if code, text := answer(http.MethodGet, manifest); code != http.StatusNotFound || !strings.Contains(text, "no such image") {
		t.Errorf("a pull of an unknown installer: %d %s", code, text)
	}
	for _, tc := range []struct{ method, path string }{{http.MethodPut, manifest}, {http.MethodDelete, manifest}, {http.MethodGet, "/v2/"}, {http.MethodGet, "/v2/_catalog"}} {
		got, _ := answer(tc.method, tc.path)
		if want, _ := answer(tc.method, "/no-such-page"); got != want {
			t.Errorf("%s %s: %d, but any other path gets %d", tc.method, tc.path, got, want)
		}
	}
}

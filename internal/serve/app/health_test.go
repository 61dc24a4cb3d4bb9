package app

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

// nowhere returns settings in which all external APIs are unreachable.
func nowhere(t *testing.T, dir string) Settings {
	t.Helper()
	const unreachableURL = "http://127.0.0.1:1"
	s, err := Read(map[string]string{
		"data-dir": dir, "password": "x", "robot-url": unreachableURL, "cloud-url": unreachableURL,
		"factory-url": unreachableURL, "chart-mirror": unreachableURL,
	}, func(string) string { return "" }, "")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newApp(t *testing.T, s Settings) *App {
	t.Helper()
	a, err := New(t.Context(), s, Options{Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

// On a full disk the manager is unhealthy. Only authenticated callers see the reason.
func TestHealthRequiresAWritableDatabase(t *testing.T) {
	a := newApp(t, nowhere(t, filepath.Join(t.TempDir(), "data")))
	ask := func(method, path, body, password string) (int, string) {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		if password != "" {
			r.SetBasicAuth("admin", password)
		}
		w := httptest.NewRecorder()
		a.Handler.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	if code, text := ask(http.MethodGet, "/healthz", "", ""); code != http.StatusOK || text != "ok\n" {
		t.Fatalf("%d %s", code, text)
	}

	if _, err := a.Store.SQLite().ExecContext(t.Context(), `PRAGMA query_only = 1`); err != nil {
		t.Fatal(err)
	}
	if code, text := ask(http.MethodGet, "/readyz", "", ""); code != http.StatusOK {
		t.Errorf("nobody is let in to mend it: %d %s", code, text)
	}
	if code, text := ask(http.MethodPost, "/api/v1/tokens", `{"name": "ci"}`, "x"); code != http.StatusServiceUnavailable {
		t.Errorf("a write: %d %s", code, text)
	}

	if code, text := ask(http.MethodGet, "/healthz", "", ""); code != http.StatusServiceUnavailable || strings.Contains(text, "talos-manager.db") {
		t.Errorf("a stranger is told %d %s", code, text)
	}
	if code, text := ask(http.MethodGet, "/healthz", "", "x"); code != http.StatusServiceUnavailable || !strings.Contains(text, "talos-manager.db cannot be read or written") || !strings.Contains(text, "check its disk") {
		t.Errorf("who is known is told %d %s", code, text)
	}
}

func TestKubectlLearnsThatThisIsNotKubernetes(t *testing.T) {
	w := httptest.NewRecorder()
	newApp(t, nowhere(t, t.TempDir())).Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/api?timeout=32s", nil))
	if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "not a Kubernetes API") {
		t.Errorf("discovery gets %d %s", w.Code, w.Body)
	}
}

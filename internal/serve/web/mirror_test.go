package web_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// seedMirrorImages records images that nodes pulled before the program started.
func seedMirrorImages(t testing.TB, dir string) {
	t.Helper()
	now := time.Now().UTC()
	tag := map[string]any{"type": "application/vnd.oci.image.index.v1+json", "digest": "sha256:" + strings.Repeat("a", 64), "size": 600, "asked": now, "used": now}
	known := map[string]any{
		"docker.io/library/" + strings.Repeat("a-very-long-name", 8): map[string]any{"given": 12, "fetched": 12, "last": now.Add(-time.Hour)},
		"ghcr.io/owner/private": map[string]any{"last": now.Add(-time.Minute), "lacked": "ghcr.io requires a login, or rejects this one: see the setting mirror-logins", "lackedAt": now},
	}
	for i, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "pause", "etcd"} {
		known["registry.k8s.io/"+name] = map[string]any{
			"given": 3_000_000_000 / (i + 1), "fetched": 100_000_000, "last": now.Add(time.Duration(-i) * time.Minute),
			"tags": map[string]any{"v1.36.2": tag, "v1.36.1": tag, "v1.35.9": tag, "v1.35.8": tag},
		}
	}
	text, err := json.Marshal(known)
	must(t, err)
	must(t, os.MkdirAll(filepath.Join(dir, "mirror"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "mirror", "known.json"), text, 0o600))
}

// seedMirrorPage requests images from unknown addresses and returns the mirror page's URL.
func (l *lab) seedMirrorPage(t testing.TB) []string {
	t.Helper()
	for i := range 3 {
		r := httptest.NewRequest(http.MethodGet, "/v2/library/nginx/manifests/latest?ns=docker.io", nil)
		r.RemoteAddr = fmt.Sprintf("10.9.8.%d:1234", i+1)
		w := httptest.NewRecorder()
		l.app.Mirror.ServeHTTP(w, r)
		if w.Code != http.StatusForbidden {
			t.Fatalf("a stranger got %d: %s", w.Code, w.Body)
		}
	}
	return []string{"/mirror"}
}

func TestTheMirrorPageListsServedAndFailedImages(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedMirrorPage(t)
	p := l.get(t, "/mirror", http.StatusOK)
	p.assertText(t, "registry.k8s.io/kube-apiserver", "v1.35.8, v1.35.9, v1.36.1 and 1 more", "3 GB", "ghcr.io requires a login", "10.9.8.1 and 2 more")
}

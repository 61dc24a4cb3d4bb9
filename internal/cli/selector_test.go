package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
)

// The list may be piped into a command that reboots its servers.
func TestASelectorFailsIfLabelsAreUnknown(t *testing.T) {
	t.Parallel()
	for want, kubernetes := range map[string]string{
		"cluster prod: connection refused":     `{"problem": "connection refused"}`,
		"cluster prod: the manager is too old": `{"nodes": [{"name": "db-1", "server": {"id": "1"}}]}`,
	} {
		manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.Write([]byte(map[string]string{
				"servers":  `{"items": [{"id": "1", "name": "db-1", "assignment": {"cluster": {"id": "2"}}}]}`,
				"clusters": `{"items": [{"id": "2", "name": "prod", "bootstrappedAt": "2026-01-01T00:00:00Z"}]}`,
				"health":   `{"kubernetes": ` + kubernetes + `}`,
			}[path.Base(r.URL.Path)]))
		}))
		defer manager.Close()

		var out, stderr bytes.Buffer
		code := Run("", []string{"server", "list", "-l", "!keep", "-o", "name", "--url", manager.URL, "--token", "x"}, nil, &out, &stderr)
		if code != 8 || out.Len() > 0 || !strings.Contains(stderr.String(), want) {
			t.Errorf("exit code %d, want 8 and %q:\n%s%s", code, want, &out, &stderr)
		}
	}
}

package rails_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func TestUnreachedNodesAreNotServersToInstall(t *testing.T) {
	t.Parallel()
	l := newLab(t, railsFile(t))
	ok(l.run(t, false))(t)
	l.withManager(t, func(a *app.App) {
		for _, c := range []struct{ method, path, body, want string }{
			{http.MethodGet, "/clusters/production", "", "cluster adopt production --leave-settings"},
			{http.MethodGet, "/servers/control-plane-1", "", "Imported, not reached"},
			{http.MethodPost, "/plan", `{"running": true}`, "not adopted yet"},
			{http.MethodPost, "/servers/control-plane-1/install/preview", "{}", "an install restarts it"},
		} {
			w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, "/api/v1"+c.path, strings.NewReader(c.body))
			r.SetBasicAuth("admin", l.env["BASIC_AUTH_PASSWORD"])
			r.Header.Set("Content-Type", "application/json")
			if a.Handler.ServeHTTP(w, r); !strings.Contains(w.Body.String(), c.want) {
				t.Errorf("%s lacks %q: %s", c.path, c.want, w.Body)
			}
		}
	})
}

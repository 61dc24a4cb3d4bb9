package api_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/serve/api"
)

// quietDeps returns dependencies for a second API on the lab's manager, which logs nothing.
func (l *lab) quietDeps() api.Deps {
	return api.Deps{Core: l.app.Core, Access: l.app.Access, Log: slog.New(slog.DiscardHandler)}
}

// huma's own timeout must be off, because it would stay on the connection.
func TestNoRouteHasATimeLimitOfHuma(t *testing.T) {
	for path, item := range api.Routes(http.NewServeMux(), newLab(t).quietDeps()).Paths {
		for _, op := range []*huma.Operation{item.Get, item.Post, item.Put, item.Patch, item.Delete} {
			if op != nil && op.RequestBody != nil && op.BodyReadTimeout >= 0 {
				t.Errorf("%s %s: %s", op.Method, path, op.BodyReadTimeout)
			}
		}
	}
}

func TestAPanicBecomesAnErrorResponse(t *testing.T) {
	l := newLab(t)
	mux, deps := http.NewServeMux(), l.quietDeps()
	deps.RotateSealKey = func(context.Context, string) (client.SealKey, error) { panic("swordfish") }
	api.Routes(mux, deps)

	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/api/v1/seal-key", nil)
	r.Header.Set("Authorization", "Bearer "+l.token)
	mux.ServeHTTP(w, r)
	if w.Code != 500 || !strings.Contains(w.Body.String(), `"kind":"internal"`) || strings.Contains(w.Body.String(), "swordfish") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

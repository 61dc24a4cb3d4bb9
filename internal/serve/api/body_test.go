package api

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// huma's own timeout must be off, because it would stay on the connection.
func TestNoRouteHasATimeLimitOfHuma(t *testing.T) {
	a := &api{Deps: Deps{Log: slog.New(slog.DiscardHandler)}}
	h := humago.New(http.NewServeMux(), humaConfig("v1"))
	a.routes(h)
	for path, item := range h.OpenAPI().Paths {
		for _, op := range []*huma.Operation{item.Get, item.Post, item.Put, item.Patch, item.Delete} {
			if op != nil && op.RequestBody != nil && op.BodyReadTimeout >= 0 {
				t.Errorf("%s %s: %s", op.Method, path, op.BodyReadTimeout)
			}
		}
	}
}

func TestAPanicBecomesAnErrorResponse(t *testing.T) {
	a := &api{Deps: Deps{Log: slog.New(slog.DiscardHandler)}}
	w := httptest.NewRecorder()
	a.recoverPanics(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("swordfish") })).ServeHTTP(w, httptest.NewRequest("GET", "/api/v1/x", nil))
	if w.Code != 500 || !strings.Contains(w.Body.String(), `"kind":"internal"`) || strings.Contains(w.Body.String(), "swordfish") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

package page

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// A page offers each viewer its own actions, so a stream must never send one viewer's rendering to another.
func TestOnlyOneViewersStreamsShareAWatch(t *testing.T) {
	key := func(viewer, address string) string {
		return watchKey(httptest.NewRequestWithContext(rights.WithCaller(t.Context(), &rights.Caller{PersonID: viewer}), http.MethodGet, address, nil))
	}
	if key("anna", "/live/?seen=a") != key("anna", "/live/?seen=b") {
		t.Error("two tabs of one viewer have separate watches")
	}
	if key("anna", "/live/") == key("ben", "/live/") {
		t.Error("two viewers share a watch")
	}
}

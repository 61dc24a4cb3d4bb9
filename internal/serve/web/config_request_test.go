package web_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAServerThatAsksForAConfigSaysSo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: "db-1", IPv4: "203.0.113.9"})
	events := l.openStream(t, l.get(t, "/servers/db-1", http.StatusOK))

	r := httptest.NewRequest(http.MethodGet, "/config", nil)
	r.RemoteAddr = "203.0.113.9:40000"
	l.app.Handler.ServeHTTP(httptest.NewRecorder(), r)

	waitForEvent(t, events, "patch", "db-1 is requesting a machine config")
	for path, text := range map[string]string{"/servers/db-1": "is requesting a machine config", "/events": "requested a machine config"} {
		l.get(t, path, http.StatusOK).assertText(t, text, "server install db-1")
	}
}

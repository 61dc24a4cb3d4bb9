package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func TestAKubeconfigForAnUnreachableEndpointComesWithAWarning(t *testing.T) {
	for _, answers := range []bool{true, false} {
		manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(client.Cluster{
				Name: "prod", Endpoint: "https://203.0.113.10:6443", Vitals: &client.Vitals{API: &client.Vital{OK: true}, Endpoint: &client.Vital{OK: answers}},
			})
		}))
		defer manager.Close()
		c, err := client.New(client.Options{URL: manager.URL, Token: "token"})
		if err != nil {
			t.Fatal(err)
		}
		var said bytes.Buffer
		(&program{Terminal: term.Terminal{Err: &said}}).warnIfEndpointDown(t.Context(), c, "prod")
		if warns := strings.Contains(said.String(), "https://203.0.113.10:6443, which the manager cannot reach"); warns == answers {
			t.Errorf("the endpoint answers: %v; it says %q", answers, &said)
		}
	}
}

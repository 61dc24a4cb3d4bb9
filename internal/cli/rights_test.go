package cli

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

//go:embed testdata/rights.table
var commandRightsText string

// commandRights returns who may use each command, in the words of rights.Rule.
var commandRights = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(commandRightsText) {
		if command, who, ok := strings.Cut(line, "  "); ok && !strings.HasPrefix(line, "#") {
			all[command] = strings.TrimSpace(who)
		}
	}
	return all
})

func TestTheTableOfRightsHasEveryCommand(t *testing.T) {
	p := &program{Terminal: term.Terminal{In: strings.NewReader(""), Now: time.Now}}
	found := 0
	for _, c := range allCommands(p.root()) {
		if c.HasSubCommands() && c.Use == c.Name() {
			continue
		}
		if found++; commandRights()[commandName(c)] == "" {
			t.Errorf("who may use %q? Add it to testdata/rights.table", commandName(c))
		}
	}
	if found < len(commandRights()) {
		t.Errorf("testdata/rights.table has %d commands, the program %d", len(commandRights()), found)
	}
}

func parseRule(text string) rights.Rule {
	first, _, _ := strings.Cut(text, " ")
	role, _ := rights.ParseRole(first) // "a login" has none
	return rights.Rule{Level: rights.Level{Role: role, Secrets: strings.Contains(text, "secrets")}, Everywhere: strings.HasSuffix(text, "everywhere")}
}

var (
	routeNeedsOnce sync.Once
	routeNeeds     = http.NewServeMux() // of needsOfRoute
)

// needsOfRoute is the x-needs of a route in the OpenAPI document.
type needsOfRoute string

func (needsOfRoute) ServeHTTP(http.ResponseWriter, *http.Request) {}

func loadRouteNeeds(manager http.Handler) {
	w := httptest.NewRecorder()
	manager.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/openapi.json", nil))
	var doc struct {
		Paths map[string]map[string]struct {
			Needs needsOfRoute `json:"x-needs"`
		}
	}
	must(json.NewDecoder(w.Body).Decode(&doc))
	for path, methods := range doc.Paths {
		for method, route := range methods {
			routeNeeds.Handle(strings.ToUpper(method)+" "+path, route.Needs)
		}
	}
}

// checkCommandRights refuses a request that needs more than testdata/rights.table says of its command. So every script checks the
// table, although it runs with all rights.
func checkCommandRights(manager http.Handler) http.Handler {
	routeNeedsOnce.Do(func() { loadRouteNeeds(manager) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, command, _ := strings.Cut(strings.TrimSuffix(r.UserAgent(), ")"), " (")
		who := commandRights()[command]
		route, _ := routeNeeds.Handler(r)
		needs, _ := route.(needsOfRoute)
		has, need := parseRule(who), parseRule(string(needs))
		if who == "" || has.Includes(need.Level) && (has.Everywhere || !need.Everywhere) && who != "no manager" {
			manager.ServeHTTP(w, r)
			return
		}
		message := fmt.Sprintf("testdata/rights.table says %q of %s, but %s %s needs %q", who, command, r.Method, r.URL.Path, needs)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		must(json.NewEncoder(w).Encode(client.ErrorBody{Error: client.Error{Kind: client.Forbidden, Message: message}}))
	})
}

package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestTablesShowLabelsAndScriptsGetReleasedValues(t *testing.T) {
	t.Parallel()
	op := client.Operation{ID: "op", State: client.Asking, Step: "move its pods"}
	server := client.Server{Name: "a", Condition: &client.Condition{Code: "free", Word: "Free"}}
	server.Operation = &client.Active{Step: op.Step}
	manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		item := any(server)
		if strings.HasSuffix(r.URL.Path, "/operations") {
			item = op
		}
		_ = json.NewEncoder(w).Encode(client.List[any]{Items: []any{item}})
	}))
	defer manager.Close()

	for _, tc := range []struct{ command, want string }{
		{"server list", "ACTIVITY a unassigned - - - - - - - drain the node"},
		{"server list -o wide", "ACTIVITY a unassigned"},
		{"server list -o columns=state,now", "STATE NOW free move its pods"},
		{"server list -o columns=activity,name", "ACTIVITY NAME move its pods a"},
		{"operation list", "needs input drain the node"},
		{"operation list -o columns=state,step", "STATE STEP asking move its pods"},
	} {
		out := stdoutOf(t, append(strings.Fields(tc.command), "--url", manager.URL, "--token", "tm_test")...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), tc.want) {
			t.Errorf("%s prints\n%swant %q", tc.command, out, tc.want)
		}
	}
}

func TestSkipAcceptsAStepsNameAndTitle(t *testing.T) {
	t.Parallel()
	op := client.Operation{ID: "dcos5k9ksdu8kj2p1td0", State: client.Waiting, Step: "make sure that it stays off"}
	sent := make(chan string, 1)
	manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/skip") {
			var skip client.StepSkip
			_ = json.NewDecoder(r.Body).Decode(&skip)
			sent <- skip.Step
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(op)
	}))
	defer manager.Close()

	for step, want := range map[string]string{op.Step: op.Step, "verify that it stays off": op.Step, "other": "other"} {
		stdoutOf(t, "operation", "skip", op.ID, "--step", step, "--url", manager.URL, "--token", "tm_test")
		if got := <-sent; got != want {
			t.Errorf("--step %q skips %q, want %q", step, got, want)
		}
	}
}

package cli

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// cmdMeanwhile implements "meanwhile COMMAND…". Each of the next applies of files waits until another user has run one of the
// commands, so its plan is stale.
func cmdMeanwhile(ts *testscript.TestScript, _ bool, commands []string) {
	manager, err := url.Parse(ts.Getenv("MANAGER"))
	ts.Check(err)
	login := []string{"--url", manager.String(), "--token", ts.Getenv("TOKEN")}
	var applies atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/fleet/apply") {
			var out bytes.Buffer
			if n := int(applies.Add(1)); n <= len(commands) && Run("", append(strings.Fields(commands[n-1]), login...), nil, &out, &out) != 0 {
				http.Error(w, out.String(), http.StatusBadGateway)
				return
			}
		}
		httputil.NewSingleHostReverseProxy(manager).ServeHTTP(w, r)
	}))
	ts.Defer(proxy.Close)
	ts.Setenv("TALOS_MANAGER_URL", proxy.URL)
}

func TestTheNextStepNamesAPolicyThatApplies(t *testing.T) {
	for policy, want := range map[string]bool{`{"apply": true}`: true, `{"apply": true, "stopped": true}`: false, `{"channel": "patch"}`: false} {
		manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			const plan = `{"changes": [{"op": "change"}], "configs": {"groups": [{"servers": [{"id": "1", "node": true}], "verdict": {}}]}}`
			w.Header().Set("Content-Type", "application/json")
			switch path.Base(r.URL.Path) {
			case "servers":
				fmt.Fprint(w, `{"items": [{"id": "1", "assignment": {"cluster": {"name": "prod"}}}]}`)
			case "policy":
				fmt.Fprint(w, policy)
			default:
				fmt.Fprint(w, plan)
			}
		}))
		defer manager.Close()

		var out bytes.Buffer
		Run("", []string{"apply", "-f", "-", "--yes", "--url", manager.URL, "--token", "t"}, strings.NewReader("{}"), &out, &out)
		if text := out.String(); !strings.Contains(text, "cluster apply prod\n") || strings.Contains(text, "policy") != want {
			t.Errorf("with the policy %s:\n%s", policy, text)
		}
	}
}

func TestAPlanOfManyRecordsFitsATerminal(t *testing.T) {
	var plan client.FleetPlan
	for i := range 1000 {
		name := fmt.Sprint("worker-", i)
		own := []client.FieldChange{{Path: "privateIP", New: fmt.Sprintf("10.0.%d.%d", i/250, i%250)}}
		plan.Changes = append(plan.Changes,
			client.RecordChange{Op: "create", Kind: "Server", Name: "new-" + name, File: "fleet.yaml", Line: i + 1, Fields: own},
			client.RecordChange{Op: "change", Kind: "Server", Name: name, Fields: []client.FieldChange{{Path: "config", Old: "a", New: "b"}}})
		plan.NotInFiles = append(plan.NotInFiles, client.KeptRecord{Kind: "Server", Name: "other-" + name, Prunable: i%2 == 0})
		plan.Configs.Groups = append(plan.Configs.Groups, client.PlanGroup{
			Servers: []client.PlanServer{{Ref: client.Ref{ID: name, Name: name}, Node: i%2 == 0}},
			From:    []string{"records", "nothing"}[i%2], ConfigDiff: client.ConfigDiff{Text: []string{"~ a change\n", "+ a whole config\n"}[i%2], Verdict: &client.Verdict{}},
		})
	}
	plan.Configs.Groups[998].Verdict.Reboots = true
	plan.Configs.Groups[0].Verdict.Refused = "it is for the next install"
	for i := range 30 {
		plan.Changes = append(plan.Changes, client.RecordChange{Op: "remove", Kind: "Rule", Name: fmt.Sprint("rule-", i)})
	}
	plan.Rules = []client.RuleMatch{{Name: "idle"}, {Name: "all", Off: true}}
	for i := range 300 {
		plan.Rules[1].Servers = append(plan.Rules[1].Servers, fmt.Sprint("db-", i))
	}
	long := client.FieldChange{Path: "patches.long", Old: "a: 1\n", New: strings.Repeat("b: \x1b[2J\n", 500)}
	plan.Changes = append(plan.Changes, client.RecordChange{Op: "change", Kind: "Config", Name: "base", Fields: []client.FieldChange{long}})

	var out bytes.Buffer
	(&program{Terminal: term.Terminal{Out: &out, Err: &out}}).printFleetPlan(plan)
	text := out.String()
	for _, want := range []string{
		"+ Server new-worker-0 (fleet.yaml:1)\n    + privateIP: 10.0.0.0\n", "and 980 more\n    in privateIP; -o yaml",
		"and 990 more\n    ~ config: a -> b\n", "Machine configs:\nworker-998:", "rule-15,", "rule-29\n", "and 461 more lines", "and 484 more:\n  other changes",
		"Matching servers:\n  idle: none\n  all (disabled): db-0, db-1,", "db-9\n    and 290 more\n",
		"not in use:\n  Server other-worker-0,", "1000 to create, 1001 to change, 30 to remove, 0 unchanged; affects 499 nodes, 1\nwith a reboot",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing", want)
		}
	}
	for line := range strings.SplitSeq(text, "\n") {
		if utf8.RuneCountInString(line) > 80 || strings.Contains(line, "\x1b") || strings.Contains(line, "a whole config") {
			t.Errorf("line %q", line)
		}
	}
	if lines := strings.Count(text, "\n"); lines > 130 || t.Failed() {
		t.Errorf("%d lines:\n%s", lines, text)
	}
}

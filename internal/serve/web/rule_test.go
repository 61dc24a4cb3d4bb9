package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestARuleListsItsServersBeforeAndAfterSaving(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addProdWithServers(t, "db-1", "web-1")
	p := l.get(t, "/rules", http.StatusOK)
	p.assertText(t, "No rules yet")
	r, err := l.browser.Get(l.server.URL + "/rules?match=db&labels=tier%3Ddatabase&taints=dedicated%3Ddb")
	p = l.readPage(t, r, err, http.StatusOK)
	p.assertText(t, "It matches 1 server : db-1", "Effect: tier=database, dedicated=db:NoSchedule", "rule create --match db --label tier=database --taint dedicated=db:NoSchedule")

	if all, err := l.store.Rules(t.Context(), ""); err != nil || len(all) != 0 {
		t.Fatalf("looking has made rules: %v, %v", all, err)
	}
	p = l.submit(t, p, "/rules", url.Values{"cluster": {c.ID}}, http.StatusOK)
	p.assertText(t, "Created the rule “db”. It matches 1 server", "db-1", "tier=database", "dedicated=db:NoSchedule", "prod")
	bad := l.submit(t, p, "/rules", url.Values{"match": {"web"}, "taints": {"a=b:Never"}}, http.StatusUnprocessableEntity)
	bad.assertText(t, `unknown effect "Never"`)

	if typed := defaultFormValues(bad.form(t, "/rules")); typed.Get("match") != "web" || typed.Get("taints") != "a=b:Never" {
		t.Errorf("what was typed is gone: %v", typed)
	}
	if rows := l.get(t, "/rules?export=csv", http.StatusOK).source; !strings.Contains(rows, "db,prod,tier=database,dedicated=db:NoSchedule,db-1,") {
		t.Errorf("the sheet is\n%s", rows)
	}

	all, err := l.store.Rules(t.Context(), "")
	must(t, err)
	p = l.get(t, "/rules/"+all[0].ID, http.StatusOK)
	l.submit(t, p, "/rules/"+all[0].ID+"/delete", nil, http.StatusOK).assertText(t, "Deleted the rule “db”", "No rules yet")
}

func TestTheServersOfARuleAreShownAsTheyChange(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: "db-1"})
	_, err := l.app.Manager.AddRule(t.Context(), "admin", fleet.Rule{Match: "db", Labels: map[string]string{"tier": "database"}})
	must(t, err)
	p := l.get(t, "/rules?match=db-2", http.StatusOK)
	p.assertText(t, "No server matches “db-2” yet")
	events := l.openStream(t, p)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: "db-1"}, fleet.Server{ProviderID: "2", Name: "db-2"})
	waitForEvent(t, events, "patch", "db-1, db-2")
	waitForEvent(t, events, "patch", "It matches")
}

func TestAnEditedRuleKeepsItsPosition(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addProdWithServers(t, "db-1", "web-1")
	for _, match := range []string{"db", "web"} {
		_, err := l.app.Manager.AddRule(t.Context(), "admin", fleet.Rule{Match: match, Labels: map[string]string{"tier": match}, Taints: []fleet.Taint{{Key: "only", Value: match, Effect: "NoSchedule"}}})
		must(t, err)
	}

	before, err := l.store.Rules(t.Context(), "")
	must(t, err)
	at := "/rules/" + before[0].ID
	p := l.get(t, at, http.StatusOK)
	p.assertText(t, "Rule db", "It matches 1 server : db-1")

	if is := defaultFormValues(p.form(t, at)); is.Get("labels") != "tier=db" || is.Get("taints") != "only=db:NoSchedule" {
		t.Errorf("the form has %v", is)
	}
	bad := l.submit(t, p, at, oneValue("labels", "tier=no good"), http.StatusUnprocessableEntity)
	if is := defaultFormValues(bad.form(t, at)); is.Get("labels") != "tier=no good" {
		t.Errorf("what was typed is gone: %v", is)
	}

	l.submit(t, p, at, oneValue("name", "web"), http.StatusConflict).assertText(t, `Rule "web" already exists`)
	l.submit(t, p, at, url.Values{"name": {"first"}, "match": {"1"}, "labels": {"tier=first"}, "taints": {""}}, http.StatusOK).assertText(t, "Saved the rule “first”", "tier=first")
	after, err := l.store.Rules(t.Context(), "")
	must(t, err)
	if len(after) != 2 || after[0].ID != before[0].ID || after[0].Labels["tier"] != "first" || len(after[0].Taints) != 0 || after[1].Match != "web" {
		t.Errorf("the rules are %+v", after)
	}
	l.get(t, "/rules/first", http.StatusOK).assertText(t, "Rule first", "rule delete first")
	l.get(t, "/events", http.StatusOK).assertText(t, "Rule first", "renamed db to first")
}

func TestARuleIsSwitchedAfterALookAtItsServers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addProdWithServers(t, "db-1", "web-1")
	r, err := l.app.Manager.AddRule(t.Context(), "admin", fleet.Rule{Match: "db", Labels: map[string]string{"tier": "db"}, Off: true})
	must(t, err)
	at := "/rules/" + r.ID
	wantOff := func(want bool) {
		t.Helper()
		if r, err := l.store.Rule(t.Context(), r.ID); err != nil || r.Off != want {
			t.Errorf("the rule is %+v, %v", r, err)
		}
	}

	l.get(t, "/rules", http.StatusOK).assertText(t, "Disabled", "Enable…", "db-1")
	l.submit(t, l.get(t, at, http.StatusOK), at, oneValue("labels", "tier=sql"), http.StatusOK)
	p := l.get(t, at+"/on", http.StatusOK)
	p.assertText(t, "db-1: no change until installed or adopted", "rule enable db --dry-run")
	wantOff(true)

	l.submit(t, p, at+"/on", nil, http.StatusOK).assertText(t, "Enabled the rule “db”")
	wantOff(false)
	l.get(t, at, http.StatusOK).assertText(t, "Disable…")
	l.submit(t, l.get(t, at+"/off", http.StatusOK), at+"/off", nil, http.StatusOK)
	wantOff(true)
}

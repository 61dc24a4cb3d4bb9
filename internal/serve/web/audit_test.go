package web_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/store"
)

// seedAuditPages adds an entry with every field, and returns the URLs of the log and of the entry.
func (l *lab) seedAuditPages(t testing.TB) []string {
	t.Helper()
	must(t, l.store.AddAuditEntry(t.Context(), store.AuditEntry{
		Person: "anna", Role: "administrator", Login: rights.ByToken, Token: "laptop", Address: "2001:db8:1234:5678::7", Way: rights.Command,
		Program: "talos-manager/v1.2.3", Action: "schematic.update", Result: store.AuditFailed, Kind: "schematic", Object: strings.Repeat("long", 15),
		Cluster: "prod", Text: "changed <b>gpu</b>", Mark: "approved by ben",
		Changes: []store.AuditChange{{Field: "name", Before: "gpu", After: "nvidia"}, {Field: "yaml", After: "customization:\n  extraKernelArgs: [" + strings.Repeat("x", 200) + "]\n"}},
	}))
	newest, err := l.store.AuditEntries(t.Context(), store.AuditFilter{Limit: 1})
	must(t, err)
	return []string{"/audit", "/audit/" + strconv.FormatInt(newest[0].Seq, 10)}
}

func TestTheAuditLogIsSearchedAndExported(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	entry := l.seedAuditPages(t)[1]
	for range 50 {
		must(t, l.store.AddAuditEntry(t.Context(), store.AuditEntry{Action: "rule.create"}))
	}
	l.get(t, "/audit", http.StatusOK).assertText(t, "Older")
	l.get(t, "/audit?person=laptop&way=command&search=NVIDIA", http.StatusOK).assertText(t, "changed <b>gpu</b>", "approved by ben", "Failed")
	l.get(t, "/audit?person=ben", http.StatusOK).assertText(t, "No matching entries")
	l.get(t, "/audit?person=ben&way=page", http.StatusOK).assertText(t, "audit list --user ben --source page", "Console API CLI")
	l.get(t, entry, http.StatusOK).assertText(t, "- gpu", "+ nvidia", "2001:db8:1234:5678::7")
	l.get(t, "/audit/9999", http.StatusNotFound)

	r, err := l.browser.Get(l.server.URL + "/audit.jsonl?action=rule.")
	must(t, err)
	defer r.Body.Close()
	if text, err := io.ReadAll(r.Body); err != nil || strings.Count(string(text), "\n") != 50 {
		t.Errorf("%s, %v", text, err)
	}
}

func TestAnAuditEntrySeparatesTheRequestFromItsOperation(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	end := store.AuditEntry{Action: "operation.end", Text: "server.reboot of w-1", Operation: "op1", Outcome: "failed"}
	must(t, l.store.AddAuditEntry(t.Context(), end))
	newest, err := l.store.AuditEntries(t.Context(), store.AuditFilter{Action: "operation.end", Limit: 1})
	must(t, err)
	p := l.get(t, "/audit/"+strconv.FormatInt(newest[0].Seq, 10), http.StatusOK)
	p.assertText(t, "Request result", "Operation outcome Failed")
	if !p.linksTo("/operations/op1") {
		t.Error("no link to the operation")
	}
}

// The forms name no record, so none may count as done unless it needs none.
func TestEveryFormAboveAReaderIsAudited(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	refs, sent := map[string]string{}, 0
	for route, action := range web.FormActions() {
		path, posts := strings.CutPrefix(route, "POST ")
		if rule, _ := rights.RuleOf(action); !posts || (rights.Level{Role: rights.Reader}).Includes(rule.Level) {
			continue
		}
		sent++
		name := "person-" + strconv.Itoa(sent) // one person's failures are throttled
		p, err := l.store.CreatePerson(t.Context(), store.Person{Name: name, Roles: rights.All()})
		must(t, err)
		_, token, err := l.app.Access.IssueToken(t.Context(), store.Token{Name: "of-" + name, OwnerID: p.ID, Roles: rights.All()})
		must(t, err)

		r := httptest.NewRequest(http.MethodPost, fillRoute(path, refs, false), nil)
		if path == createPath { // without the sum that a page has shown, it only previews
			r.PostForm = url.Values{"shown": {"1"}}
		}
		if action == "change-addon" { // likewise without a plan
			r.PostForm = url.Values{"plan": {"1"}}
		}
		r.Header.Set("Authorization", "Bearer "+token)
		l.app.Handler.ServeHTTP(httptest.NewRecorder(), r)
		all, err := l.store.AuditEntries(t.Context(), store.AuditFilter{Person: name})
		must(t, err)
		if onlyPreviews := strings.HasSuffix(path, "/plan"); onlyPreviews && len(all) == 0 {
			continue
		}
		if len(all) != 1 || all[0].Way != rights.Page || strings.Contains(path, "{") && all[0].Result == store.AuditDone {
			t.Errorf("%s has the entries %+v", route, all)
		}
	}
	if sent < 80 {
		t.Errorf("only %d forms", sent)
	}
}

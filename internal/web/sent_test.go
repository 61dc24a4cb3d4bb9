package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web"
)

// post sends a form and does not follow where it leads.
func (l *lab) post(t testing.TB, path string, form url.Values) *http.Response {
	t.Helper()
	b := *l.browser
	b.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r, err := b.PostForm(l.server.URL+path, form)
	must(t, err)
	r.Body.Close()
	return r
}

// A page that a POST answers with is sent for again by back and reload: "Confirm form resubmission". None is. Where a form
// leads to can be loaded again, and says the same.
func TestNoFormIsAnsweredWithAPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	l.paths(t) // makes records of every kind
	refs := l.refs(t)
	tried := 0
	for _, route := range append(web.ActionRoutes(), "POST /login", "POST /theme") {
		path, posts := strings.CutPrefix(route, "POST ")
		if !posts || path == "/logout" {
			continue
		}
		for _, there := range []bool{true, false} {
			to := pathOf(path, refs, there)
			r := l.post(t, to, nil)
			if strings.HasPrefix(r.Header.Get("Content-Type"), "text/html") && r.StatusCode != http.StatusSeeOther {
				t.Errorf("%s: %s with a page", to, r.Status)
			}
			next := r.Header.Get("Location")
			if r.StatusCode != http.StatusSeeOther {
				continue
			}
			first, err := l.browser.Get(l.server.URL + next)
			if !strings.Contains(next, "sent=") {
				must(t, err)
				first.Body.Close() // says what was done, once
				continue
			}
			tried++
			p := l.read(t, first, err, first.StatusCode)
			again := l.get(t, next, first.StatusCode)
			if why := noticeText(p); why != noticeText(again) || why == "" && first.StatusCode != http.StatusOK {
				t.Errorf("%s leads to %s, which says %q, then %q", to, next, why, noticeText(again))
			}
		}
	}

	if tried < 50 {
		t.Errorf("only %d forms were refused", tried)
	}
}

// noticeText is what a page says of what was done or refused.
func noticeText(p *page) string {
	for _, n := range p.tags("div") {
		if strings.HasPrefix(attr(n, "class"), "notice") || strings.HasSuffix(attr(n, "class"), "failure") {
			return textOf(n)
		}
	}
	return ""
}

// A text that was written before somebody else saved is not saved over that by going back and forth.
func TestGoingBackDoesNotHideWhatOthersSaved(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, err := l.app.Manager.SaveConfig(t.Context(), "admin", fleet.Config{Name: "base"})
	must(t, err)
	ref, at := patches.LayerRef{Scope: fleet.ScopeConfig, Owner: c.ID}, "/configs/"+c.ID
	swap := func(n string) string { return "machine:\n  sysctls:\n    vm.swappiness: \"" + n + "\"\n" }
	_, err = l.app.Manager.EditLayer(t.Context(), "admin", ref, patches.SaveOptions{}, patches.AddPatchEdit(fleet.Patch{Name: "swap", Text: swap("1")}, -1))
	must(t, err)
	l.submit(t, l.get(t, at+"/edit?patch=swap", http.StatusOK), at+"/plan", one("text", swap("2")), http.StatusOK)
	_, err = l.app.Manager.EditLayer(t.Context(), "ada", ref, patches.SaveOptions{}, patches.UpdatePatchEdit(ref, "swap", func(p *fleet.Patch) { p.Text = swap("3") }))
	must(t, err)
	plan := l.submit(t, l.get(t, at+"/edit?patch=swap", http.StatusOK), at+"/plan", nil, http.StatusOK)
	l.submit(t, plan, at+"/save", nil, http.StatusConflict)
	if now, err := l.store.Config(t.Context(), c.ID); err != nil || now.PatchText("swap") != swap("3") {
		t.Errorf("what ada saved is %q, %v", now.PatchText("swap"), err)
	}
}

// The patches of both roles are written on one page: what is not saved yet for one does not show up for the other.
func TestWhatIsNotSavedStaysWithItsRole(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	at := "/layers/role/" + l.prod(t).ID
	for _, role := range []string{"worker", "controlplane"} {
		text := "machine:\n  sysctls:\n    kernel.domainname: " + role + "\n"
		p := l.get(t, at+"/edit?role="+role, http.StatusOK)
		p.hasNot(t, "not saved yet")
		l.submitForm(t, p, "patch-form", at+"/plan?role="+role, url.Values{"name": {"domain"}, "text": {text}})
	}
	for _, role := range []string{"worker", "controlplane"} {
		p := l.get(t, at+"/edit?role="+role, http.StatusOK)
		p.has(t, "not saved yet")
		if !strings.Contains(p.source, "domainname: "+role) {
			t.Errorf("what was written for a %s is gone", role)
		}
	}
}

// refs are records of each kind, by how addresses begin.
func (l *lab) refs(t *testing.T) map[string]string {
	t.Helper()
	ctx := t.Context()
	refs := map[string]string{"servers": l.serverNamed(t, "server-6").ID}
	clusters, err := l.store.Clusters(ctx)
	must(t, err)
	accounts, err := l.store.Accounts(ctx)
	must(t, err)
	configs, err := l.store.Configs(ctx)
	must(t, err)
	schematics, err := l.store.Schematics(ctx)
	must(t, err)
	rules, err := l.store.Rules(ctx, "")
	must(t, err)
	refs["clusters"], refs["accounts"], refs["configs"], refs["schematics"], refs["rules"] = clusters[0].ID, accounts[0].ID, configs[0].ID, schematics[0].ID, rules[0].ID
	refs["operations"] = l.operationsOf(t, "server-3")[0].ID
	refs["recipes"], refs["layers"] = "sysctls", clusters[0].ID
	return refs
}

// pathOf is the address of a route for a record that is there, or for none.
func pathOf(route string, refs map[string]string, there bool) string {
	section, _, _ := strings.Cut(strings.TrimPrefix(route, "/"), "/")
	ref := refs[section]
	if !there || ref == "" {
		ref = "nobody"
	}
	return strings.NewReplacer("{ref}", ref, "{id}", ref, "{name}", ref, "{owner}", ref, "{scope}", "cluster").Replace(route)
}

// The plan of a patch has an address: it can be loaded again, sent to somebody, and gone back to. Once the patch is saved,
// going back shows the patches.
func TestAPlanHasAnAddress(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, err := l.app.Manager.SaveConfig(t.Context(), "admin", fleet.Config{Name: "base"})
	must(t, err)
	at := "/configs/" + c.ID
	p := l.submit(t, l.get(t, at+"/edit", http.StatusOK), at+"/plan", url.Values{"name": {"logs"}, "text": {"machine:\n  sysctls:\n    vm.swappiness: \"1\"\n"}}, http.StatusOK)
	if !strings.HasPrefix(p.path, at+"/plan?sent=") {
		t.Fatalf("the plan is at %s", p.path)
	}
	p = l.get(t, p.path, http.StatusOK)
	p.has(t, "Nothing is saved yet", "Add patch logs")
	colleague := l.newBrowser(t)
	mine := l.browser
	l.browser = colleague
	l.login(t, password)
	l.get(t, p.path, http.StatusOK).has(t, "Add patch logs")
	l.browser = mine

	back := l.get(t, at+"/edit", http.StatusOK) // the browser's own way back
	back.has(t, "What you wrote here is not saved yet")
	if typed := fieldsOf(back.form(t, at+"/plan")); typed.Get("name") != "logs" || !strings.Contains(typed.Get("text"), "swappiness") {
		t.Errorf("back at the editor, what was typed is gone: %v", typed)
	}
	if saved := fieldsOf(l.get(t, at+"/edit?saved=yes", http.StatusOK).form(t, at+"/plan")); saved.Get("name") != "" {
		t.Errorf("what is saved cannot be seen: %v", saved)
	}
	r, err := l.browser.PostForm(l.server.URL+at+"/edit", fieldsOf(p.form(t, at+"/save"))) // "Change it"
	back = l.read(t, r, err, http.StatusOK)
	if typed := fieldsOf(back.form(t, at+"/plan")); typed.Get("name") != "logs" || !strings.Contains(typed.Get("text"), "swappiness") {
		t.Errorf("back at the editor, what was typed is gone: %v", typed)
	}
	save, err := http.NewRequest(http.MethodPost, l.server.URL+at+"/save", strings.NewReader(fieldsOf(p.form(t, at+"/save")).Encode()))
	must(t, err)
	save.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	save.Header.Set("Referer", l.server.URL+p.path) // as browsers do
	r, err = l.browser.Do(save)
	l.read(t, r, err, http.StatusOK).has(t, "Saved: Add patch logs")
	after := l.get(t, p.path, http.StatusOK)
	after.has(t, "This plan is gone: the change is saved")
	if after.path != at {
		t.Errorf("going back leads to %s", after.path)
	}
	l.get(t, at+"/edit", http.StatusOK).hasNot(t, "not saved yet")
}

package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web"
)

func (l *lab) postNoRedirect(t testing.TB, path string, form url.Values) *http.Response {
	t.Helper()
	b := *l.browser
	b.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r, err := b.PostForm(l.server.URL+path, form)
	must(t, err)
	r.Body.Close()
	return r
}

// No POST returns a page, because back and reload would then ask to "Confirm form resubmission". The redirect target can be
// reloaded and shows the same content.
func TestNoFormIsAnsweredWithAPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	l.pagePaths(t) // creates records of every kind
	refs := l.sampleRefs(t)
	tried := 0
	for _, route := range append(web.ActionRoutes(), "POST /login", "POST /theme") {
		path, posts := strings.CutPrefix(route, "POST ")
		if !posts || path == "/logout" {
			continue
		}
		for _, exists := range []bool{true, false} {
			to := fillRoute(path, refs, exists)
			r := l.postNoRedirect(t, to, nil)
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
				first.Body.Close() // consumes the flash message
				continue
			}
			tried++
			p := l.readPage(t, first, err, first.StatusCode)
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

// noticeText returns the page's success or error message.
func noticeText(p *parsedPage) string {
	for _, n := range p.byTag("div") {
		if strings.HasPrefix(attr(n, "class"), "notice") || strings.HasSuffix(attr(n, "class"), "failure") {
			return textOf(n)
		}
	}
	return ""
}

// Going back and forth must not let an old text overwrite another user's save.
func TestGoingBackDoesNotHideWhatOthersSaved(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, err := l.app.Manager.SaveConfig(t.Context(), "admin", fleet.Config{Name: "base"})
	must(t, err)
	ref, at := patches.LayerRef{Scope: fleet.ScopeConfig, Owner: c.ID}, "/configs/"+c.ID
	swap := func(n string) string { return "machine:\n  sysctls:\n    vm.swappiness: \"" + n + "\"\n" }
	_, err = l.app.Manager.EditLayer(t.Context(), "admin", ref, patches.SaveOptions{}, patches.AddPatchEdit(fleet.Patch{Name: "swap", Text: swap("1")}, -1))
	must(t, err)
	l.submit(t, l.get(t, at+"/edit?patch=swap", http.StatusOK), at+"/plan", oneValue("text", swap("2")), http.StatusOK)
	_, err = l.app.Manager.EditLayer(t.Context(), "ada", ref, patches.SaveOptions{}, patches.UpdatePatchEdit(ref, "swap", func(p *fleet.Patch) { p.Text = swap("3") }))
	must(t, err)
	plan := l.submit(t, l.get(t, at+"/edit?patch=swap", http.StatusOK), at+"/plan", nil, http.StatusOK)
	l.submit(t, plan, at+"/save", nil, http.StatusConflict)
	if now, err := l.store.Config(t.Context(), c.ID); err != nil || now.PatchText("swap") != swap("3") {
		t.Errorf("what ada saved is %q, %v", now.PatchText("swap"), err)
	}
}

// Both roles share one editor path, but an unsaved edit of one role does not appear for the other.
func TestAnUnsavedEditStaysWithItsRole(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	at := "/layers/role/" + l.createProdCluster(t).ID
	for _, role := range []string{"worker", "controlplane"} {
		text := "machine:\n  sysctls:\n    kernel.domainname: " + role + "\n"
		p := l.get(t, at+"/edit?role="+role, http.StatusOK)
		p.assertNoText(t, "unsaved changes")
		l.submitForm(t, p, "patch-form", at+"/plan?role="+role, url.Values{"name": {"domain"}, "text": {text}})
	}
	for _, role := range []string{"worker", "controlplane"} {
		p := l.get(t, at+"/edit?role="+role, http.StatusOK)
		p.assertText(t, "unsaved changes")
		if !strings.Contains(p.source, "domainname: "+role) {
			t.Errorf("what was written for a %s is gone", role)
		}
	}
}

// sampleRefs returns a record of each kind, keyed by the first path segment.
func (l *lab) sampleRefs(t *testing.T) map[string]string {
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

// fillRoute fills a route's wildcards with an existing or a nonexistent record.
func fillRoute(route string, refs map[string]string, exists bool) string {
	section, _, _ := strings.Cut(strings.TrimPrefix(route, "/"), "/")
	ref := refs[section]
	if !exists || ref == "" {
		ref = "nobody"
	}
	return strings.NewReplacer("{ref}", ref, "{id}", ref, "{name}", ref, "{owner}", ref, "{scope}", "cluster").Replace(route)
}

// A patch's plan has its own URL, which can be reloaded, shared and returned to. After the save, going back shows the patches.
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
	p.assertText(t, "Nothing is saved yet", "Add patch logs")
	colleague := l.newBrowser(t)
	mine := l.browser
	l.browser = colleague
	l.login(t, password)
	l.get(t, p.path, http.StatusOK).assertText(t, "Add patch logs")
	l.browser = mine

	back := l.get(t, at+"/edit", http.StatusOK) // the browser's back button
	back.assertText(t, "You have unsaved changes")
	if typed := defaultFormValues(back.form(t, at+"/plan")); typed.Get("name") != "logs" || !strings.Contains(typed.Get("text"), "swappiness") {
		t.Errorf("back at the editor, what was typed is gone: %v", typed)
	}
	if saved := defaultFormValues(l.get(t, at+"/edit?saved=yes", http.StatusOK).form(t, at+"/plan")); saved.Get("name") != "" {
		t.Errorf("what is saved cannot be seen: %v", saved)
	}
	r, err := l.browser.PostForm(l.server.URL+at+"/edit", defaultFormValues(p.form(t, at+"/save"))) // "Change it"
	back = l.readPage(t, r, err, http.StatusOK)
	if typed := defaultFormValues(back.form(t, at+"/plan")); typed.Get("name") != "logs" || !strings.Contains(typed.Get("text"), "swappiness") {
		t.Errorf("back at the editor, what was typed is gone: %v", typed)
	}
	save, err := http.NewRequest(http.MethodPost, l.server.URL+at+"/save", strings.NewReader(defaultFormValues(p.form(t, at+"/save")).Encode()))
	must(t, err)
	save.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	save.Header.Set("Referer", l.server.URL+p.path) // as browsers do
	r, err = l.browser.Do(save)
	l.readPage(t, r, err, http.StatusOK).assertText(t, "Saved: Add patch logs")
	after := l.get(t, p.path, http.StatusOK)
	after.assertText(t, "This plan has expired: the change was saved")
	if after.path != at {
		t.Errorf("going back leads to %s", after.path)
	}
	l.get(t, at+"/edit", http.StatusOK).assertNoText(t, "unsaved changes")
}

package web_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// Every page that is not about a single record is at most two clicks from the menu. All pages of a section have the same tabs.
func TestEveryPageIsReachedInTwoClicks(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	links := func(path, within string) (out []string) {
		p := l.get(t, path, http.StatusOK)
		for _, a := range p.byTag("a") {
			to, _, _ := strings.Cut(strings.TrimSuffix(attr(a, "href"), "#"), "?")
			if within == "" || slices.ContainsFunc(slices.Collect(a.Ancestors()), func(n *html.Node) bool { return strings.Contains(attr(n, "class"), within) }) {
				out = append(out, to)
			}
		}
		return out
	}
	reached := links("/", "rail")
	for _, path := range slices.Clone(reached) {
		reached = append(reached, links(path, "")...)
	}

	elsewhere := []string{"/{$}", "/failed", "/search", "/run", "/rescue", "/apply", "/power", "/reboot", "/uncordon", "/servers/assign", "/servers/vswitch", "/install/plan", // need a search or selected servers
		"/schematics/new"} // reached by a button on its list
	for _, path := range web.PagePaths() {
		if !strings.Contains(path, "{") && !slices.Contains(elsewhere, path) && !slices.Contains(reached, path) {
			t.Errorf("%s is not two clicks from the menu", path)
		}
	}

	tabs := links("/configs", "section-tabs")
	for _, path := range []string{"/recipes", "/recipes/kubespan", "/schematics", "/schematics/new", "/rules", "/modernise"} {
		if others := links(path, "section-tabs"); !slices.Equal(tabs, others) || len(tabs) < 5 {
			t.Errorf("%s has the tabs %v, the configs %v", path, others, tabs)
		}
	}
	if second := links("/layers/cluster/prod", "section-tabs"); len(second) > 0 {
		t.Errorf("a layer has a second row of tabs: %v", second)
	}
}

// A form's error appears at its field. The notice at the top and the URL's anchor both link to it.
func TestAFormErrorAppearsAtItsField(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "control-plane-1")
	server := "/servers/" + l.serverNamed(t, "control-plane-1").ID
	l.createProdCluster(t)

	for _, c := range []struct {
		page, action, field string
		fill                url.Values
	}{
		{importSecretsPath, "/clusters", "cluster-endpoint", url.Values{"name": {"stage"}, "endpoint": {"api.example.com"}}},
		{importSecretsPath, "/clusters", "cluster-name", url.Values{"name": {"Stage Two"}, "endpoint": {"https://192.0.2.1:6443"}}},
		{"/accounts", "/accounts", "account-name", url.Values{"name": {"my robot"}, "provider": {"hetzner_cloud"}, "token": {cloudToken}}},
		{"/configs", "/configs", "config-name", oneValue("name", "not a name")},
		{"/rules", "/rules", "rule-taints", url.Values{"match": {"web"}, "taints": {"a=b:Never"}}},
		{server + "/assign", server + "/assign", "assign-privateIP", url.Values{"privateIP": {"10.0.1.1/24"}}},
	} {
		fill := defaultFormValues(l.get(t, c.page, http.StatusOK).form(t, c.action))
		for name, value := range c.fill {
			fill[name] = value
		}
		fill.Del("import") // needs no secrets then
		if c.action == server+"/assign" {
			cluster, err := l.store.Cluster(t.Context(), "prod")
			must(t, err)
			fill.Set("cluster", cluster.ID)
		}
		to := l.postNoRedirect(t, c.action, fill).Header.Get("Location")
		if !strings.HasSuffix(to, "#"+c.field) {
			t.Errorf("%s %v leads to %s, not to %s", c.action, c.fill, to, c.field)
			continue
		}
		p := l.get(t, to, http.StatusUnprocessableEntity)
		field, why := p.byID(c.field), p.byID(c.field+"-problem")
		if field == nil || why == nil || attr(field, "aria-invalid") != "true" && field.Data != "textarea" || textOf(why) == "" {
			t.Errorf("%s: the field %s does not say what is wrong", c.action, c.field)
		}
		if !slices.ContainsFunc(p.byTag("a"), func(a *html.Node) bool { return attr(a, "href") == "#"+c.field }) {
			t.Errorf("%s: the top does not lead to the field", c.action)
		}
	}
}

// smallTargetsJS lists the controls that are too short for a finger. Links inside sentences are exempt.
const smallTargetsJS = `[...document.querySelectorAll("a, button, summary, select, textarea, input:not([type=hidden], [type=checkbox], [type=radio])")]
  .filter((e) => e.checkVisibility({ visibilityProperty: true }) && !e.closest("p, svg, pre, thead, dialog, .visually-hidden, .skip"))
  .map((e) => [e, e.getBoundingClientRect().height]).filter(([e, h]) => h > 1 && (h < 24 || h < 44 && e.matches("button:not(.quiet), .button, main summary, .tabs a")))
  .map(([e, h]) => e.tagName + " " + e.textContent.trim().slice(0, 30) + " " + Math.round(h)).slice(0, 5).join(", ")`

// On a phone the first server is visible, because the filters collapse to one line with a count. On a desktop the table fits any
// choice of columns.
func TestServersFitAPhoneAndAnyColumns(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{Phone: true}, "/servers?state=ready&role=controlplane")
	b.WaitForText("Filters (2)", "server-3")
	b.WaitUntil("filters are folded away", `!document.getElementById("filter-cluster").checkVisibility()`)

	if at := webtest.Eval[float64](b, `document.querySelector("tbody tr").getBoundingClientRect().top`); at > 500 {
		t.Errorf("the first server is %.0f points down", at)
	}
	b.ClickText("Filters")
	b.SelectOption("#filter-role", "")
	b.WaitForText("Filters (1)")

	for _, path := range []string{"/", "/servers", "/clusters/prod", "/operations", "/configs", "/rules", "/settings"} {
		b.Navigate(path)
		if low := webtest.Eval[string](b, smallTargetsJS); low != "" {
			t.Errorf("%s: too low for a thumb: %s", path, low)
		}
	}

	b.Emulate(webtest.Options{})
	b.Navigate("/servers")
	b.ClickText("Columns")
	webtest.Eval[bool](b, `(document.querySelectorAll("[name=column]").forEach((c) => { c.checked = true }), true)`)
	b.ClickText("Save columns")
	b.WaitUntil("the table has every column", `document.readyState === "complete" && [...document.querySelectorAll("thead th")].some((th) => th.textContent.includes("Listed"))`)

	for _, screen := range []int64{1024, 1440} {
		b.SetWidth(screen)
		if cut := webtest.Eval[string](b, clippedTablesJS); cut != "" {
			t.Errorf("%d wide, with all columns: %s", screen, cut)
		}
	}
}

package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// No page needs an inline script or style (get rejects such pages), so the policy can forbid them.
func TestNoPageNeedsInlineScriptOrStyle(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	for _, path := range append(l.pagePaths(t), "/nowhere") {
		want := http.StatusOK
		if path == "/nowhere" {
			want = http.StatusNotFound
		}
		p := l.get(t, path, want)
		for _, why := range findLaxDirectives(p.header.Get("Content-Security-Policy")) {
			t.Errorf("%s: %s", path, why)
		}
	}
}

// findLaxDirectives returns the parts of a Content-Security-Policy that are too permissive.
func findLaxDirectives(policy string) []string {
	var out []string
	allowed := map[string]string{}
	for part := range strings.SplitSeq(policy, ";") {
		name, sources, _ := strings.Cut(strings.TrimSpace(part), " ")
		allowed[name] = sources
		for _, source := range strings.Fields(sources) {
			if source != "'self'" && source != "'none'" && !(name == "img-src" && source == "data:") {
				out = append(out, name+" allows "+source)
			}
		}
	}

	if allowed["default-src"] != "'none'" {
		out = append(out, "what no rule is about is allowed: "+allowed["default-src"])
	}
	for _, name := range []string{"script-src", "style-src", "connect-src", "img-src", "font-src", "form-action"} {
		if allowed[name] == "" {
			out = append(out, "no rule for "+name)
		}
	}

	for _, name := range []string{"base-uri", "frame-ancestors"} {
		if allowed[name] != "'none'" {
			out = append(out, name+" is not none")
		}
	}
	return out
}

func TestALaxPolicyIsNoticed(t *testing.T) {
	t.Parallel()
	const strict = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	if why := findLaxDirectives(strict); len(why) > 0 {
		t.Errorf("strict: %v", why)
	}
	for _, with := range [][2]string{
		{"script-src 'self'", "script-src 'self' 'unsafe-inline'"},
		{"style-src 'self'", "style-src 'unsafe-inline'"},
		{"script-src 'self'", "script-src 'self' 'unsafe-eval'"},
		{"connect-src 'self'", "connect-src *"},
		{"default-src 'none'", "default-src 'self'"},
		{"; base-uri 'none'", ""},
		{"; script-src 'self'", ""},
		{strict, ""},
	} {
		if len(findLaxDirectives(strings.Replace(strict, with[0], with[1], 1))) == 0 {
			t.Errorf("%q is taken for strict", with)
		}
	}
}

// A real browser with JavaScript off logs in, filters, lists one cluster's servers and submits forms. A rejected form keeps its input.
func TestEverythingWorksWithoutJavaScript(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{NoScript: true}, "/servers")
	b.WaitForText("1–7 of 7")
	b.Click("#filter-search")
	b.SendKeys("server-4\r")
	b.WaitForText("1–1 of 1", "node-4")
	b.ClickText("Search")
	b.WaitForText("Go to", "Sync all accounts")
	b.Click("#search-words")
	b.SendKeys("server-6\r")
	b.WaitForText("Search for server-6")
	b.Click("main .hit")
	b.WaitForText("Not inspected yet")
	b.Navigate("/clusters")
	b.ClickText("Create cluster")
	b.WaitForText("Existing servers")
	b.ClickText("import its secrets")
	b.Click("#cluster-name")
	b.SendKeys("staging\r")
	b.WaitForText("No secrets were provided")
	b.WaitUntil("what was typed is kept", `document.querySelector("#cluster-name").value === "staging"`)
	b.Click(".running")
	b.WaitUntil("the link leads to a page", `location.search === "?state=active"`)

	if got := b.Path(); got != (&url.URL{Path: "/operations", RawQuery: "state=active"}).String() {
		t.Errorf("what is running leads to %s", got)
	}
}

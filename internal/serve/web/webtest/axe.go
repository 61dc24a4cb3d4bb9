package webtest

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// readAxeScript reads axe-core from tools/web, where npm installs it.
func readAxeScript() ([]byte, error) {
	return os.ReadFile(tier.Path("tools/web/node_modules/axe-core/axe.min.js"))
}

// violation is an accessibility violation that axe-core reports.
type violation struct {
	ID, Impact, Help string
	Nodes            []struct {
		HTML    string `json:"HTML"`
		Summary string `json:"failureSummary"`
	}
}

// runAxeJS runs the axe rules that can be serious, optionally limited to a given list. It disables preloading, because no page
// has cross-origin stylesheets.
//
// It skips elements already checked on another page of the tab: same markup apart from numbers and ids, same position, same
// screen. That covers most rows and menus.
const runAxeJS = `((only) => {
  const screen = [only.length, innerWidth, matchMedia("(prefers-color-scheme: dark)").matches].join();
  const read = new Set(JSON.parse(sessionStorage.getItem(screen) ?? "[]")), known = [];
  const hash = (text) => { let h = 7, g = 11; for (let i = 0; i < text.length; i++) { const c = text.charCodeAt(i); h = Math.imul(h ^ c, 16777619); g = Math.imul(g + c, 2654435761) ^ (g >>> 13); } return h + "," + g; };
  const walk = (e, above) => { for (const c of e.children) {
    const at = above + ">" + c.tagName + "." + c.getAttribute("class");
    if (c.matches("nav, header, section, form, details, tr, li")) {
      const part = hash(at + c.outerHTML.replace(/[0-9a-v]{20}/g, "i").replace(/[0-9]+/g, "0"));
      if (read.has(part)) { known.push(c); continue; }
      read.add(part);
    }
    walk(c, at);
  } };
  walk(document.body, "");
  sessionStorage.setItem(screen, JSON.stringify([...read]));
  const not = axe._audit.rules.filter((r) => r.impact === "minor" || r.impact === "moderate" || (only.length && !only.includes(r.id)));
  const rules = Object.fromEntries(not.map((r) => [r.id, { enabled: false }]));
  return axe.run({ include: [document], exclude: known }, { resultTypes: ["violations"], preload: false, rules }).then((r) => r.violations.map((v) => ({
    ID: v.id, Impact: v.impact, Help: v.help, Nodes: v.nodes.slice(0, 3).map((n) => ({ HTML: n.html, failureSummary: n.failureSummary })) })));
})(%s)`

// screenDependentRules can pass on one screen and fail on another, because they depend on colours, sizes or visibility. All
// other rules depend only on the document.
var screenDependentRules = []string{
	"aria-hidden-focus", "button-name", "color-contrast", "label", "link-in-text-block", "link-name", "nested-interactive",
	"scrollable-region-focusable", "select-name", "target-size",
}

// CheckAccessibility fails the test for each serious or critical violation that axe-core finds on the current page.
func (b *Tab) CheckAccessibility() {
	b.t.Helper()
	b.runAxe([]string{})
}

// RecheckAccessibility runs only the screen-dependent rules, for a page already checked on another screen or colour scheme.
func (b *Tab) RecheckAccessibility() {
	b.t.Helper()
	b.runAxe(screenDependentRules)
}

func (b *Tab) runAxe(rules []string) {
	b.t.Helper()
	script, err := readAxeScript()
	if err != nil {
		tier.Missing(b.t, "axe-core is not installed: run npm ci in tools/web")
	}
	if !Eval[bool](b, "!!window.axe") {
		Eval[bool](b, string(script)+";true")
	}
	only, err := json.Marshal(rules)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, v := range Eval[[]violation](b, fmt.Sprintf(runAxeJS, only)) {
		if v.Impact != "serious" && v.Impact != "critical" {
			continue
		}
		var where []string
		for _, n := range v.Nodes {
			where = append(where, n.HTML+"\n    "+strings.ReplaceAll(n.Summary, "\n", "\n    "))
		}
		b.t.Errorf("%s: %s (%s, %s):\n  %s", b.Path(), v.Help, v.ID, v.Impact, strings.Join(where, "\n  "))
	}
}

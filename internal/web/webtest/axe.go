package webtest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/talos-manager/talos-manager/internal/skip"
)

// axeScript is axe-core, which npm puts into tools/web: above the directory that tests run in.
func axeScript() ([]byte, error) {
	dir, err := os.Getwd()
	for err == nil {
		script, missing := os.ReadFile(filepath.Join(dir, "tools/web/node_modules/axe-core/axe.min.js"))
		if missing == nil || dir == filepath.Dir(dir) {
			return script, missing
		}
		dir = filepath.Dir(dir)
	}
	return nil, err
}

// violation is what axe-core says of a page.
type violation struct {
	ID, Impact, Help string
	Nodes            []struct {
		HTML    string `json:"HTML"`
		Summary string `json:"failureSummary"`
	}
}

// look runs the rules whose violations can be serious, or those of them that are asked for; what it would preload, sheets of other
// origins, no page has. A part that was read on another page of the tab is left out: one that says the same but for numbers and ids, at the
// same place among elements of the same classes, on the same screen. That is true of most rows and menus.
const look = `((only) => {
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

// ofScreens are the rules that a page may keep on one screen and break on another: they look at colours, sizes, and at what is hidden
// elsewhere. The others read the document alone.
var ofScreens = []string{
	"aria-hidden-focus", "button-name", "color-contrast", "label", "link-in-text-block", "link-name", "nested-interactive",
	"scrollable-region-focusable", "select-name", "target-size",
}

// Axe fails the test for every serious or critical violation that axe-core finds on the page as it is now.
func (b *Tab) Axe() {
	b.t.Helper()
	b.axe([]string{})
}

// AxeAgain is Axe for a page that it has read before, on another screen or in other colours.
func (b *Tab) AxeAgain() {
	b.t.Helper()
	b.axe(ofScreens)
}

func (b *Tab) axe(rules []string) {
	b.t.Helper()
	script, err := axeScript()
	if err != nil {
		skip.UnlessCI(b.t, "axe-core is not installed: run npm ci in tools/web")
	}
	if !Eval[bool](b, "!!window.axe") {
		Eval[bool](b, string(script)+";true")
	}
	only, err := json.Marshal(rules)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, v := range Eval[[]violation](b, fmt.Sprintf(look, only)) {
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

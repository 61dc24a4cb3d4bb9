package web_test

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	paletteOpenJS = `document.querySelector("#palette").open`
	andLoadedJS   = ` && document.readyState === "complete"`
)

func TestThePaletteLeadsAnywhereByKeys(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers")
	b.Click("#filter-search")
	b.SendKeys("k", chromedp.KeyModifiers(chromedp.ModifierCtrl))
	b.WaitUntil("Ctrl-K opens the palette from a field, too", paletteOpenJS)
	b.WaitUntil("it offers pages before anything is typed", `document.querySelectorAll("#palette-hits [role=option]").length > 5`)
	b.CheckAccessibility()
	b.SendKeys(kb.Escape)
	b.WaitUntil("Escape closes it and gives the focus back", `!`+paletteOpenJS+` && document.activeElement.id === "filter-search"`)
	webtest.Eval[bool](b, `(document.activeElement.blur(), true)`)
	b.SendKeys("/")
	b.WaitUntil("a slash opens it", paletteOpenJS)
	// Insert it in one piece: the results for a prefix have these servers too, in other positions.
	webtest.Eval[bool](b, `document.execCommand("insertText", false, "server-")`)
	b.WaitUntil("servers are found", `[...document.querySelectorAll("#palette-hits .hit-title")].some((o) => o.innerText.startsWith("server-4"))`)
	b.SendKeys(kb.ArrowDown)
	b.SendKeys(kb.ArrowDown)
	b.WaitUntil("the third is marked, and the focus stays", `document.querySelectorAll("#palette-hits [role=option]")[2].ariaSelected === "true" && document.activeElement.id === "palette-words"`)
	b.SendKeys("\r")
	b.WaitUntil("Enter opens it", `location.pathname === "/servers/`+l.serverNamed(t, "server-2").ID+`"`+andLoadedJS)
	b.SendKeys("/")
	b.WaitUntil("a slash opens it", paletteOpenJS)
	b.SendKeys("install server-6\r") // faster than any response, so Enter must wait
	b.WaitUntil("what was said is begun", `location.pathname === "/install"`+andLoadedJS)
	b.SendKeys("/")
	b.WaitUntil("a slash opens it", paletteOpenJS)
	b.SendKeys("dark col\r")
	b.WaitUntil("what can be done is done, and the page is the same", `document.documentElement.dataset.theme === "dark" && location.pathname === "/install"`+andLoadedJS)
}

func TestTheDrawerUpdatesRunningOperationsLive(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/clusters")
	b.SendKeys("r")
	b.WaitForText("Needs input", "Install Talos on server-2", "Write the image: waiting for the image to be written", "Finished")
	b.CheckAccessibility()
	six := l.serverNamed(t, "server-6")
	l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: six.ID}, workflow.Change{State: fleet.Running, Step: ptr("ask for the rescue system")})
	b.WaitForText("Boot rescue system on server-6", "Activate the rescue system")
	b.ClickText("Close")
	b.WaitUntil("it is closed", `!document.querySelector("#drawer").open`)
	phone := l.openTab(t, webtest.Options{Phone: true, Dark: true}, "/clusters")
	phone.Click("#running")
	phone.WaitForText("Boot rescue system on server-6")
	phone.CheckAccessibility()
}

func TestRowsAreReachedByKeys(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers?sort=name")
	b.SendKeys(kb.Tab)
	b.WaitUntil("the first Tab leads past the rail", `document.activeElement.className === "skip"`)
	b.SendKeys("\r")
	b.WaitUntil("to the content", `document.activeElement.id === "main"`)
	focused := func(name string) string { return `document.activeElement.innerText === "` + name + `"` }
	b.SendKeys("j")
	b.WaitUntil("the first row has the focus", focused("server-0"))
	b.SendKeys("m")
	b.WaitUntil("its menu is open", `document.activeElement.matches("tr details[open][data-menu] > summary")`)
	b.SendKeys(kb.ArrowDown)
	b.WaitUntil("an arrow leads into it", `document.activeElement.matches("tr details[open] :not(summary)")`)
	b.SendKeys(kb.Escape)
	b.WaitUntil("Escape closes it", `document.activeElement.matches("tr details:not([open]) > summary")`)
	b.SendKeys("j")
	b.SendKeys("j")
	b.SendKeys("k")
	b.WaitUntil("the second row has it", focused("server-1"))
	b.SendKeys("x")
	b.WaitForText("1 server selected")
	b.SendKeys("jj")
	b.SendKeys("X", chromedp.KeyModifiers(chromedp.ModifierShift))
	b.WaitForText("3 servers selected")
	b.SendKeys("\r")
	b.WaitUntil("Enter opens the row", `location.pathname === "/servers/`+l.serverNamed(t, "server-3").ID+`"`+andLoadedJS)
	b.SendKeys("go")
	b.WaitUntil("g and o lead to the operations", `location.pathname === "/operations"`+andLoadedJS)
	b.SendKeys("?")
	b.WaitForText("Keyboard shortcuts", "Next row")
	b.CheckAccessibility()
	b.ClickText("Enable single-key")
	b.SendKeys(kb.Escape)
	b.SendKeys("gs")
	b.SendKeys("k", chromedp.KeyModifiers(chromedp.ModifierCtrl))
	b.WaitUntil("only Ctrl-K is left when single keys are off", paletteOpenJS)

	if at := b.Path(); !strings.HasPrefix(at, "/operations") {
		t.Errorf("single keys are off, and lead to %s", at)
	}
}

func TestTextIsCopied(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers")
	b.ClickText("CLI and API")
	// Simulate plain HTTP, where only the legacy copy method is available and reports whether it worked.
	webtest.Eval[bool](b, `(Object.defineProperty(navigator, "clipboard", { value: undefined }), document.addEventListener("copy", () => (window.copied = String(getSelection()) || document.activeElement.value)), true)`)
	b.ClickText("Copy")
	b.WaitUntil("the command was copied", `window.copied === document.querySelector("#as-cli-0").textContent`)
	b.WaitForText("Copied")
}

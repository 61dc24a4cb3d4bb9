package web_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// Each filter field applies when it loses focus, without Enter.
func TestFilterFieldsApplyOnBlur(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	l.seedLogPages(t)
	b := l.openTab(t, webtest.Options{}, "/")
	for _, c := range []struct{ page, field, value string }{
		{"/logs", "service", "kubelet"},
		{"/operations", "server", "server-2"},
		{"/operations", "actor", "admin"},
		{"/events", "actor", "admin"},
		{"/events", "verb", "server"},
	} {
		b.Navigate(c.page)
		b.Type(`main .filter [name="`+c.field+`"]`, c.value)
		b.SendKeys("\t")
		b.WaitUntil(c.page+" is filtered by "+c.field, `new URLSearchParams(location.search).get("`+c.field+`") === "`+c.value+`"`)
	}
}

// An invalid filter shows its error above the list until it is corrected.
func TestARefusedFilterSaysWhy(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	l.seedLogPages(t)
	b := l.openTab(t, webtest.Options{Phone: true}, "/logs?regexp=true")
	b.Type("#logs-text", "*etcd")
	b.WaitForText("missing argument to repetition operator")
	saveScreenshots(b, "refused-filter")
	b.Type("#logs-text", "kube-api-access-39[89]")
	b.WaitUntil("it is filtered, and nothing is refused", `document.querySelectorAll(".node-log li").length === 2 && !document.querySelector("main .notice.broken")`)
}

// After the session ends, a filter leads to the login and then to the filtered page.
func TestFilteringAfterLogoutLeadsToTheLogin(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers")
	logOut(b)
	// Set the text at once, like a paste. Typing would trigger the redirect after a few letters.
	webtest.Eval[bool](b, `((f) => { f.value = "server-1"; return f.dispatchEvent(new Event("input", { bubbles: true })) })(document.querySelector("#filter-search"))`)
	b.Type("#password", password)
	b.ClickText("Log in")
	b.WaitUntil("the servers are filtered", `location.search === "?search=server-1" && document.querySelectorAll("#servers-table tbody tr").length === 1`)
}

// A filter request that gets no response is retried when the server is back.
func TestAFilterOutlivesARestartOfTheProgram(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers")
	l.restart(t, func() {
		b.Type("#filter-search", "server-1")
		b.WaitForText("Reconnecting")
	})
	b.WaitUntil("the servers are filtered", `location.search === "?search=server-1" && document.querySelectorAll("#servers-table tbody tr").length === 1`)
	b.WaitUntil("it is connected again", `document.getElementById("reconnecting").hidden`)
	b.IgnoreErrors("/live/", "/servers", "[object Event]", "htmx:", "ERR_CONNECTION") // the failed requests
	b.Navigate("/nowhere")
}

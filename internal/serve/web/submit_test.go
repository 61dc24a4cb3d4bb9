package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// Long input survives both an expired session and a stray click.
func TestUnsavedInputIsNotLost(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	b := l.openTab(t, webtest.Options{Phone: true}, "/modernise")
	b.Type("#paste-text", "machine: {}")
	logOut(b)
	b.ClickText("Preview migration")
	b.WaitForText("Not submitted: you are logged out", "Your input is preserved")
	saveScreenshots(b, "unsent")
	b.WaitUntil("the text is there", `document.getElementById("paste-text").value === "machine: {}"`)
	b.WaitUntil("the login opens beside it", `document.querySelector("[data-unsent] a").target === "_blank"`)
	logIn(b)
	b.ClickText("Preview migration")
	b.WaitUntil("it was sent", `location.search.includes("sent=")`)
	if n := b.DialogCount(); n != 0 {
		t.Errorf("it was asked %d times whether to leave a text that was sent", n)
	}

	b.Type("#paste-text", "cluster: {}")
	b.Navigate("/servers")
	if n := b.DialogCount(); n != 1 {
		t.Errorf("it was asked %d times whether to leave a text that was not sent", n)
	}
}

// abortSubmitsJS aborts every form submission from now on, as Escape does. Calling passes() simulates half a minute passing.
const abortSubmitsJS = `(() => {
  const later = setTimeout, late = [];
  window.times = 0;
  window.setTimeout = (f, ms, ...with_) => (ms < 30000 ? later(f, ms, ...with_) : late.push(f));
  window.passes = () => late.splice(0).forEach((f) => f());
  window.addEventListener("submit", (event) => {
    if (!event.defaultPrevented) times++;
    event.preventDefault();
  });
  return true;
})()`

// A form is submitted only once, whichever button is used. It can be submitted again after it was aborted.
func TestAFormIsSentOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers")
	webtest.Eval[bool](b, abortSubmitsJS)
	b.Click(`input[name="server"]`)
	const sync = `#servers-bulk [formaction="/servers/sync"]`
	b.Click(sync)
	b.WaitForText("Syncing…")
	b.Click(sync)
	if n := webtest.Eval[int](b, "times"); n != 1 {
		t.Errorf("it was sent %d times", n)
	}
	webtest.Eval[bool](b, "(passes(), true)")
	b.Click(sync)
	b.WaitUntil("it is sent again", "times === 2")
}

// A download does not leave the page, so only download forms can be resubmitted immediately.
func TestDownloadsAreMarked(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	for _, path := range []string{"/clusters/prod", "/clusters/prod/access", "/servers/server-5/config", "/recipes/extension-service-config"} {
		for _, f := range l.get(t, path, http.StatusOK).byTag("form") {
			action := attr(f, "action")
			downloads := strings.HasSuffix(action, "/talosconfig") || strings.HasSuffix(action, "/kubeconfig") || strings.HasSuffix(action, "/machine-config")
			if downloads != hasAttr(f, "data-download") {
				t.Errorf("%s: the form of %s is marked wrongly", path, action)
			}
		}
	}
}

// A form submitted after the session ended returns to its page after the login.
func TestAFormSentAfterLogoutLeadsBackToItsPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for from, want := range map[string]string{
		l.server.URL + "/servers?search=a": "/login?next=" + url.QueryEscape("/servers?search=a"),
		"https://example.com/servers":      "/login",
		"":                                 "/login",
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, l.server.URL+"/servers/sync", nil)
		must(t, err)
		if from != "" {
			req.Header.Set("Referer", from)
		}
		r, err := http.DefaultTransport.RoundTrip(req)
		must(t, err)
		r.Body.Close()
		if to := r.Header.Get("Location"); to != want {
			t.Errorf("from %q it leads to %q, want %q", from, to, want)
		}
	}
}

package web_test

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// openTab opens a logged-in browser tab at path.
func (l *lab) openTab(t testing.TB, o webtest.Options, path string) *webtest.Tab {
	t.Helper()
	b := webtest.Open(t, l.server.URL, o)
	b.Navigate("/login")
	b.Type("#password", password)
	b.ClickText("Log in")
	b.WaitForText("Overview")
	b.Navigate(path)
	return b
}

// pagePaths returns at least one URL for each kind of page. Each area lists its URLs next to its own tests.
func (l *lab) pagePaths(t testing.TB) []string {
	t.Helper()
	all := []string{
		"/", "/servers", "/servers?state=broken", "/clusters", "/accounts", "/operations", "/events", "/clusters/prod",
		"/clusters/prod/cost", "/cost", "/servers/server-6/price",
		"/clusters/empty", "/install?server=server-6", "/rescue?server=server-6",
	}
	for _, name := range []string{"server-0", "server-1", "server-5", "server-7"} {
		all = append(all, "/servers/"+l.serverNamed(t, name).ID)
	}
	for _, more := range []func(testing.TB) []string{
		l.framePagePaths, l.actionPagePaths, l.serverTablePaths, l.seedWizardPages, l.seedServerPages,
		l.seedConfigPages, l.seedGalleryPages, l.seedClusterPages, l.seedFirewallPages, l.seedAddonPages,
		l.seedCloudPages, l.seedOperationPages, l.seedLogPages, l.seedMirrorPage, l.seedNotifierPage,
		l.seedPeoplePages, l.seedTokenPages, l.seedSignOnPage, l.seedExtensionPages, l.seedAuditPages,
		l.seedUsagePages,
	} {
		all = append(all, more(t)...)
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(path string) bool {
		again := seen[path]
		seen[path] = true
		return again
	})
}

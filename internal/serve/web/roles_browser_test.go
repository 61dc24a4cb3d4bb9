package web_test

import (
	"fmt"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// switchTo gives the tab the session of v, and opens path.
func (v viewer) switchTo(b *webtest.Tab, path string) {
	for _, c := range v.cookies {
		webtest.Eval[string](b, fmt.Sprintf("document.cookie = %q", c.Name+"="+c.Value+"; path=/"))
	}
	b.Navigate(path)
}

func TestEachRoleInABrowser(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	stopped := "/operations/" + l.operationsOf(t, "server-3")[0].ID
	otto := l.loginAs(t, "otto", l.binding(t, operator, "prod"))
	b := webtest.Open(t, l.server.URL, webtest.Options{})
	b.IgnoreErrors("403")
	b.Navigate("/login")

	l.loginAs(t, "nina").switchTo(b, "/")
	b.WaitForText("You have no role yet", "Ask an administrator for one: admin")
	b.SendKeys("/r?") // keys of the search and the drawer, which this page lacks
	b.WaitForText("Keyboard shortcuts")

	l.loginAs(t, "rita", l.binding(t, reader, "")).switchTo(b, stopped)
	b.WaitForText("“Retry”: This requires the role operator. Ask otto or admin.")
	b.Navigate("/servers")
	b.SendKeys("jx") // a reader's rows have no checkbox
	b.Navigate("/clusters/prod/delete")
	b.WaitForText("Permission denied", "This requires the role administrator in cluster prod, but rita is reader globally", "Ask a user with that role: admin")

	otto.switchTo(b, "/operations/"+l.operationsOf(t, "server-1")[0].ID)
	b.ClickText("Cancel")
	b.ClickText("Cancel operation")
	b.WaitUntil("the operation is cancelled", `!document.getElementById("panel-cancel")`)

	l.loginAs(t, "ada", l.binding(t, administrator, "prod")).switchTo(b, "/clusters/prod/settings")
	b.ClickText("Wait until all nodes")
	b.WaitUntil("the gate is listed", `!!document.getElementById("gate-nodes")`)

	l.loginAs(t, "sara", l.binding(t, allRights, "")).switchTo(b, "/clusters/prod/backups")
	b.WaitForText("Snapshot file")
	b.AssertNoErrors()
}

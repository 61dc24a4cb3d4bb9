package web_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/cli"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (p *parsedPage) byClass(class string) []*html.Node {
	return p.findAll(func(n *html.Node) bool { return attr(n, "class") == class })
}

func TestEachFilterCanBeRemovedSeparately(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	p := l.get(t, "/servers?state=known&search=server&location=FSN1-DC8&missing=true", http.StatusOK)
	p.assertText(t, "State: Unassigned or not installed", "Search: server", "Location: FSN1-DC8", "Missing: included", "Clear all", "server-6", "server-7")
	chips := p.byClass("chip")
	if len(chips) != 4 {
		t.Fatalf("%d chips", len(chips))
	}
	for _, c := range chips {
		name, _, _ := strings.Cut(strings.ToLower(textOf(c)), ":")
		if q, err := url.ParseQuery(strings.TrimPrefix(attr(c, "href"), "/servers?")); err != nil || len(q) != 3 || q.Has(name) {
			t.Errorf("the chip of %s leads to %s", name, attr(c, "href"))
		}
	}
}

func TestServersAreFilteredByProblemAndLocation(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	all := manyServers(3)
	all[1].Location = "HEL1-DC2"
	l.storeServers(t, robot, all...)
	for _, v := range all[1:] {
		must(t, l.store.SetFacts(t.Context(), l.serverNamed(t, v.Name).ID, fleet.Facts{At: time.Now()}))
	}
	p := l.get(t, "/servers?problem=uuid&location=HEL1-DC2", http.StatusOK)
	p.assertText(t, "box-1", "1–1 of 1", "Problem: Invalid UUID", "Location: HEL1-DC2", "server list --location=HEL1-DC2 --problem=uuid",
		"GET /api/v1/servers?location=HEL1-DC2&problem=uuid")
	p.assertNoText(t, "box-2")
	if form := defaultFormValues(p.form(t, "/servers")); form.Get("problem") != "uuid" || form.Get("location") != "HEL1-DC2" {
		t.Errorf("the filter has %v", form)
	}
	l.get(t, "/servers?problem=draft", http.StatusOK).assertText(t, "No matching servers")
}

func TestColumnsAreChosenAndKept(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	p := l.get(t, "/servers?state=ready", http.StatusOK)
	p.assertNoText(t, "64 GiB")
	p = l.submit(t, p, "/servers/columns", url.Values{"column": {"memory", "disks", "cores", "nonsense"}, "usual": nil}, http.StatusOK)
	if p.path != "/servers?state=ready" {
		t.Errorf("led to %s", p.path)
	}
	p.assertText(t, "64 GiB", "4.5 TB", "server-3")
	if heads := len(p.byTag("th")); heads != 7 { // checkbox, name, three columns, menu, and the row header
		t.Errorf("%d heads", heads)
	}
	l.get(t, "/servers?sort=-memory", http.StatusOK)
	p = l.submit(t, p, "/servers/columns", url.Values{"usual": {"true"}}, http.StatusOK)
	p.assertNoText(t, "64 GiB")
}

func TestARowOffersTheCommonActionsOfItsServer(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	_, nodes := l.addRunningCluster(t, robot, "prod", 3, 57)
	p := l.get(t, "/servers", http.StatusOK)
	if menu := textOf(p.byID("server-" + nodes[0].ID)); !strings.Contains(menu, "Reboot…") || strings.Contains(menu, "Wipe") {
		t.Errorf("the row says %q", menu)
	}
	if size := len(p.source); size > 120_000 {
		t.Errorf("a full table has %d bytes", size)
	}
	if p = l.get(t, "/servers?edit="+nodes[0].ID, http.StatusOK); p.path != "/servers/"+nodes[0].ID+"/assign" {
		t.Errorf("the address of a row's former panel leads to %s", p.path)
	}
}

func TestManyServersAreAssignedAtOnce(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, manyServers(130)...)
	cluster := l.createProdCluster(t)
	p := l.get(t, "/servers/assign?"+url.Values{"all": {"true"}, "of": {"search=box-1"}}.Encode(), http.StatusOK)
	p.assertText(t, "Assign 41 servers", "box-129")
	p.assertNoText(t, "box-29 ")
	l.submit(t, p, "/servers/assign", nil, http.StatusUnprocessableEntity).assertText(t, "Nothing would change")
	l.submit(t, p, "/servers/assign", url.Values{"cluster": {cluster.ID}, "role": {"worker"}}, http.StatusOK).assertText(t, "Changed the assignment of 41 servers")
	l.get(t, "/servers?cluster="+cluster.ID+"&role=worker", http.StatusOK).assertText(t, "1–41 of 41")

	free, node := l.serverNamed(t, "box-2"), l.serverNamed(t, "box-12")
	must(t, l.store.SetState(t.Context(), node.ID, fleet.Known, fleet.Ready))
	q := url.Values{"server": {free.ID, node.ID}}.Encode()
	l.get(t, "/servers/assign?"+q, http.StatusOK).assertText(t, "Assign 2 servers", "It is a node")
	r, err := l.browser.PostForm(l.server.URL+"/servers/assign", url.Values{"servers": {node.ID}, "cluster": {records.Unassigned}})
	l.readPage(t, r, err, http.StatusPreconditionFailed).assertText(t, "box-12 is a node")
	r, err = l.browser.PostForm(l.server.URL+"/rescue", url.Values{"servers": {free.ID + " " + node.ID}})
	p = l.readPage(t, r, err, http.StatusPreconditionFailed)
	p.assertText(t, "Booting the rescue system on 1 server; 1 server refused", "server box-12 is a node")
	if got := len(l.operationsOf(t, "box-2")); got != 1 {
		t.Errorf("box-2 has %d operations", got)
	}
	p = l.get(t, "/servers/install?all=true&of=search%3Dbox-11", http.StatusOK)
	if !strings.HasPrefix(p.path, "/install?") || strings.Count(p.path, "server=") != 11 {
		t.Errorf("led to %s", p.path)
	}
	l.storeServers(t, robot, manyServers(1100)...)
	l.get(t, "/rescue?all=true&of=", http.StatusUnprocessableEntity).assertText(t, "You selected 1100 servers; the limit is 1000")
	l.get(t, "/servers/install?all=true&of=", http.StatusUnprocessableEntity).assertText(t, "the install wizard's limit is 200")
}

func TestTheTableSaysWhatIsInTheRescueSystem(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, manyServers(2)...)
	s := l.serverNamed(t, "box-1")
	l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: s.ID}, workflow.Change{State: fleet.Succeeded, Finished: ptr(s.SeenAt), Release: true})
	p := l.get(t, "/servers?search=box-1", http.StatusOK)
	p.assertText(t, "Rescue system,")
	l.get(t, "/servers?search=box-0", http.StatusOK).assertNoText(t, "Rescue system,")
}

func TestTheTableInABrowser(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, manyServers(60)...)
	b := l.openTab(t, webtest.Options{}, "/servers")
	webtest.Eval[bool](b, `document.getElementById("as-commands").open = true`)
	b.Click("#filter-search")
	b.SendKeys("box-1")
	b.WaitUntil("the table is filtered", `document.querySelector(".pager").innerText.includes("1–11 of 11")`)
	b.SendKeys("2")
	b.WaitUntil("the table is filtered again", `document.querySelector(".pager").innerText.includes("1–1 of 1")`)

	if !webtest.Eval[bool](b, `document.activeElement.id === "filter-search" && document.activeElement.value === "box-12" && location.search === "?search=box-12"`) {
		t.Errorf("the focus, or what was typed, is gone; at %s", b.Path())
	}
	b.WaitUntil("the export, the commands, and where forms lead back to, are those of the filter", `document.querySelector("#export-links a").search.includes("search=box-12") &&
		document.getElementById("as-commands").open && document.getElementById("as-cli-0").innerText.includes("--search=box-12") && !document.querySelector("#as-list [data-copy]").hidden &&
		document.getElementById("theme-next").value === "/servers?search=box-12" && document.getElementById("palette-next").value === "/servers?search=box-12"`)
	b.Navigate("/servers?search=box-1")
	b.Click("tbody tr:nth-child(2) .choose input")
	webtest.Eval[bool](b, `document.querySelectorAll(".choose input")[4].dispatchEvent(new MouseEvent("click", { bubbles: true, cancelable: true, shiftKey: true }))`)
	b.WaitForText("4 servers selected:")
	b.SetWidth(1024)
	b.WaitUntil("the headings are one row, with fewer columns", `getComputedStyle(document.querySelector("thead tr")).display === "table-row" && !document.querySelector(".column-product").checkVisibility()`)
	b.ClickText("Boot rescue")
	b.WaitForText("Boot the rescue system on 4 servers")
	b.ClickText("Boot the rescue system on 4 servers")
	b.WaitUntil("it lands on the run", `location.pathname === "/run"`)
	b.Navigate("/servers")
	b.ClickText("All 60 matching")
	b.WaitForText("60 servers selected:")
	b.ClickText("Assign…")
	b.WaitForText("Assign 56 servers")
}

// The CLI command and API call on the page list the same servers as the page, for every filter.
func TestTheCommandsOfTheServersPageListItsServers(t *testing.T) {
	l := newLab(t)
	l.populate(t)
	_, token, err := l.app.Access.NewToken(t.Context(), "admin", "same", time.Time{})
	must(t, err)
	states := []string{"known", "installing", "configured", "unhealthy", "broken"} // used in URLs of earlier releases
	for _, o := range records.StateOptions() {
		states = append(states, o.Value)
	}
	for _, state := range states {
		for _, missing := range []string{"", "&missing=true"} {
			p := l.get(t, "/servers?state="+state+missing, http.StatusOK)
			words, err := splitCommandLine(trimmedText(p.byID("as-cli-0")))
			must(t, err)
			var out, said bytes.Buffer
			code := cli.Run("test", append(words[1:], "-o", "json", "--url", l.server.URL, "--token", token), strings.NewReader(""), &out, &said)
			var listed, asked client.List[client.Server]
			if code != 0 || json.Unmarshal(out.Bytes(), &listed) != nil {
				t.Errorf("%v ends with %d: %s", words, code, said.String())
				continue
			}
			_, address, _ := strings.Cut(trimmedText(p.byID("as-api-0")), " ")
			r, err := l.browser.Get(l.server.URL + address)
			must(t, err)
			err = json.NewDecoder(r.Body).Decode(&asked)
			r.Body.Close()
			shown := len(p.findAll(func(n *html.Node) bool { return attr(n, "name") == "server" && attr(n, "type") == "checkbox" }))
			if err != nil || listed.Total != shown || asked.Total != shown {
				t.Errorf("%s%s: %d servers on the page, %d by %v, %d by %s, %v", state, missing, shown, listed.Total, words, asked.Total, address, err)
			}
		}
	}
}

package web_test

import (
	"cmp"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func TestSearchFindsWhateverHasAName(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	_, err := l.store.CreateConfig(t.Context(), fleet.Config{Name: "base-config"}, "admin")
	must(t, err)
	_, err = l.store.CreateSchematic(t.Context(), fleet.Schematic{Name: "with-iscsi"})
	must(t, err)
	four, six := l.serverNamed(t, "server-4"), l.serverNamed(t, "server-6")
	asking := l.latestOperationID(t, "server-2")
	for _, c := range []struct {
		reason, words string
		want          []string // URLs
	}{
		{"by name", "server-4", []string{"/servers/" + four.ID, "/operations/" + l.latestOperationID(t, "server-4")}},
		{"by hostname, in any case", "NODE-4", []string{"/servers/" + four.ID}},
		{"by address", "198.51.100.14", []string{"/servers/" + four.ID}},
		{"by id", four.ID, []string{"/servers/" + four.ID}},
		{"by UUID", sampleFacts(4).UUID, []string{"/servers/" + four.ID}},
		{"by serial number of a disk", "wd45", []string{"/servers/" + four.ID}},
		{"a cluster", "prod", []string{"/clusters/"}},
		{"a config", "base", []string{"/configs/"}},
		{"a schematic", "iscsi", []string{"/schematics/"}},
		{"what asks, by its server", "install server-2", []string{"/operations/" + asking}},
		{"an operation by its id", asking, []string{"/operations/" + asking}},
		{"a page", "audit log", []string{"/audit"}},
		{"something to do with a server", "install server-6", []string{"/install?server=" + six.ID}},
		{"the beginning of a verb", "resc on server-6", []string{"/servers/" + six.ID + "/rescue"}},
	} {
		p := l.get(t, "/search?"+url.Values{"q": {c.words}}.Encode(), http.StatusOK)
		for _, want := range c.want {
			if !p.linksTo(want) {
				t.Errorf("%s: %q does not lead to %s:\n%s", c.reason, c.words, want, p.text())
			}
		}
	}

	l.get(t, "/search?q=zzz", http.StatusOK).assertText(t, "No results for “zzz”")
	csv := l.get(t, "/search?q=server-4&export=csv", http.StatusOK).source
	if !strings.Contains(csv, "Servers,server-4,") {
		t.Errorf("the export is\n%s", csv)
	}
}

func TestSearchOffersActions(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "db-1", "db-2")
	p := l.get(t, "/search?q=sync+accounts", http.StatusOK)
	l.submit(t, p, "/servers/sync", nil, http.StatusOK).assertText(t, "Synced all accounts: 2 servers listed")
}

// linksTo reports whether the page's main content links to address, or below it if address ends in a slash.
func (p *parsedPage) linksTo(address string) bool {
	for _, a := range p.byTag("a") {
		to := attr(a, "href")
		if hasAncestor(a, "main") && (to == address || strings.HasSuffix(address, "/") && strings.HasPrefix(to, address)) {
			return true
		}
	}
	return false
}

func (l *lab) latestOperationID(t testing.TB, server string) string {
	t.Helper()
	p := l.get(t, "/servers/"+l.serverNamed(t, server).ID, http.StatusOK)
	for _, a := range p.byTag("a") {
		if id, is := strings.CutPrefix(attr(a, "href"), "/operations/"); is && id != "" {
			return id
		}
	}
	t.Fatalf("%s had no operation", server)
	return ""
}

func TestAnExactServerNameMatchComesFirst(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	all := []fleet.Server{{ProviderID: "1", Name: "DB-1", Architecture: fleet.AMD64}}
	for i := range 20 {
		all = append(all, fleet.Server{ProviderID: fmt.Sprint(10 + i), Name: fmt.Sprintf("a-db-1%02d", i), Architecture: fleet.AMD64})
	}
	l.storeServers(t, robot, all...)
	id := l.serverNamed(t, "DB-1").ID
	for words, want := range map[string]string{"DB-1": "/servers/" + id, "Install Talos on DB-1": "/install?server=" + id} {
		p := l.get(t, "/search?"+url.Values{"q": {words}}.Encode(), http.StatusOK)
		for _, a := range p.byTag("a") {
			if attr(a, "class") != "hit" {
				continue
			}
			if to := attr(a, "href"); to != want {
				t.Errorf("%q finds %s first", words, to)
			}
			break
		}
	}
	l.get(t, "/search?q=db-1", http.StatusOK).assertText(t, "All 21 matching servers")
}

// The palette searches on every keystroke, so it shows only a few results even among 5,000 servers.
func TestThePaletteLimitsItsResults(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, manyServers(5000)...)
	r, err := l.browser.Get(l.server.URL + "/search/hits?q=box")
	must(t, err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	must(t, err)
	if n := strings.Count(string(body), `role="option"`); r.StatusCode != http.StatusOK || n != 9 || !strings.Contains(string(body), "All 5000 matching servers") {
		t.Errorf("%s: %d options:\n%s", r.Status, n, body)
	}
	if len(body) > 30_000 {
		t.Errorf("%d bytes", len(body))
	}
}

func BenchmarkSearch(b *testing.B) {
	l := newLab(b)
	robot, _ := l.addAccounts(b)
	l.storeServers(b, robot, manyServers(5000)...)
	for i := range 5000 {
		facts := sampleFacts(i)
		facts.Dmidecode = strings.Repeat("Handle 0x0001, DMI type 1, 27 bytes\n", 30) // a realistic length
		must(b, l.store.SetFacts(b.Context(), l.serverID(b, 7000+i), facts))
	}
	for _, words := range []string{"box-4711", "box", "S123", "nothing"} {
		b.Run(words, func(b *testing.B) {
			for b.Loop() {
				r, err := l.browser.Get(l.server.URL + "/search/hits?q=" + words)
				must(b, err)
				_, err = io.Copy(io.Discard, r.Body)
				must(b, err)
				r.Body.Close()
			}
		})
	}
}

func (l *lab) serverID(t testing.TB, provider int) string {
	t.Helper()
	name := fmt.Sprintf("box-%d", provider-7000)
	if provider == 7000 {
		name += ` "a", b`
	}
	return l.serverNamed(t, name).ID
}

// populateRunning is like populate, but the cluster prod is bootstrapped.
func (l *lab) populateRunning(t testing.TB) fleet.Cluster {
	t.Helper()
	l.populate(t)
	c, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	c.BootstrappedAt = time.Now().Add(-72 * time.Hour)
	must(t, l.store.MarkBootstrapped(t.Context(), c.ID, c.BootstrappedAt))
	return c
}

// firstHit returns the title and the address of the result that Enter opens.
func (l *lab) firstHit(t testing.TB, words string) (title, address string) {
	t.Helper()
	p := l.get(t, "/search?"+url.Values{"q": {words}}.Encode(), http.StatusOK)
	for n := range p.root.Descendants() {
		if attr(n, "class") == "hit" {
			return textOf(n), cmp.Or(attr(n, "href"), attr(n.Parent, "action"))
		}
	}
	return "", ""
}

func TestSearchUnderstandsTheWordsThatPeopleUse(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.populateRunning(t)
	cluster, node := "/clusters/"+c.ID, "/servers/"+l.serverNamed(t, "server-3").ID
	for words, want := range map[string]string{
		"prod":                     cluster,
		"upgrade prod":             cluster + "/upgrade",
		"Update k8s of prod":       cluster + "/kubernetes",
		"restart the cluster prod": cluster + "/reboot",
		"back up prod":             cluster + "/backup",
		"policy prod":              cluster + "/settings#cluster-policy",
		"kubeconfig":               "/clusters/",
		"certificate":              "/clusters/",
		"etcd":                     "/clusters/",
		"reboot server-3":          node + "/reboot",
		"server-3 restart":         node + "/reboot",
		"cordon node-3":            node + "/cordon",
		"logs server-3":            node + "/logs",
		"logs":                     "/logs",
		"notifier":                 "/notifiers",
		"pods server-3":            node + "#usage",
		"cost":                     "/cost",
		"sign":                     "/single-sign-on",
	} {
		if title, got := l.firstHit(t, words); got != want && (want != "/clusters/" || !strings.HasPrefix(got, want)) {
			t.Errorf("%q opens %q at %s, want %s", words, title, got, want)
		}
	}
}

func TestSearchStartsOnlyWhatTheUserSpelledOut(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.populateRunning(t)
	cordon := "/servers/" + l.serverNamed(t, "server-3").ID + "/cordon"
	for words, starts := range map[string]bool{
		"cordon server-3": true, "node-3 Cordon please": true,
		"pods": false, "pods server-3": false, "cordon": false, "cordon server-": false, "cord server-3": false, "server-3": false,
	} {
		p := l.get(t, "/search?"+url.Values{"q": {words}}.Encode(), http.StatusOK)
		if p.hasForm(cordon) != starts || !starts && strings.Contains(p.source, "Starts immediately") {
			t.Errorf("%q: want an immediate start to be %v", words, starts)
		}
	}
	if l.get(t, "/search?q=refresh", http.StatusOK).hasForm("/servers/sync") {
		t.Error("a synonym starts a sync")
	}
	if title, to := l.firstHit(t, "delete node"); strings.HasPrefix(to, "/clusters/"+c.ID) {
		t.Errorf("delete node opens %q", title)
	}
}

func TestSearchFindsEveryActionAndPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.populateRunning(t)
	node := l.serverNamed(t, "server-3")
	for _, a := range append(page.Actions(t.Context(), page.Subject{Cluster: &c}), page.Actions(t.Context(), page.Subject{Server: &node})...) {
		if p := l.get(t, "/search?"+url.Values{"q": {a.Title}}.Encode(), http.StatusOK); !strings.Contains(p.source, `"`+html.EscapeString(a.Href)+`"`) {
			t.Errorf("%q does not find %s", a.Title, a.Href)
		}
	}

	listed := l.get(t, "/search", http.StatusOK)
	needSelection := []string{"/{$}", "/search", "/failed", "/run", "/apply", "/power", "/reboot", "/uncordon", "/install/plan", "/servers/assign", "/servers/vswitch"}
	for _, path := range web.PagePaths() {
		if !strings.Contains(path, "{") && !slices.Contains(needSelection, path) && !listed.linksTo(path) {
			t.Errorf("the search does not offer %s", path)
		}
	}
}

func TestSearchAnswersWhyWithTheCause(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.populateRunning(t)
	if title, _ := l.firstHit(t, "why is server-0 red?"); !strings.Contains(title, "Unassigned") {
		t.Errorf("a server without a cause: %q", title)
	}
	if title, to := l.firstHit(t, "why is node-3 red"); !strings.Contains(title, "The install of server-3 failed") || to != "/clusters/"+c.ID {
		t.Errorf("a stopped install: %q at %s", title, to)
	}
	node := l.serverNamed(t, "server-3")
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{{ServerID: node.ID, Node: "node-3", Check: fleet.FaultCordon, Since: time.Now().Add(-48 * time.Hour)}}, nil, nil))
	p := l.get(t, "/search?q=what+is+wrong+with+prod", http.StatusOK)
	p.assertText(t, "has been cordoned since", "Uncordon")
	if strings.Contains(p.source, `action="/servers/`) {
		t.Error("a remedy starts on a node that the query does not name")
	}
}

func TestPaletteFindsCurrentAndFormerTerms(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for want, queries := range map[string][]string{
		"/people":                  {"users", "rbac", "people"},
		"/accounts":                {"providers", "orphaned resources", "rate limits", "accounts", "leftovers", "budgets"},
		"/profile":                 {"2fa", "second factor", "your login"},
		"/modernise":               {"migrate", "update old patches"},
		"/clusters/adopt":          {"adopt", "import", "take over"},
		"/servers?cluster=none":    {"unassigned servers", "free servers"},
		"/operations?state=asking": {"needs input", "questions"},
	} {
		for _, words := range queries {
			if !l.get(t, "/search?"+url.Values{"q": {words}}.Encode(), http.StatusOK).linksTo(want) {
				t.Errorf("%q does not find %s", words, want)
			}
		}
	}
}

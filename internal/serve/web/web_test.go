package web_test

import (
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// crawl opens every page that is reachable by links and returns the URLs.
func crawl(t *testing.T, l *lab) []string {
	t.Helper()
	seen, queue := map[string]bool{"/": true}, []string{"/"}
	var out []string
	for len(queue) > 0 {
		path := queue[0]
		queue = queue[1:]
		if strings.HasSuffix(path, ".txt") {
			continue
		}
		out = append(out, path)
		for _, a := range l.get(t, path, http.StatusOK).byTag("a") {
			to, _, _ := strings.Cut(attr(a, "href"), "#")
			if to != "" && !seen[to] {
				seen[to] = true
				queue = append(queue, to)
			}
		}
	}
	return out
}

func TestEveryPageIsSoundWithoutRecords(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	crawl(t, l)
	for path, words := range map[string][]string{
		"/":           {"Your first cluster", "List my servers", "ssh-ed25519", "No active operations"},
		"/servers":    {"No servers yet", "Add an account"},
		"/clusters":   {"No clusters yet", "Create cluster"},
		"/accounts":   {"No provider accounts yet", "Test and add", "SHA256:"},
		"/operations": {"No operations yet"},
		"/events":     {"No events yet"},
		"/install":    {"No unassigned servers", "Add a server manually"},
		"/rescue":     {"No servers selected"},
		"/apply":      {"No servers selected"},
	} {
		l.get(t, path, http.StatusOK).assertText(t, words...)
	}
}

func TestEveryPageIsSoundWithRecords(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	paths := crawl(t, l)
	for _, want := range []string{"/servers/", "/clusters/", "/operations/"} {
		if !slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(p, want) }) {
			t.Errorf("no link leads to %s…", want)
		}
	}

	if len(paths) < 25 {
		t.Errorf("only %d pages are linked: %v", len(paths), paths)
	}
	for path, words := range map[string][]string{
		"/":                        {"1 needs input", "Active operations", "prod", "Recent activity"},
		"/servers":                 {"server-1", "node-1", "Installing", "Write the image: waiting for the image to be written", "Not Ready", "Joining", "1–7 of 7"},
		"/servers?state=ready":     {"server-3"},
		"/servers/server-0":        {"Unassigned", "64 GiB", "Assign to a cluster"},
		"/servers/server-0/disks":  {"nvme0n1", "eui.0000000000000000", "ext4 on nvme0n1p1, linux_raid_member", "512 GB"},
		"/servers/server-1":        {"Write the image: waiting for the image to be written", "500 MB of 1 GB", "its UUID was another"},
		"/servers/server-3":        {"Control plane of prod", "Remove node…"},
		"/servers/server-6":        {"Not inspected yet"},
		"/clusters/prod":           {"node-3", "5 nodes", "Recent activity"},
		"/clusters/empty":          {"Empty", "Add nodes…"},
		"/accounts":                {"Connected", "Problem", "401 unauthorized"},
		"/operations":              {"Needs input", "Failed", "Cancelled", "Done", "Waiting", "Bootstrap etcd"},
		"/operations?state=failed": {"Install Talos", "the disk is gone"},
		"/events":                  {"created prod at", "rule.delete"},
		"/events?search=prod":      {"created prod at"},
	} {
		l.get(t, path, http.StatusOK).assertText(t, words...)
	}

	l.get(t, "/servers?state=ready", http.StatusOK).assertNoText(t, "server-1")
	l.get(t, "/servers", http.StatusOK).assertNoText(t, "server-7")
	l.get(t, "/servers?missing=true", http.StatusOK).assertText(t, "server-7", "Its account no longer lists it")
	l.get(t, "/servers?search=100.14", http.StatusOK).assertText(t, "server-4", "1–1 of 1")
	l.get(t, "/servers?search=nothing", http.StatusOK).assertText(t, "No matching servers")
	p := l.submit(t, l.get(t, "/servers", http.StatusOK), "/servers", url.Values{"search": {"server-4"}, "role": {"worker"}}, http.StatusOK)
	if p.assertText(t, "1–1 of 1"); attr(p.byID("filter-search"), "value") != "server-4" || p.byID("server-"+l.serverNamed(t, "server-4").ID) == nil {
		t.Error("the filter without JavaScript does not filter, or forgets what was searched")
	}
	l.get(t, "/nowhere", http.StatusNotFound).assertText(t, "Page /nowhere not found", "1 needs input")
	l.get(t, "/servers/server-7", http.StatusOK).assertText(t, "was cancelled at its provider")
}

func TestMissingRecordsAndPagesAreNotFound(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, path := range []string{"/servers/nobody", "/clusters/nobody", "/operations/nobody", "/no/such/page", "/assets/none.js", "/operations/nobody/log.txt", "/live/servers/nobody", "/live/install"} {
		l.get(t, path, http.StatusNotFound).assertText(t, "Not found")
	}
	l.get(t, "/servers?sort=password", http.StatusUnprocessableEntity).assertText(t, "cannot be sorted by")
}

func TestEveryPageRequiresALogin(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	stranger := l.newBrowser(t)
	stranger.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	var routes []string
	for _, path := range web.PagePaths() {
		routes = append(routes, "GET "+path, "GET /live"+path)
	}

	for _, route := range append(routes, web.ActionRoutes()...) {
		method, path, found := strings.Cut(route, " ")
		if !found {
			method, path = http.MethodGet, "/anything"
		}
		path = strings.NewReplacer("{$}", "", "{ref}", "server-1", "{id}", "x").Replace(path)
		req, err := http.NewRequest(method, l.server.URL+path, nil)
		must(t, err)
		r, err := stranger.Do(req)
		must(t, err)
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		must(t, err)
		switch {
		case strings.HasPrefix(path, "/live/"):
			if r.StatusCode != http.StatusUnauthorized {
				t.Errorf("%s: %s", route, r.Status)
			}
		case r.StatusCode != http.StatusSeeOther || !strings.HasPrefix(r.Header.Get("Location"), "/login"):
			t.Errorf("%s: %s to %q", route, r.Status, r.Header.Get("Location"))
		}
		if strings.Contains(string(body), "server-1") && !strings.Contains(path, "server-1") {
			t.Errorf("%s shows records", route)
		}
	}

	for path, asset := range map[string]bool{"/login": false, "/favicon.ico": true} {
		r, err := stranger.Get(l.server.URL + path)
		must(t, err)
		r.Body.Close()
		if !asset && r.StatusCode != http.StatusOK || asset && !strings.HasPrefix(r.Header.Get("Location"), "/assets/icon.svg") {
			t.Errorf("%s: %s", path, r.Status)
		}
	}
}

func TestLoginLeadsBackAndNowhereElse(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, c := range []struct{ reason, next, want string }{
		{"where one wanted to go", "/servers?state=ready", "/servers?state=ready"},
		{"another site", "https://evil.example", "/"},
		{"another site without a scheme", "//evil.example", "/"},
		{"another site by backslash", `/\evil.example`, "/"},
		{"a stream is no page", "/live/servers", "/"},
		{"nothing", "", "/"},
	} {
		b := l.newBrowser(t)
		b.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		r, err := b.PostForm(l.server.URL+"/login", url.Values{"password": {password}, "next": {c.next}})
		must(t, err)
		r.Body.Close()
		if got := r.Header.Get("Location"); r.StatusCode != http.StatusSeeOther || got != c.want {
			t.Errorf("%s: %s to %q, want %q", c.reason, r.Status, got, c.want)
		}
	}

	l.browser = l.newBrowser(t)
	p := l.get(t, "/clusters", http.StatusOK)
	if p.path != "/login?next=%2Fclusters" {
		t.Fatalf("led to %s", p.path)
	}

	l.submit(t, p, "/login", url.Values{"password": {"wrong"}}, http.StatusUnauthorized).assertText(t, "Incorrect password")
	if in := l.submit(t, p, "/login", url.Values{"password": {password}}, http.StatusOK); in.path != "/clusters" {
		t.Errorf("after the login: %s", in.path)
	}
	here, err := url.Parse(l.server.URL)
	must(t, err)
	copied := l.browser.Jar.Cookies(here)

	if out := l.submit(t, l.get(t, "/", http.StatusOK), "/logout", nil, http.StatusOK); out.path != "/login" {
		t.Errorf("after the logout: %s", out.path)
	}
	if p := l.get(t, "/servers", http.StatusOK); !strings.HasPrefix(p.path, "/login") {
		t.Error("still known after the logout")
	}

	l.browser.Jar.SetCookies(here, copied)
	if p := l.get(t, "/servers", http.StatusOK); !strings.HasPrefix(p.path, "/login") {
		t.Error("a copy of the session's cookie is still taken after the logout")
	}
}

// A name from the URL is displayed as text, never as HTML.
func TestNamesAreNeverHTML(t *testing.T) {
	t.Parallel()
	const evil = `<script>alert(1)</script><img src=x onerror=alert(2)>"'`
	l := newLab(t)
	robot, cloud := l.addAccounts(t)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: evil, Product: evil, Location: evil, Status: evil, Architecture: fleet.AMD64, IPv4: "198.51.100.1"})
	s := l.serverNamed(t, evil)
	f := sampleFacts(1)
	f.UUID, f.CPU, f.Dmidecode, f.Manufacturer = "00000000-0000-0000-0000-000000000000", evil, evil, evil
	f.Disks[0].Model, f.Disks[0].Serial, f.Disks[0].Contents = evil, evil, []string{evil}
	must(t, l.store.SetFacts(t.Context(), s.ID, f))
	must(t, l.store.RecordAccountCheck(t.Context(), cloud.ID, time.Now(), evil))
	op := l.addOperation(t, fleet.Operation{Kind: "server.install", ServerID: s.ID, Actor: evil}, workflow.Change{
		State: fleet.Asking, Step: ptr(evil), Question: &fleet.Question{Text: evil, Title: evil}, Release: true, Steps: []fleet.OperationStep{{Name: evil, State: fleet.Asking, Attempts: 2, Error: evil}},
		Log: []fleet.LogLine{{Step: evil, Level: "info", Text: evil}},
	})
	_, err := l.store.AddEvent(t.Context(), fleet.Event{Actor: evil, Verb: evil, Subject: "server", TargetID: `"><b>`, Text: evil})
	must(t, err)
	q := url.QueryEscape(evil)
	for _, path := range []string{
		"/", "/servers", "/servers/" + s.ID, "/servers/" + s.ID + "/disks", "/servers/" + s.ID + "/rename", "/accounts", "/operations", "/operations/" + op.ID, "/events", "/servers?search=" + q, "/events?search=" + q,
		"/servers?sort=&state=" + q + "&cluster=" + q, "/install?server=" + s.ID, "/rescue?server=" + s.ID, "/operations?state=" + q,
	} {
		p := l.get(t, path, http.StatusOK)
		injected := slices.ContainsFunc(p.byTag("b"), func(b *html.Node) bool { _, err := strconv.Atoi(textOf(b)); return err != nil }) // our own <b> elements hold numbers
		if injected || strings.Contains(p.source, "<script>alert") || strings.Contains(p.source, "<img src=x") {
			t.Errorf("%s: a name became HTML", path)
		}
	}

	l.get(t, "/servers/"+s.ID, http.StatusOK).assertText(t, "<script>alert(1)</script>", "Hi, We have found that this server has an invalid SMBIOS UUID")
	l.get(t, "/servers/"+url.PathEscape(evil), http.StatusOK)
	l.get(t, "/clusters/"+url.PathEscape(evil), http.StatusNotFound)
	l.get(t, "/install?server="+q+"x", http.StatusNotFound)
}

func TestAssetsAreCacheable(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.get(t, "/", http.StatusOK)
	if p.header.Get("Content-Security-Policy") == "" || p.header.Get("Cache-Control") != "no-store" {
		t.Errorf("headers of a page: %v", p.header)
	}

	total := 0
	for _, n := range p.byTag("script", "link") {
		to := attr(n, "src") + attr(n, "href")
		req, err := http.NewRequest(http.MethodGet, l.server.URL+to, nil)
		must(t, err)
		req.Header.Set("Accept-Encoding", "gzip")
		r, err := http.DefaultTransport.RoundTrip(req)
		must(t, err)
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		must(t, err)
		if r.StatusCode != http.StatusOK || !strings.Contains(r.Header.Get("Cache-Control"), "immutable") || r.Header.Get("Content-Encoding") != "gzip" {
			t.Errorf("%s: %s %v", to, r.Status, r.Header)
		}
		if n.Data == "script" {
			total += len(body)
		}
	}

	if total > 60_000 {
		t.Errorf("scripts weigh %d bytes compressed, 60000 are the end", total)
	}
}

func TestColoursCanBeChosen(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, theme := range []string{"dark", "light", ""} {
		r, err := l.browser.PostForm(l.server.URL+"/theme", url.Values{"theme": {theme}, "next": {"/events"}})
		p := l.readPage(t, r, err, http.StatusOK)
		if got := attr(p.byTag("html")[0], "data-theme"); got != theme || p.path != "/events" {
			t.Errorf("theme %q at %s, want %q", got, p.path, theme)
		}
	}
}

// app.js updates relative times, and must format them as the server does.
func TestTheScriptFormatsTimesLikeTheServer(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("page/assets/app.js")
	must(t, err)
	for _, d := range []time.Duration{0, 30 * time.Second, 5 * time.Minute, 3 * time.Hour, 90 * time.Hour} {
		for _, text := range []string{web.FormatAge(d), web.FormatDuration(d)} {
			for _, word := range regexp.MustCompile(`[a-z]+( [a-z]+)*`).FindAllString(text, -1) {
				if !strings.Contains(string(script), word) {
					t.Errorf("app.js does not know %q of %q", word, text)
				}
			}
		}
	}
}

func TestWithoutTheDatabaseThePageSaysSo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	must(t, l.store.Close())
	r, err := l.browser.Get(l.server.URL + "/servers")
	must(t, err)
	p := l.readPage(t, r, nil, r.StatusCode)
	if r.StatusCode < 500 {
		t.Errorf("status %s", r.Status)
	}
	p.assertNoText(t, "No active operations")
	p.assertText(t, "Go to overview")
}

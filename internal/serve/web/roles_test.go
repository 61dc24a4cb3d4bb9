package web_test

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/store"
)

var updateRoutes = flag.Bool("update", false, "rewrite testdata/routes.txt")

var (
	reader        = rights.Level{Role: rights.Reader}
	secretsReader = rights.Level{Role: rights.Reader, Secrets: true}
	operator      = rights.Level{Role: rights.Operator}
	administrator = rights.Level{Role: rights.Administrator}
	allRights     = rights.Level{Role: rights.Administrator, Secrets: true}
)

// viewer is the lab as one person sees it.
type viewer struct {
	*lab
	store.Person
	cookies []*http.Cookie
}

// loginAs adds a person and starts their session.
func (l *lab) loginAs(t testing.TB, name string, roles ...rights.Binding) viewer {
	t.Helper()
	person, err := l.store.CreatePerson(t.Context(), store.Person{Name: name, Roles: roles})
	must(t, err)
	response := httptest.NewRecorder()
	must(t, l.logins.StartSession(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, l.server.URL+"/login", nil), person, rights.ByPassword))
	origin, err := url.Parse(l.server.URL)
	must(t, err)

	own := *l
	own.browser = l.newBrowser(t)
	v := viewer{&own, person, response.Result().Cookies()}
	own.browser.Jar.SetCookies(origin, v.cookies)
	return v
}

// binding returns a level in the cluster with this name, or everywhere for "".
func (l *lab) binding(t testing.TB, level rights.Level, cluster string) rights.Binding {
	t.Helper()
	if cluster == "" {
		return rights.Binding{Level: level}
	}
	c, err := l.store.Cluster(t.Context(), cluster)
	must(t, err)
	return rights.Binding{Level: level, ClusterID: c.ID}
}

// statusOf sends an empty form as a script would, so that no redirect hides the status.
func (v viewer) statusOf(t testing.TB, method, address string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, v.server.URL+address, strings.NewReader("dry=")) // no operation waits for its node
	must(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Sec-Fetch-Mode", "cors")
	req.Header.Set("HX-Request", "true")
	browser := *v.browser
	browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r, err := browser.Do(req)
	must(t, err)
	defer r.Body.Close()
	if !strings.HasPrefix(address, "/live/") {
		_, _ = io.Copy(io.Discard, r.Body)
	}
	return r.StatusCode
}

func TestTheTableOfRoutesSaysWhoMay(t *testing.T) {
	t.Parallel()
	const file = "testdata/routes.txt"
	var got strings.Builder
	got.WriteString("# Every page, form and download, its action, and who may. A page's stream needs what the page does.\n")
	got.WriteString("# A role counts in the cluster of the record, unless it is needed everywhere. `go test -run TableOfRoutes -update` writes this file.\n")
	actions := web.RouteActions()
	for _, route := range sortedRoutes() {
		rule, _ := rights.RuleOf(actions[route])
		method, path := splitRoute(route)
		fmt.Fprintf(&got, "%-4s %-44s %-24s %s\n", method, path, actions[route], rule)
	}
	if *updateRoutes {
		must(t, os.WriteFile(file, []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile(file)
	must(t, err)
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("%s differs; if the change is meant, run this test with -update (-want +got):\n%s", file, diff)
	}
}

func sortedRoutes() []string {
	return slices.SortedFunc(maps.Keys(web.RouteActions()), func(a, b string) int {
		methodA, pathA := splitRoute(a)
		methodB, pathB := splitRoute(b)
		return strings.Compare(pathA+" "+methodA, pathB+" "+methodB)
	})
}

func splitRoute(route string) (method, path string) {
	if method, path, found := strings.Cut(route, " "); found {
		return method, path
	}
	return http.MethodGet, route + "nowhere"
}

// Each route refuses every role below its line of the table, and lets in the lowest role that the line allows.
func TestEveryRouteKeepsToTheTable(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	refs := l.seedRecordsOfOneCluster(t)
	viewers := []viewer{l.loginAs(t, "nobody")}
	for _, cluster := range []string{"fabric", ""} {
		for _, level := range []rights.Level{reader, secretsReader, operator, administrator, allRights} {
			viewers = append(viewers, l.loginAs(t, fmt.Sprint("person-", len(viewers)), l.binding(t, level, cluster)))
		}
	}
	clusterNames := map[string]string{refs["clusters"]: "fabric"}

	var allowedRequests []func()
	for _, route := range sortedRoutes() {
		rule, _ := rights.RuleOf(web.RouteActions()[route])
		where := refs["clusters"]
		if rule.Everywhere {
			where = rights.Everywhere
		}
		method, path := splitRoute(route)
		addresses := []string{fillRoute(strings.TrimSuffix(path, "{$}"), refs, true)}
		if slices.Contains(web.PagePaths(), path) && method == http.MethodGet {
			addresses = append(addresses, "/live"+addresses[0])
		}
		lowest := slices.IndexFunc(viewers, func(v viewer) bool { return v.Roles.Allows(rule.Level, where) })
		for i, v := range viewers {
			for _, address := range addresses {
				if !v.Roles.Allows(rule.Level, where) {
					if status := v.statusOf(t, method, address); status != http.StatusForbidden {
						t.Errorf("%s %s as %s: %d, want a refusal", method, address, v.Roles.Describe(clusterNames), status)
					}
				}
			}
			if i == lowest && path != "/logout" {
				allowedRequests = append(allowedRequests, func() {
					if status := v.statusOf(t, method, addresses[0]); status == http.StatusForbidden && !needsMoreWhenEmpty(route) || status >= 500 && status < 502 {
						t.Errorf("%s as %s: %d", route, v.Roles.Describe(clusterNames), status)
					}
				})
			}
		}
	}
	for _, send := range allowedRequests { // last, because some delete their record
		send()
	}
}

// needsMoreWhenEmpty reports whether an empty form asks for more than its route needs: a new name, or a change that is no draft.
func needsMoreWhenEmpty(route string) bool {
	return route == "POST /configs/{ref}/rename" ||
		strings.HasPrefix(route, "POST /servers/{ref}/config/patch") || strings.HasPrefix(route, "POST /servers/{ref}/config/variable")
}

// seedRecordsOfOneCluster stores a record of each kind in the cluster fabric, and returns them as sampleRefs does.
func (l *lab) seedRecordsOfOneCluster(t testing.TB) map[string]string {
	t.Helper()
	ctx, f := t.Context(), l.newConfigFixture(t, "fabric")
	rule, err := l.app.Manager.AddRule(ctx, "admin", fleet.Rule{Name: "workers", Match: "worker", ClusterID: f.cluster.ID, Labels: map[string]string{"tier": "web"}})
	must(t, err)
	schematic, err := l.store.CreateSchematic(ctx, fleet.Schematic{Name: "plain"})
	must(t, err)
	server := f.servers[1]
	server.Assignment.SchematicID = schematic.ID
	_, err = l.store.Assign(ctx, server.ID, server.Assignment)
	must(t, err)
	op := l.addOperation(t, fleet.Operation{Kind: "server.reboot", ServerID: server.ID, ClusterID: f.cluster.ID}, failedChange())
	return map[string]string{
		"clusters": f.cluster.ID, "layers": f.cluster.ID, "servers": server.ID, "configs": f.config.ID, "schematics": schematic.ID, "rules": rule.ID,
		"operations": op.ID, "accounts": "fabric", "recipes": "sysctls",
	}
}

func TestAnOperatorWritesDraftsAndAnAdministratorPublishes(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	at := "/configs/" + f.config.ID
	otto, ada := l.loginAs(t, "otto", l.binding(t, operator, "fabric")), l.loginAs(t, "ada", l.binding(t, administrator, "fabric"))

	plan := otto.submit(t, otto.get(t, at+"/edit", http.StatusOK), at+"/plan", url.Values{"name": {"sysctls"}, "text": {sysctls}}, http.StatusOK)
	plan.assertText(t, "Save as draft", "You cannot publish it. This requires the role administrator. Ask ada or admin.")
	plan.assertNoText(t, "Save for", "Apply in try mode")
	ada.get(t, plan.path, http.StatusOK).assertNoText(t, "vm.max_map_count") // a stored form is its sender's
	r, err := otto.browser.PostForm(l.server.URL+at+"/draft", defaultFormValues(plan.form(t, at+"/save")))
	otto.readPage(t, r, err, http.StatusOK).assertText(t, "Unpublished draft", "Ask ada or admin.")
	ada.get(t, at, http.StatusOK).assertText(t, "Review and publish")
}

// The stored form that shows the secrets of one layer must not open those of another.
func TestShownSecretsStayWithTheirLayer(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	own, other := l.newConfigFixture(t, "fabric"), l.newConfigFixture(t, "other")
	for _, f := range []configFixture{own, other} {
		l.addPatch(t, f, fleet.Patch{Name: "mirror", Text: mirror}, patches.SaveOptions{})
	}
	rita := l.loginAs(t, "rita", l.binding(t, reader, ""), l.binding(t, secretsReader, "fabric"))

	at := "/configs/" + own.config.ID
	shown := rita.submit(t, rita.get(t, at+"/edit?patch=mirror", http.StatusOK), at+"/secrets", nil, http.StatusOK)
	shown.assertText(t, "s3cr3t-of-mirror")
	for _, v := range []viewer{rita, l.loginAs(t, "ada", l.binding(t, allRights, ""))} {
		v.get(t, strings.Replace(shown.path, own.config.ID, other.config.ID, 1), http.StatusOK).assertNoText(t, "s3cr3t-of-mirror")
	}
}

// A rejected form returns to the page in its field "back". That must not open a page that its sender may not see.
func TestARejectedFormOpensNoForbiddenPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedRecordsOfOneCluster(t)
	otto := l.loginAs(t, "otto", l.binding(t, operator, "fabric"))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, l.server.URL+"/operations/retry", strings.NewReader("stopped=nothing&back=/accounts"))
	must(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Sec-Fetch-Mode", "cors") // the page is in the response
	r, err := otto.browser.Do(req)
	otto.readPage(t, r, err, r.StatusCode).assertNoText(t, "SSH key")
}

// The wizard's route is for operators, but only an administrator assigns servers and creates clusters with it.
func TestTheWizardAssignsNothingForAnOperator(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	otto := l.loginAs(t, "otto", l.binding(t, operator, ""))
	otto.get(t, "/install", http.StatusOK).assertText(t, "An administrator must assign it to a cluster first")

	s := l.serverNamed(t, "server-0")
	_, err := l.store.Assign(t.Context(), s.ID, fleet.Assignment{ClusterID: l.binding(t, reader, "empty").ClusterID, Role: fleet.Worker})
	must(t, err)
	plan := otto.submit(t, otto.get(t, "/install", http.StatusOK), "/install/prepare", oneValue("server", s.ID), http.StatusOK)
	plan.assertText(t, "You cannot choose a disk that contains data.")
	plan.assertNoText(t, "Overwrite without asking")

	ada := l.loginAs(t, "ada", l.binding(t, operator, ""), l.binding(t, administrator, "prod"))
	for _, form := range []url.Values{{"target": {"prod"}}, {"name": {"mine"}, "role-" + s.ID: {"controlplane"}}} {
		form.Set("server", s.ID)
		r, err := ada.browser.PostForm(l.server.URL+"/install/prepare", form)
		ada.readPage(t, r, err, http.StatusForbidden).assertText(t, "his requires the role administrator")
	}
}

// The crawl knows only the rules of routes. These offers depend on more.
func TestAnOperatorIsNotOfferedWhatNeedsMoreThanItsRoute(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	otto := l.loginAs(t, "otto", l.binding(t, reader, ""), l.binding(t, operator, "empty"))
	otto.get(t, "/install", http.StatusOK).assertText(t, "1 needs input") // of prod: the top bar sees more than the page
	otto.get(t, "/", http.StatusOK).assertText(t, "View prompt")

	otto.get(t, "/clusters/empty/backup", http.StatusOK).assertText(t, "Set up backups first.")
	r, err := otto.browser.PostForm(l.server.URL+"/clusters/empty/backup", oneValue("where", "disk"))
	otto.readPage(t, r, err, http.StatusForbidden)

	const prune = "Prune obsolete objects"
	l.get(t, "/clusters/empty/kubernetes", http.StatusOK).assertText(t, prune)
	otto.get(t, "/clusters/empty/kubernetes", http.StatusOK).assertNoText(t, prune)

	op := l.addOperation(t, fleet.Operation{Kind: "cluster.rotate-ca", ClusterID: otto.Roles[1].ClusterID}, failedChange())
	p := otto.get(t, "/operations/"+op.ID, http.StatusOK)
	if p.assertText(t, "“Retry”: This requires the role administrator. Ask admin."); p.hasForm("/operations/" + op.ID + "/retry") {
		t.Error("an operator can press Retry of an administrator's operation")
	}
}

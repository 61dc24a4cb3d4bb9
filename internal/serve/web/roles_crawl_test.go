package web_test

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The crawl starts at pagePaths and follows the links, so it also covers the pages that are added later.
func TestPagesOfferOnlyWhatTheViewerMayDo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	starts := append(l.pagePaths(t), "/search", "/search?q=big", "/search?q=why+big", "/search/hits?q=reboot")
	const retry, answer, reboot = "POST /operations/{id}/retry", "POST /operations/{id}/answer", "GET /servers/{ref}/reboot"
	const change, draft, download = "POST /clusters/{ref}/change", "POST /configs/{ref}/draft", "POST /servers/{ref}/machine-config"
	type role struct {
		level   rights.Level
		cluster string // prod has a question and a stopped operation, big has faults and backups, and fabric has a config
	}
	for _, tc := range []struct {
		name   string
		roles  []role
		offers []string // routes that some page must offer
		says   []string
	}{
		{"no-role", nil, []string{"POST /logout"}, []string{"You have no role yet", "Ask an administrator for one"}},
		{"reader", []role{{reader, ""}}, []string{"GET /accounts", "GET /servers/{ref}/logs"}, []string{"“Retry”: This requires the role operator. Ask ", "You cannot respond."}},
		{"reader-of-one", []role{{reader, "big"}}, []string{"GET /clusters/{ref}/backups"}, []string{"This requires the role operator. Ask "}},
		{"operator", []role{{operator, ""}}, []string{retry, answer, reboot, draft, "POST /servers/sync"}, []string{"You cannot publish it."}},
		{"operator-of-one", []role{{operator, "prod"}}, []string{retry, answer, "GET /apply"}, nil},
		{"reader-and-operator-of-one", []role{{reader, ""}, {operator, "prod"}}, []string{retry, "GET /accounts"}, []string{"This requires the role operator. Ask "}},
		{"administrator", []role{{administrator, ""}}, []string{change, "POST /accounts", "GET /clusters/{ref}/delete"}, []string{"a redacted value that you cannot view"}},
		{"administrator-of-one", []role{{administrator, "fabric"}}, []string{change, draft, "POST /rules"}, []string{"Review and publish"}},
		{"secrets-of-one", []role{{allRights, "big"}}, []string{download, "GET /clusters/{ref}/backup-plan"}, nil},
		{"secrets", []role{{allRights, ""}}, []string{download, "POST /configs/{ref}/secrets"}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var roles rights.Set
			for _, r := range tc.roles {
				roles = append(roles, l.binding(t, r.level, r.cluster))
			}
			c := newCrawler(l.loginAs(t, tc.name, roles...))
			c.crawl(t, starts, func() bool { return slices.Equal(roles, rights.All()) && len(c.missing(tc.offers, tc.says)) == 0 })
			if missing := c.missing(tc.offers, tc.says); len(missing) > 0 {
				t.Errorf("no page has %q", missing)
			}
		})
	}
}

// crawler reads the pages of one viewer, and checks everything that they offer against the rule of its route.
type crawler struct {
	viewer
	routes  *http.ServeMux
	actions map[string]string

	text    strings.Builder
	checked map[offer]bool
	offered map[string]bool // by route
	visited map[string]bool // by route
}

// offer is a link, a form or a button.
type offer struct{ method, address string }

func newCrawler(v viewer) *crawler {
	c := &crawler{viewer: v, routes: http.NewServeMux(), actions: web.RouteActions(), checked: map[offer]bool{}, offered: map[string]bool{}, visited: map[string]bool{}}
	for route := range c.actions {
		c.routes.HandleFunc(route, func(http.ResponseWriter, *http.Request) {})
	}
	return c
}

// crawl visits every start that the viewer may open, and one page of each other route. It ends early if done reports true.
func (c *crawler) crawl(t *testing.T, starts []string, done func() bool) {
	queue := slices.Clone(starts)
	for i := 0; i < len(queue) && !done(); i++ {
		link, isStart := offer{http.MethodGet, queue[i]}, i < len(starts)
		route := c.request(t, link).Pattern
		waitsForNodes := strings.Contains(link.address, "ask=") || strings.Contains(link.address, "running=")
		if waitsForNodes || !isStart && c.visited[route] || c.refusal(t, link) != nil {
			continue
		}
		if p := c.visit(t, link.address, !isStart); p != nil {
			c.visited[route], queue = true, append(queue, c.checkOffers(t, p)...)
		}
	}
}

// checkOffers returns the new links of p.
func (c *crawler) checkOffers(t *testing.T, p *parsedPage) (links []string) {
	for _, o := range offersOf(p) {
		if c.checked[o] {
			continue
		}
		c.checked[o], c.offered[c.request(t, o).Pattern] = true, true
		if err := c.refusal(t, o); err != nil {
			t.Errorf("%s offers %s %s: %v", p.path, o.method, o.address, err)
		} else if o.method == http.MethodGet {
			links = append(links, o.address)
		}
	}
	return links
}

// visit returns nil for what is not a page of the viewer's clusters.
func (c *crawler) visit(t *testing.T, address string, wasOffered bool) *parsedPage {
	r, err := c.browser.Get(c.server.URL + address)
	must(t, err)
	defer r.Body.Close()
	if r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusInternalServerError || r.StatusCode == http.StatusNotFound && wasOffered {
		t.Errorf("%s: %s", address, r.Status)
	}
	if r.StatusCode == http.StatusNotFound || !strings.HasPrefix(r.Header.Get("Content-Type"), "text/html") {
		return nil
	}
	root, err := html.Parse(r.Body)
	must(t, err)
	p := &parsedPage{root: root, path: r.Request.URL.RequestURI()}
	c.text.WriteString(p.text())
	return p
}

// request returns the request of o, with its route's pattern and path values.
func (c *crawler) request(t *testing.T, o offer) *http.Request {
	r, err := http.NewRequestWithContext(t.Context(), o.method, o.address, nil)
	must(t, err)
	if _, pattern := c.routes.Handler(r); pattern != "" {
		c.routes.ServeHTTP(nil, r)
	}
	return r
}

// refusal asks what o's route would ask, without running its handler.
func (c *crawler) refusal(t *testing.T, o offer) error {
	r := c.request(t, o)
	_, err := c.app.Access.Authorize(r.WithContext(c.context(t)), c.actions[r.Pattern])
	return err
}

func (c *crawler) context(t *testing.T) context.Context {
	return rights.WithCaller(t.Context(), &rights.Caller{PersonID: c.ID, Person: c.Name, Rights: c.Roles})
}

// missing returns the routes that no page has offered, and the texts that none has had.
func (c *crawler) missing(routes, texts []string) []string {
	return slices.Concat(
		slices.DeleteFunc(slices.Clone(routes), func(route string) bool { return c.offered[route] }),
		slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return strings.Contains(c.text.String(), text) }),
	)
}

// offersOf returns where the links, forms and buttons of a page lead.
func offersOf(p *parsedPage) []offer {
	all := map[offer]bool{}
	add := func(method, address string) {
		if to, err := url.Parse(address); err == nil && strings.HasPrefix(address, "/") {
			to.Fragment = ""
			all[offer{strings.ToUpper(cmp.Or(method, http.MethodGet)), to.String()}] = true
		}
	}
	for _, n := range p.byTag("a", "form", "button", "textarea") {
		switch n.Data {
		case "a":
			add(http.MethodGet, attr(n, "href"))
		case "form":
			add(attr(n, "method"), attr(n, "action"))
		case "textarea":
			add(http.MethodPost, attr(n, "data-check"))
		default:
			add(cmp.Or(attr(n, "formmethod"), methodOfForm(n)), attr(n, "formaction"))
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b offer) int { return strings.Compare(a.address+a.method, b.address+b.method) })
}

// methodOfForm returns the method of the form around a button. The buttons of the palette belong to a form outside it, which posts.
func methodOfForm(button *html.Node) string {
	for n := range button.Ancestors() {
		if n.Data == "form" {
			return attr(n, "method")
		}
	}
	return http.MethodPost
}

func failedChange() workflow.Change {
	return workflow.Change{State: fleet.Failed, Step: ptr("reboot"), Error: ptr("the node did not come back"), Finished: ptr(time.Now()), Release: true}
}

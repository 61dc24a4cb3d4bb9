package home

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// maxHits limits each group of results.
const maxHits = 8

// searchData holds the results of a search, for its page and for the palette.
type searchData struct {
	Words  string
	Groups []hitGroup
}

// hitGroup holds the results of one kind.
type hitGroup struct {
	Name string
	Hits []hit
	More page.Option // the link to all results, if these are only the first
}

// hit is a search result: a page to open, or an action to start.
type hit struct {
	Icon, Title, Detail string
	Keywords            string // other words that find it
	Href                string
	Post                string // replaces Href for an action that starts at once
	Needs               string // the action of the form that Href leads to, if its page needs less
	Key, Value          string // a field that is posted; "" if none
	Status              page.Status
	Cause               *condition.Cause // its sentence replaces Title on the page
	rank                int
}

// LoadSearchPage loads the page with the results of a search.
func (s *Site) LoadSearchPage(r *http.Request) (page.View, error) {
	d, err := s.search(r.Context(), parseQuery(r.URL.Query().Get("q")))
	if err != nil {
		return page.View{}, err
	}
	title, command := "Search", page.Command{Label: "List the servers", CLI: "server list", API: "GET /api/v1/servers"}
	if d.Words != "" {
		title = "Search for " + d.Words
		command = page.Command{Label: "Search the servers", CLI: "server list --search " + page.ShellQuote(d.Words), API: "GET /api/v1/servers?" + url.Values{"search": {d.Words}}.Encode()}
	}
	return page.View{
		Title: title, Address: searchURL(d.Words),
		Body:     func([]fleet.LogLine) templ.Component { return searchPage(d) },
		Sheet:    func() (page.Sheet, error) { return searchSheet(d), nil },
		Commands: []page.Command{command},
	}, nil
}

func searchURL(words string) string {
	if words == "" {
		return "/search"
	}
	return "/search?" + url.Values{"q": {words}}.Encode()
}

// ServePaletteHits responds with the results that the palette shows.
func (s *Site) ServePaletteHits(w http.ResponseWriter, r *http.Request) error {
	d, err := s.search(r.Context(), parseQuery(r.URL.Query().Get("q")))
	if err != nil {
		return err
	}
	return page.WriteHTML(r.Context(), w, http.StatusOK, paletteHits(d))
}

func searchSheet(d searchData) page.Sheet {
	releasedKinds := map[string]string{"Actions": "Do", "Problems": "Why", "Providers": "Accounts"}
	out := page.Sheet{Name: "search", NoFooterLink: true, Columns: []string{"kind", "name", "detail", "status", "address"}}
	for _, g := range d.Groups {
		for _, h := range g.Hits {
			out.Rows = append(out.Rows, []string{cmp.Or(releasedKinds[g.Name], g.Name), h.Title, h.Detail, h.Status.Exported(), h.Href})
		}
	}
	return out
}

// search finds actions, records and pages. The first result is what Enter opens: the record, if the query is only its name, and
// otherwise the action that the query names. Pages come before actions that only a synonym finds.
func (s *Site) search(ctx context.Context, q query) (searchData, error) {
	d := searchData{Words: q.text}
	if len(q.words) == 0 {
		d.add("Go to", allowedHits(ctx, pageHits())...)
		d.add("Actions", allowedHits(ctx, taskHits())...)
		return d, nil
	}
	found, err := s.findSubjects(ctx, q)
	if err != nil {
		return d, err
	}
	if q.asksWhy() {
		err = s.addCauses(ctx, &d, q, found)
		return d, err
	}

	if err := s.addNamedRecords(ctx, &d, q.text); err != nil {
		return d, err
	}
	servers, err := s.addServers(ctx, &d, q.text, found.status)
	if err != nil {
		return d, err
	}
	pages := q.filter(allowedHits(ctx, pageHits()))
	if i := slices.IndexFunc(pages, func(h hit) bool { return strings.EqualFold(h.Title, q.text) }); i >= 0 {
		d.add("Go to", pages[i])
		pages = slices.Delete(pages, i, i+1)
	}
	actions, subjectPages := found.matchActions(ctx, q)
	actions, pages = append(actions, matchTasks(ctx, q)...), append(pages, subjectPages...)
	if len(actions) > 0 && q.needsSynonym(actions[0]) { // a noun such as "pods" or "cost" asks for a page
		d.add("Go to", pages...)
		pages = nil
	}
	d.add("Actions", actions...)
	d.add("Go to", pages...)
	err = s.addOperations(ctx, &d, q, servers)
	return d, err
}

// add appends hits to the named group, and creates the group if necessary.
func (d *searchData) add(name string, hits ...hit) {
	if i := slices.IndexFunc(d.Groups, func(g hitGroup) bool { return g.Name == name }); i >= 0 {
		d.Groups[i].Hits = append(d.Groups[i].Hits, hits...)
	} else if len(hits) > 0 {
		d.Groups = append(d.Groups, hitGroup{Name: name, Hits: hits})
	}
}

// hitID returns the element ID of a hit in the palette, or of its group's name if n is negative.
func hitID(group, n int) string {
	if n < 0 {
		return "hits-" + strconv.Itoa(group)
	}
	return "hit-" + strconv.Itoa(group) + "-" + strconv.Itoa(n)
}

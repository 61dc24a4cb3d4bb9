// Package actions serves the page of every operation that package verb describes, and the pages that act on several servers.
//
// All have one shape: a sentence, at most two choices, what happens to each node, "More", and one button. The page comes from the
// records at once. The dry run follows through the page's stream (check.go), and again whenever a choice changes.
//
// A click confirms only what its page showed. It repeats the dry run, and shows the page again if there are new
// warnings (warnings.go).
package actions

import (
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// Site serves the pages of actions.
type Site struct {
	*records.Site
	checks checkCache[dryRuns]
	lints  checkCache[records.PatchLint]
}

func New(r *records.Site) *Site { return &Site{Site: r} }

// Pages returns the pages by path.
func (s *Site) Pages() map[string]page.PageRoute {
	all := map[string]page.PageRoute{}
	for _, v := range generatedVerbs() {
		if v.Page.RemovalMode == "" { // the others redirect to removeNode
			all[pathPattern(v)] = page.Show(v.Action(), s.verbLoader(v))
		}
	}
	for _, b := range s.bulkActions() {
		all[b.path] = page.Show(b.action, s.bulkLoader(b))
	}
	for _, v := range installExtensionVerbs() {
		all[uploadPattern(v)] = page.Show(uploadAction, s.uploadLoader(v))
	}
	return all
}

// Handlers returns the handlers of the forms by route. Each form posts to the address of its page.
func (s *Site) Handlers() map[string]page.FormRoute {
	all := map[string]page.FormRoute{}
	for _, v := range generatedVerbs() {
		all["POST "+pathPattern(v)] = page.Do(v.Action(), func(w http.ResponseWriter, r *http.Request) error { return s.startVerb(w, r, v) })
	}
	for _, b := range s.bulkActions() {
		all["POST "+b.path] = page.Do(b.action, func(w http.ResponseWriter, r *http.Request) error { return s.startBulk(w, r, b) })
	}
	for _, v := range installExtensionVerbs() {
		all["POST "+uploadPattern(v)] = page.Upload(uploadAction, func(w http.ResponseWriter, r *http.Request) error { return s.uploadExtension(w, r, v) })
	}
	return all
}

func generatedVerbs() []verb.Verb {
	return slices.Concat(verb.GeneratedFor(verb.Server), verb.GeneratedFor(verb.Cluster), []verb.Verb{removeNode})
}

func pathPattern(v verb.Verb) string { return "/" + string(v.Target()) + "s/{ref}/" + v.Path() }

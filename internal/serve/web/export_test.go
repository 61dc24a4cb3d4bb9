package web

import (
	"maps"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// PagePaths and ActionRoutes let tests cover every route.
func PagePaths() []string { return slices.Collect(maps.Keys(emptySite().pages())) }

func ActionRoutes() []string { return slices.Collect(maps.Keys(emptySite().actions())) }

// FormActions returns the action of each form and download, by route.
func FormActions() map[string]string {
	all := map[string]string{}
	for route, form := range emptySite().actions() {
		all[route] = form.Action()
	}
	return all
}

// emptySite returns a site with routes but no dependencies.
func emptySite() *site { return &site{Site: new(records.Site)} }

// Formatters that app.js must match.
var (
	FormatAge      = page.FormatAge
	FormatDuration = page.FormatDuration
)

var NewFailure = page.NewFailure

// LiveOperations serves the streams of operation pages and counts how often they load the records.
func LiveOperations(p Deps, loads *atomic.Int64) http.Handler {
	s := newSite(p)
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+page.LivePrefix+"/operations/{id}", s.Wrap(s.StreamHandler(func(r *http.Request) (page.View, error) {
		loads.Add(1)
		return s.ops.LoadOperationPage(r)
	})))
	return mux
}

// RouteActions returns the action of every route, by its pattern.
func RouteActions() map[string]string {
	all := map[string]string{}
	for path, route := range emptySite().pages() {
		all["GET "+path] = route.Action()
	}
	for pattern, route := range emptySite().actions() {
		all[pattern] = route.Action()
	}
	return all
}

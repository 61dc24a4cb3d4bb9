package page

import (
	"net/http"
	"net/url"
)

// PageRoute registers a loader in a mux so that FindPage can look it up by address.
type PageRoute struct{ Load Loader }

// ServeHTTP does nothing. It is called only to make the mux set the request's path values.
func (PageRoute) ServeHTTP(http.ResponseWriter, *http.Request) {}

// FindPage returns the loader of the page at address and a GET request for it. It falls back to the overview.
func (s *Site) FindPage(r *http.Request, address string) (Loader, *http.Request) {
	req := r.Clone(r.Context())
	req.Method = http.MethodGet
	for _, next := range []string{SafeRedirectURL(address), "/"} {
		to, err := url.Parse(next)
		if err != nil {
			continue
		}
		req.URL = to
		if h, _ := s.PageMux.Handler(req); h != nil {
			if page, ok := h.(PageRoute); ok {
				s.PageMux.ServeHTTP(nil, req)
				return page.Load, req
			}
		}
	}
	return func(*http.Request) (View, error) { return View{}, s.NotFound(nil, req) }, req
}

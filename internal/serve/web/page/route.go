package page

import (
	"context"
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// PageRoute is a page and its stream. Show makes one.
type PageRoute struct {
	action string
	load   Loader
}

// Show returns the route of a page for those who may do action, a name in the table of package rights. A page that is only a
// form takes the form's action.
func Show(action string, load Loader) PageRoute { return PageRoute{action, load} }

// FormRoute is the target of a form, or a download. Do and Upload make one.
type FormRoute struct {
	action string
	handle Handler
	upload bool
}

// Do returns the route of a form or download for those who may do action.
func Do(action string, h Handler) FormRoute { return FormRoute{action: action, handle: h} }

// Upload is like Do for a form with a large file. h reads the body itself.
func Upload(action string, h Handler) FormRoute { return FormRoute{action, h, true} }

// Action returns the name of the route's rule.
func (p PageRoute) Action() string { return p.action }

// Action returns the name of the route's rule.
func (f FormRoute) Action() string { return f.action }

// HandlePage registers the page at path, and its stream under LivePrefix.
func (s *Site) HandlePage(mux *http.ServeMux, path string, p PageRoute) {
	s.addRoute("GET "+path, routeEntry(p))
	mux.HandleFunc("GET "+path, s.Wrap(s.authorized(p.action, s.PageHandler(p.load))))
	mux.HandleFunc("GET "+LivePrefix+path, s.Wrap(s.authorized(p.action, s.StreamHandler(p.load))))
}

// HandleForm registers a form or download. pattern is that of http.ServeMux.
func (s *Site) HandleForm(mux *http.ServeMux, pattern string, f FormRoute) {
	s.addRoute(pattern, routeEntry{action: f.action})
	wrap := s.Wrap
	if f.upload {
		wrap = s.WrapUpload
	}
	mux.HandleFunc(pattern, wrap(s.authorized(f.action, f.handle)))
}

func (s *Site) authorized(action string, h Handler) Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx, err := s.Access.Authorize(r, action)
		if err != nil {
			return err
		}
		return h(w, r.WithContext(ctx))
	}
}

// routeEntry is a route in Site.routes. load is nil unless it is a page.
type routeEntry struct {
	action string
	load   Loader
}

// ServeHTTP does nothing. It is called only to make the mux set the request's pattern and path values.
func (routeEntry) ServeHTTP(http.ResponseWriter, *http.Request) {}

func (s *Site) addRoute(pattern string, e routeEntry) {
	if _, known := rights.RuleOf(e.action); !known {
		panic("package rights has no rule " + e.action + " for " + pattern)
	}
	s.routes.Handle(pattern, e)
}

// findRoute returns the route of r and whether there is one. It sets r's pattern and path values.
func (s *Site) findRoute(r *http.Request) (routeEntry, bool) {
	h, _ := s.routes.Handler(r)
	e, ok := h.(routeEntry)
	if ok {
		s.routes.ServeHTTP(nil, r)
	}
	return e, ok
}

// FindPage returns the loader of the page at address and a GET request for it. It falls back to the overview, also for a page
// that the viewer may not open.
func (s *Site) FindPage(r *http.Request, address string) (Loader, *http.Request) {
	req := r.Clone(withReadingScope(r.Context()))
	req.Method = http.MethodGet
	for _, next := range []string{SafeRedirectURL(address), "/"} {
		to, err := url.Parse(next)
		if err != nil {
			continue
		}
		req.URL = to
		if e, _ := s.findRoute(req); e.load != nil {
			if ctx, err := s.Access.Authorize(req, e.action); err == nil {
				return e.load, req.WithContext(ctx)
			}
		}
	}
	return func(*http.Request) (View, error) { return View{}, s.NotFound(nil, req) }, req
}

// withReadingScope returns a context that sees all clusters that the viewer may read. A route's own context sees only those in
// which the viewer may do its action.
func withReadingScope(ctx context.Context) context.Context {
	if c := rights.CallerOf(ctx); c != nil && rights.ScopeOf(ctx).Limited {
		return rights.WithCaller(ctx, c)
	}
	return ctx
}

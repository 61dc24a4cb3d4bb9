// Package page provides what all pages share: the frame, form handling, tables, statuses, live updates and static files.
//
// A page is a function of records: its loader reads them into typed structs, and its template writes HTML. Each part of a page
// is updated over server-sent events when its data changes (live.go). Every action is a plain form that redirects on success. A
// rejected form returns to its page with the reason and the user's input (sent_form.go).
package page

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Deps holds the dependencies of all pages.
type Deps struct {
	Version string // version of this program
	Access  *access.Access
	Store   *store.Store
	Log     *slog.Logger

	LoadFleetCauses  func(context.Context) ([]condition.Cause, error)    // pages call FleetCauses instead
	CheckMayContinue func(ctx context.Context, operationID string) error // pages call WhomToAskToContinue instead
}

// Site renders pages and handles their forms.
type Site struct {
	Deps
	Assets  Assets
	watches *watchRegistry
	causes  *Cache[condition.Cause]
	routes  *http.ServeMux // of routeEntry
}

func New(deps Deps) *Site {
	return &Site{Deps: deps, Assets: newAssets(), watches: &watchRegistry{}, causes: &Cache[condition.Cause]{}, routes: http.NewServeMux()}
}

// Handler is an HTTP handler that returns an error.
type Handler func(w http.ResponseWriter, r *http.Request) error

// MaxFormBytes limits a form's body. It is generous: a secrets bundle is about 10 kB.
const MaxFormBytes = 1 << 20

// Wrap adapts h to net/http. It parses posted forms and turns h's errors into error pages.
func (s *Site) Wrap(h Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			r.Body = http.MaxBytesReader(w, r.Body, MaxFormBytes)
			if err := r.ParseForm(); err != nil {
				s.ServeError(w, r, fleet.Errorf(fleet.Invalid, "read the form: %w", err))
				return
			}
		}
		s.WrapUpload(h)(w, r)
	}
}

// WrapUpload is like Wrap but leaves the body unread, so that h can stream files that do not fit in memory.
func (s *Site) WrapUpload(h Handler) http.HandlerFunc {
	return httpd.LimitBodyReadTime(httpd.BodyReadTimeout, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := h(w, s.withMemo(r)); err != nil {
			s.ServeError(w, r, err)
		}
	})).ServeHTTP
}

// View is a loaded page.
type View struct {
	Title           string
	Section         string // href of the sidebar section
	Crumbs          []Crumb
	Address         string // URL of the page, with its query
	Body            func(lines []fleet.LogLine) templ.Component
	Parts           []Part
	LogOperation    string // id of the operation whose log is streamed; "" if none
	RenderLogLine   func(operation string, l fleet.LogLine) templ.Component
	ReloadOn        func(store.Change) bool
	RefreshInterval time.Duration         // reload this often even if no record changes; 0 for never
	Sheet           func() (Sheet, error) // the table to export; nil if none
	Commands        []Command             // CLI and REST equivalents
	Scripts         []string              // names of page-specific assets
	EditedPatch     EditedPatch           // set on editor pages
}

type Crumb struct{ Name, Href string }

// Loader reads the data for a page.
type Loader func(r *http.Request) (View, error)

// PageHandler serves the page that load returns. If the URL names a stored form, it shows that form's result.
func (s *Site) PageHandler(load Loader) Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		r, err := s.restoreForm(r)
		if err != nil {
			return err
		}
		v, err := load(r)
		if err != nil {
			return s.handleLoadError(w, r, err)
		}
		if format := ExportFormat(r); format != "" {
			return s.serveExport(w, v, format)
		}
		return s.renderPage(w, r, cmp.Or(SentFormFrom(r.Context()).Status, http.StatusOK), v)
	}
}

// RedirectDone redirects after a successful action and shows text on the next page.
func (s *Site) RedirectDone(w http.ResponseWriter, r *http.Request, to, text string) error {
	s.DeleteSentForm(r)
	SetFlash(w, r, text)
	http.Redirect(w, r, to, http.StatusSeeOther)
	return nil
}

// RedirectStarted is like RedirectDone for work that is still running and may yet fail. Its notice is not green.
func (s *Site) RedirectStarted(w http.ResponseWriter, r *http.Request, to, text string) error {
	return s.RedirectDone(w, r, to, startedFlashPrefix+text)
}

const startedFlashPrefix = "\x00"

func (s *Site) renderPage(w http.ResponseWriter, r *http.Request, status int, v View) error {
	ctx := context.WithValue(r.Context(), editedKey{}, v.EditedPatch)
	f, err := s.loadFrameData(ctx, r, v)
	if err != nil {
		return err
	}

	var lines []fleet.LogLine
	if v.LogOperation != "" {
		if lines, err = s.Store.OperationLog(ctx, v.LogOperation, 0, 0); err != nil {
			return err
		}
	}

	if v.ReloadOn != nil {
		f.Stream = streamURL(v.Address, append(v.Parts, badgePart(f.Badge)), lastLogSeq(lines))
	}
	if _, hasNotice := NoticeFrom(ctx); !hasNotice {
		if text := TakeFlash(w, r); text != "" {
			notice := Notice{Tone: Ok, Text: text}
			if rest, started := strings.CutPrefix(text, startedFlashPrefix); started {
				notice = Notice{Tone: "do", Text: rest}
			}
			ctx = withNotice(ctx, notice)
		}
	}

	return WriteHTML(ctx, w, status, Frame(f, v.Body(lines)))
}

func (s *Site) loadFrameData(ctx context.Context, r *http.Request, v View) (FrameData, error) {
	badge, err := s.loadBadge(ctx)
	f := FrameData{
		Title: v.Title, Section: v.Section, Crumbs: v.Crumbs, Actor: access.Actor(ctx), Version: s.Version,
		Theme: RequestTheme(r), Address: v.Address, Badge: badge, Assets: s.Assets,
		Export: v.exportName(), Commands: v.Commands,
	}
	if id := SentFormFrom(ctx).id; id != "" {
		f.Address = URLWithFormID(f.Address, id)
	}
	for _, name := range v.Scripts {
		f.Scripts = append(f.Scripts, s.Assets.hashedURL(name))
	}
	return f, err
}

// WriteHTML renders c into a buffer before sending it, so that an error cannot leave half a page.
func WriteHTML(ctx context.Context, w http.ResponseWriter, status int, c templ.Component) error {
	var out bytes.Buffer
	if err := c.Render(ctx, &out); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store") // the next user of this browser must not see the page
	w.Header().Set("Content-Length", strconv.Itoa(out.Len()))
	w.WriteHeader(status)
	_, _ = w.Write(out.Bytes()) // fails only if the client is gone
	return nil
}

// ServeError responds with an error page.
func (s *Site) ServeError(w http.ResponseWriter, r *http.Request, err error) {
	kind := fleet.KindOf(err)
	access.NoteStatus(r.Context(), httpd.StatusForKind(kind))
	if r.Context().Err() != nil {
		return // the client is gone
	}
	r = s.withMemo(r)
	if kind == fleet.Internal {
		s.Log.Error("page", "path", r.URL.Path, "error", err)
	}
	if r.Header.Get("HX-Request") != "" { // a filter request; the notice appears above the list
		_ = WriteHTML(r.Context(), w, httpd.StatusForKind(kind), NoticeBox(RequestNotice(r, err)))
		return
	}
	failure := NewFailure(r, err)
	if s.redirectToFailure(w, r, failure, httpd.StatusForKind(kind)) {
		return
	}
	f, e := s.loadFrameData(r.Context(), r, View{Title: failure.Title, Address: "/"})
	if e != nil {
		f.Actor = "" // the database is down: render the page without the frame
	}
	if e = WriteHTML(r.Context(), w, httpd.StatusForKind(kind), Frame(f, failurePage(failure))); e != nil {
		http.Error(w, err.Error(), httpd.StatusForKind(kind))
	}
}

// NotFound handles unknown addresses.
func (s *Site) NotFound(_ http.ResponseWriter, r *http.Request) error {
	return fleet.Errorf(fleet.NotFound, "page %s not found", r.URL.Path)
}

// themeCookie stores the colour scheme. It is not secret.
const themeCookie = "theme"

func RequestTheme(r *http.Request) string {
	c, err := r.Cookie(themeCookie)
	if err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return ""
}

// SetTheme sets the colour scheme: light, dark or the system's.
func (s *Site) SetTheme(w http.ResponseWriter, r *http.Request) error {
	value := r.PostFormValue("theme")
	if value != "light" && value != "dark" {
		value = ""
	}
	http.SetCookie(w, &http.Cookie{Name: themeCookie, Value: value, Path: "/", MaxAge: int((365 * 24 * time.Hour).Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode})
	http.Redirect(w, r, SafeRedirectURL(r.PostFormValue("next")), http.StatusSeeOther)
	return nil
}

// SafeRedirectURL returns next if it is a local page, and "/" otherwise. It prevents open redirects.
func SafeRedirectURL(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsAny(next, "\\\r\n\t") || strings.HasPrefix(next, LivePrefix+"/") {
		return "/"
	}
	return next
}

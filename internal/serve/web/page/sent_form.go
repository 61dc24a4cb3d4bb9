package page

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
)

// A POST never returns a page, because the browser would resubmit the form to show that page again. Instead the form is stored,
// and the browser is redirected to a URL that names it (sentParam). Back, reload and links then work with and without
// JavaScript. The stored form is deleted once its action is done.

// sentParam is the query parameter that holds the id of a stored form.
const sentParam = "sent"

const (
	formTTL       = 24 * time.Hour
	secretFormTTL = 10 * time.Minute // for forms whose pages show secrets
)

// SentForm is a submitted form, stored across the redirect to its result page.
type SentForm struct {
	Actor       string            `json:"Actor"` // the sender; no other user may see the form
	Form        url.Values        `json:"Form"`
	InputOnly   bool              `json:"ByAddress,omitempty"` // the URL determines the page; Form only refills the fields
	Notice      *Notice           `json:"Notice,omitempty"`
	Status      int               `json:"Status,omitempty"`   // HTTP status, if the form was rejected
	RowErrors   map[string]Notice `json:"Rows,omitempty"`     // why individual servers were rejected
	Problems    []Notice          `json:"Problems,omitempty"` // what was found in an uploaded file
	ShowSecrets bool              `json:"Secrets,omitempty"`  // show the patch unredacted
	NewToken    *CreatedToken     `json:"Made,omitempty"`
	Failure     *Failure          `json:"Failure,omitempty"`
	Adopted     *AdoptResult      `json:"Adopted,omitempty"`

	FirewallCheck *client.FirewallCheck `json:"FirewallCheck,omitempty"`

	id string // key in the store
}

// ID returns the key of a stored form, as in URLWithFormID.
func (f SentForm) ID() string { return f.id }

type sentKey struct{}

// SentFormFrom returns the form that the page responds to, or the zero value.
func SentFormFrom(ctx context.Context) SentForm {
	f, _ := ctx.Value(sentKey{}).(SentForm)
	return f
}

// IsPreview reports whether the page should preview a form that was submitted and not rejected.
func IsPreview(r *http.Request) bool {
	return r.Method == http.MethodPost && SentFormFrom(r.Context()).Form != nil && SentFormFrom(r.Context()).Status == 0
}

// ApplyTo returns a copy of r that carries the form, so that a loader reads it as if it had been posted.
func (f SentForm) ApplyTo(r *http.Request) *http.Request {
	ctx := withFormInput(context.WithValue(r.Context(), sentKey{}, f), f.Form)
	if f.Notice != nil {
		ctx = withNotice(ctx, *f.Notice)
	}
	if f.RowErrors != nil {
		ctx = context.WithValue(ctx, RowErrorsKey{}, f.RowErrors)
	}
	r = r.Clone(ctx)
	if f.InputOnly {
		return r
	}
	r.Method, r.PostForm, r.Form = http.MethodPost, f.Form, maps.Clone(f.Form)
	if r.Form == nil {
		r.Form = url.Values{}
	}
	for name, values := range r.URL.Query() {
		r.Form[name] = slices.Concat(r.Form[name], values)
	}
	return r
}

// isNavigation reports whether the browser will show the response as a page. Our scripts read the response directly, so no form
// is stored for them.
func isNavigation(r *http.Request) bool {
	mode := r.Header.Get("Sec-Fetch-Mode")
	return mode == "" || mode == "navigate"
}

// RedirectWithForm stores f and redirects to the page at address, which shows its result.
func (s *Site) RedirectWithForm(w http.ResponseWriter, r *http.Request, address string, f SentForm) error {
	id, err := s.SaveForm(r.Context(), f)
	if err != nil {
		return err
	}
	to := URLWithFormID(address, id)
	if f.Notice != nil && f.Notice.Field != "" {
		to += "#" + url.PathEscape(f.Notice.Field) // browsers expand the panel around the anchor
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
	return nil
}

// SaveForm stores f and returns its id for use in URLs.
func (s *Site) SaveForm(ctx context.Context, f SentForm) (string, error) {
	access.NoteStatus(ctx, f.Status)
	if f.Form != nil && f.Status == 0 { // the input is kept for a next step
		access.NotePreview(ctx)
	}

	f.Actor = senderOf(ctx)
	body, err := json.Marshal(f)
	if err != nil {
		return "", err
	}
	ttl := formTTL
	if f.ShowSecrets || f.NewToken != nil {
		ttl = secretFormTTL
	}
	return s.Store.SaveForm(ctx, body, time.Now().Add(ttl))
}

// senderOf identifies the viewer. Its name would not: a token can have the name of a person, and names can be used again.
func senderOf(ctx context.Context) string {
	c := rights.CallerOf(ctx)
	if c == nil {
		return ""
	}
	return strings.TrimSpace(c.PersonID + " " + c.Token)
}

func URLWithFormID(address, id string) string {
	path, query, _ := strings.Cut(address, "?")
	const maxQueryLength = 4000 // proxies reject more; the stored form has all values
	if query == "" || len(query) > maxQueryLength {
		return path + "?" + sentParam + "=" + id
	}
	return path + "?" + query + "&" + sentParam + "=" + id
}

// RedirectToPreview redirects to the page that previews the posted form. That page's loader reads the form (see IsPreview).
func (s *Site) RedirectToPreview(w http.ResponseWriter, r *http.Request, address string, load Loader) error {
	access.NotePreview(r.Context())
	f := SentForm{Form: r.PostForm}
	if !isNavigation(r) {
		return s.PageHandler(load)(w, f.ApplyTo(r))
	}
	return s.RedirectWithForm(w, r, address, f)
}

// restoreForm returns r with the stored form that its URL names or, failing that, with the page's unsaved edit.
func (s *Site) restoreForm(r *http.Request) (*http.Request, error) {
	id := r.URL.Query().Get(sentParam)
	if r.Method != http.MethodGet {
		return r, nil
	}
	if id == "" {
		return s.restoreUnsavedForm(r)
	}
	f, err := s.loadForm(r.Context(), id)
	if fleet.KindOf(err) == fleet.NotFound && err != nil {
		text := "This form was already submitted, or has expired. The page shows the current state."
		return r.WithContext(withNotice(r.Context(), Notice{Tone: Ok, Text: text})), nil
	}
	if err != nil {
		return nil, err
	}
	return f.ApplyTo(r), nil
}

// A previewed change must survive when the user goes back to correct it. A cookie, limited to the editor's path, holds the id of
// its form. Both roles of a cluster share one path, so the cookie's name includes the role.
const (
	unsavedCookie = "unsaved"
	savedParam    = "saved" // query parameter: show the saved version
)

func unsavedCookieName(query url.Values) string { return unsavedCookie + query.Get("role") }

// SetUnsavedCookie remembers the form id for the page at address for an hour. An empty id deletes the cookie.
func SetUnsavedCookie(w http.ResponseWriter, address, id string) {
	path, query, _ := strings.Cut(address, "?")
	q, _ := url.ParseQuery(query) // built by LayerURL, so it is valid
	c := http.Cookie{Name: unsavedCookieName(q), Value: id, Path: path, MaxAge: int(time.Hour.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if id == "" {
		c.MaxAge = -1
	}
	http.SetCookie(w, &c)
}

// restoreUnsavedForm returns r with the page's unsaved edit, if the edit is for the same patch.
func (s *Site) restoreUnsavedForm(r *http.Request) (*http.Request, error) {
	q := r.URL.Query()
	c, err := r.Cookie(unsavedCookieName(q))
	if err != nil || q.Has(savedParam) {
		return r, nil
	}
	f, err := s.loadForm(r.Context(), c.Value)
	if fleet.KindOf(err) == fleet.NotFound && err != nil || err == nil && (f.Form.Get("patch") != q.Get("patch") || f.Form.Get("of") != q.Get("of")) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	q.Set(savedParam, "yes")
	f.id = ""
	f.Notice = &Notice{Tone: Attention, Text: "You have unsaved changes.", Link: Option{r.URL.Path + "?" + q.Encode(), "Show saved version"}}
	return f.ApplyTo(r), nil
}

func (s *Site) loadForm(ctx context.Context, id string) (f SentForm, err error) {
	body, err := s.Store.SavedForm(ctx, id)
	if err == nil {
		err = json.Unmarshal(body, &f)
	}
	if err == nil && f.Actor != senderOf(ctx) {
		err = fleet.Errorf(fleet.NotFound, "the form belongs to another user")
	}
	f.id = id
	return f, err
}

// DeleteSentForm deletes the stored form of the referring page after an action succeeded. Going back then shows the current
// state instead of a stale preview.
func (s *Site) DeleteSentForm(r *http.Request) {
	from, err := url.Parse(r.Referer())
	if err != nil || from.Query().Get(sentParam) == "" {
		return
	}
	if err := s.Store.DeleteForm(r.Context(), from.Query().Get(sentParam)); err != nil {
		s.Log.Warn("cannot delete a submitted form; it remains until it expires", "error", err)
	}
}

// RedirectError is returned by a loader that has nothing to show. The browser is redirected to To, which shows Message.
type RedirectError struct{ To, Message string }

func (e RedirectError) Error() string { return e.Message }

// RejectedFormError is returned by a loader whose dry run rejected the form. Load loads the page that contains the form.
type RejectedFormError struct {
	Load Loader
	Err  error
}

func (e RejectedFormError) Error() string { return e.Err.Error() }
func (e RejectedFormError) Unwrap() error { return e.Err }

// handleLoadError responds to a RedirectError or RejectedFormError, and returns other errors unchanged.
func (s *Site) handleLoadError(w http.ResponseWriter, r *http.Request, err error) error {
	if e, ok := errors.AsType[RedirectError](err); ok {
		if e.Message != "" {
			SetFlash(w, r, e.Message)
		}
		http.Redirect(w, r, e.To, http.StatusSeeOther)
		return nil
	}
	if e, ok := errors.AsType[RejectedFormError](err); ok {
		return s.RejectForm(w, r, e.Load, e.Err)
	}
	return err
}

// RejectForm returns the user to the form's page, with the reason for the rejection and the input preserved.
func (s *Site) RejectForm(w http.ResponseWriter, r *http.Request, load Loader, reason error) error {
	if fleet.KindOf(reason) == fleet.Internal {
		s.Log.Error("page action", "path", r.URL.Path, "error", reason)
	}
	n := ErrorNotice(reason)
	n.Field = findInvalidField(r.PostForm, reason)
	f := SentForm{Form: r.PostForm, InputOnly: r.Method == http.MethodGet, Notice: &n, Status: httpd.StatusForKind(fleet.KindOf(reason))}
	f.RowErrors, _ = r.Context().Value(RowErrorsKey{}).(map[string]Notice)
	req := f.ApplyTo(r)
	v, err := load(req)
	if err != nil {
		return reason // the page no longer loads; the original error is more useful
	}
	if !isNavigation(r) {
		return s.renderPage(w, req, f.Status, v)
	}
	return s.RedirectWithForm(w, r, v.Address, f)
}

// LoadFailurePage loads the error page for a failed form that cannot be shown again.
func (s *Site) LoadFailurePage(r *http.Request) (View, error) {
	f := SentFormFrom(r.Context()).Failure
	if f == nil {
		return View{}, RedirectError{To: "/"}
	}
	return View{Title: f.Title, Address: "/failed", Body: func([]fleet.LogLine) templ.Component { return failurePage(*f) }}, nil
}

// redirectToFailure redirects a form submission to the error page and reports whether it did. It fails if f cannot be stored,
// e.g. when the database is down.
func (s *Site) redirectToFailure(w http.ResponseWriter, r *http.Request, f Failure, status int) bool {
	if r.Method != http.MethodPost || !isNavigation(r) || access.Actor(r.Context()) == "" {
		return false
	}
	return s.RedirectWithForm(w, r, "/failed", SentForm{InputOnly: true, Status: status, Failure: &f}) == nil
}

type RowErrorsKey struct{}

// CreatedToken is a new API token, invitation link or list of recovery codes. Its text is shown only for a few minutes.
type CreatedToken struct {
	Name string `json:"Name"`
	Text string `json:"Text"`

	NeedsSSOLogin bool `json:"NeedsSSOLogin,omitempty"` // its owner has no refresh token
}

// RequestValues returns the form of a POST request, and the query of any other.
func RequestValues(r *http.Request) url.Values {
	if r.Method == http.MethodPost {
		return r.PostForm
	}
	return r.URL.Query()
}

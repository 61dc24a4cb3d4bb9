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

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/httpd"
)

// A POST never answers with a page: a browser would send the form again to show that page once more. What the form said
// is kept, and the browser is led to the page that answers it, at an address of its own (sentParam): back, reload and a
// link to it work, with JavaScript and without. When what the form was about is done, the form is forgotten.

// sentParam names the form that a page is the answer to.
const sentParam = "sent"

const (
	formsAreKept   = 24 * time.Hour
	secretsAreKept = 10 * time.Minute // forms whose pages show secrets
)

// SentForm is a form that a page is the answer to.
type SentForm struct {
	Actor     string            `json:"Actor"` // who sent it; nobody else is shown it
	Form      url.Values        `json:"Form"`
	ByAddress bool              `json:"ByAddress,omitempty"` // what the page shows stands in its address; the form only says what was typed
	Notice    *Notice           `json:"Notice,omitempty"`
	Status    int               `json:"Status,omitempty"`  // of HTTP, of a form that was refused
	Rows      map[string]Notice `json:"Rows,omitempty"`    // why single servers were refused
	Secrets   bool              `json:"Secrets,omitempty"` // the patch is shown with its secrets
	Made      *MadeToken        `json:"Made,omitempty"`
	Failure   *Failure          `json:"Failure,omitempty"`
	Adopted   *Adopted          `json:"Adopted,omitempty"`

	id string // that it is kept under
}

type sentKey struct{}

// SentFrom is the form that a page answers; an empty one if it answers none.
func SentFrom(ctx context.Context) SentForm {
	f, _ := ctx.Value(sentKey{}).(SentForm)
	return f
}

// AsksOnly says whether a page is to show what a form would do: it was sent, and not refused.
func AsksOnly(r *http.Request) bool {
	return r.Method == http.MethodPost && SentFrom(r.Context()).Form != nil && SentFrom(r.Context()).Status == 0
}

// On is a request for the page that answers the form: its loader reads it as if it were sent to it.
func (f SentForm) On(r *http.Request) *http.Request {
	ctx := withTyped(context.WithValue(r.Context(), sentKey{}, f), f.Form)
	if f.Notice != nil {
		ctx = withNotice(ctx, *f.Notice)
	}
	if f.Rows != nil {
		ctx = context.WithValue(ctx, RefusalsKey{}, f.Rows)
	}
	r = r.Clone(ctx)
	if f.ByAddress {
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

// navigates says whether a browser shows the answer as a page. Scripts of ours take what they need out of it: nothing is
// kept for them.
func navigates(r *http.Request) bool {
	mode := r.Header.Get("Sec-Fetch-Mode")
	return mode == "" || mode == "navigate"
}

// Answer leads to the page that answers a form: the one at this address.
func (s *Site) Answer(w http.ResponseWriter, r *http.Request, address string, f SentForm) error {
	id, err := s.Keep(r.Context(), f)
	if err != nil {
		return err
	}
	to := WithSent(address, id)
	if f.Notice != nil && f.Notice.Field != "" {
		to += "#" + url.PathEscape(f.Notice.Field) // a browser opens what it is folded in
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
	return nil
}

// Keep keeps a form, and gives the id that addresses name it by.
func (s *Site) Keep(ctx context.Context, f SentForm) (string, error) {
	f.Actor = access.Actor(ctx)
	body, err := json.Marshal(f)
	if err != nil {
		return "", err
	}
	kept := formsAreKept
	if f.Secrets || f.Made != nil {
		kept = secretsAreKept
	}
	return s.Store.SaveForm(ctx, body, time.Now().Add(kept))
}

func WithSent(address, id string) string {
	path, query, _ := strings.Cut(address, "?")
	const longest = 4000 // proxies refuse more; the form has it all
	if query == "" || len(query) > longest {
		return path + "?" + sentParam + "=" + id
	}
	return path + "?" + query + "&" + sentParam + "=" + id
}

// Preview leads to the page that shows what a form would do. Its loader reads the form (asksOnly).
func (s *Site) Preview(w http.ResponseWriter, r *http.Request, address string, load Loader) error {
	f := SentForm{Form: r.PostForm}
	if !navigates(r) {
		return s.Page(load)(w, f.On(r))
	}
	return s.Answer(w, r, address, f)
}

// recalled is the request with the form that its address names, or that was written on this page and looked at since.
func (s *Site) recalled(r *http.Request) (*http.Request, error) {
	id := r.URL.Query().Get(sentParam)
	if r.Method != http.MethodGet {
		return r, nil
	}
	if id == "" {
		return s.unsaved(r)
	}
	f, err := s.keptForm(r.Context(), id)
	if fleet.KindOf(err) == fleet.NotFound && err != nil {
		text := "This form was sent, or is older than a day. You see the page as it is now."
		return r.WithContext(withNotice(r.Context(), Notice{Tone: Ok, Text: text})), nil
	}
	if err != nil {
		return nil, err
	}
	return f.On(r), nil
}

// A change that is looked at before it is saved is not lost when its writer goes back to correct it: a cookie, for the page that it
// was written on alone, names its form. The pages of both roles of a cluster have one path, so its name says the role.
const (
	unsavedCookie = "unsaved"
	savedParam    = "saved" // of an address: show what is saved
)

func unsavedName(query url.Values) string { return unsavedCookie + query.Get("role") }

// KeepUnsaved names the form that was written on the page at this address, for an hour; "" forgets it.
func KeepUnsaved(w http.ResponseWriter, address, id string) {
	path, query, _ := strings.Cut(address, "?")
	q, _ := url.ParseQuery(query) // LayerPage has made it
	c := http.Cookie{Name: unsavedName(q), Value: id, Path: path, MaxAge: int(time.Hour.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if id == "" {
		c.MaxAge = -1
	}
	http.SetCookie(w, &c)
}

// unsaved is the request with the form that was written on its page, if that was about the same patch.
func (s *Site) unsaved(r *http.Request) (*http.Request, error) {
	q := r.URL.Query()
	c, err := r.Cookie(unsavedName(q))
	if err != nil || q.Has(savedParam) {
		return r, nil
	}
	f, err := s.keptForm(r.Context(), c.Value)
	if fleet.KindOf(err) == fleet.NotFound && err != nil || err == nil && (f.Form.Get("patch") != q.Get("patch") || f.Form.Get("of") != q.Get("of")) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	q.Set(savedParam, "yes")
	f.id = ""
	f.Notice = &Notice{Tone: Attention, Text: "What you wrote here is not saved yet.", More: Option{r.URL.Path + "?" + q.Encode(), "Show what is saved"}}
	return f.On(r), nil
}

func (s *Site) keptForm(ctx context.Context, id string) (f SentForm, err error) {
	body, err := s.Store.SavedForm(ctx, id)
	if err == nil {
		err = json.Unmarshal(body, &f)
	}
	if err == nil && f.Actor != access.Actor(ctx) {
		err = fleet.Errorf(fleet.NotFound, "the form is somebody else's")
	}
	f.id = id
	return f, err
}

// ForgetSent forgets the form that the page answered on which something was done now: who goes back to it sees how things
// stand, not what there was to do.
func (s *Site) ForgetSent(r *http.Request) {
	from, err := url.Parse(r.Referer())
	if err != nil || from.Query().Get(sentParam) == "" {
		return
	}
	if err := s.Store.DeleteForm(r.Context(), from.Query().Get(sentParam)); err != nil {
		s.Log.Warn("a form that was sent is kept until its time is up", "error", err)
	}
}

// LeadTo is the error of a loader that has nothing to show: where to go instead, and what to say there.
type LeadTo struct{ To, Said string }

func (e LeadTo) Error() string { return e.Said }

// RefusedForm is the error of a loader that finds a form refused when it tries it: load is the page that the form is on.
type RefusedForm struct {
	Load Loader
	Why  error
}

func (e RefusedForm) Error() string { return e.Why.Error() }
func (e RefusedForm) Unwrap() error { return e.Why }

// insteadOf answers where a loader could not: it leads elsewhere, or back to the form.
func (s *Site) insteadOf(w http.ResponseWriter, r *http.Request, err error) error {
	if e, is := errors.AsType[LeadTo](err); is {
		if e.Said != "" {
			SetFlash(w, r, e.Said)
		}
		http.Redirect(w, r, e.To, http.StatusSeeOther)
		return nil
	}
	if e, is := errors.AsType[RefusedForm](err); is {
		return s.Again(w, r, e.Load, e.Why)
	}
	return err
}

// Again leads back to a page because an action on it was refused: with why, and with what was typed.
func (s *Site) Again(w http.ResponseWriter, r *http.Request, load Loader, why error) error {
	if fleet.KindOf(why) == fleet.Internal {
		s.Log.Error("page action", "path", r.URL.Path, "error", why)
	}
	n := NoticeOf(why)
	n.Field = fieldOf(r.PostForm, why)
	f := SentForm{Form: r.PostForm, ByAddress: r.Method == http.MethodGet, Notice: &n, Status: httpd.Status(fleet.KindOf(why))}
	f.Rows, _ = r.Context().Value(RefusalsKey{}).(map[string]Notice)
	asked := f.On(r)
	v, err := load(asked)
	if err != nil {
		return why // the page cannot be shown any more; the first reason is the better one
	}
	if !navigates(r) {
		return s.show(w, asked, f.Status, v)
	}
	return s.Answer(w, r, v.Address, f)
}

// Failed is the page that says why a form came to nothing, where no page can show it again.
func (s *Site) Failed(r *http.Request) (View, error) {
	f := SentFrom(r.Context()).Failure
	if f == nil {
		return View{}, LeadTo{To: "/"}
	}
	return View{Title: f.Title, Address: "/failed", Body: func([]fleet.LogLine) templ.Component { return failurePage(*f) }}, nil
}

// leadToFailure leads to the page of a failure; false if it cannot be kept, as without the database.
func (s *Site) leadToFailure(w http.ResponseWriter, r *http.Request, f Failure, status int) bool {
	if r.Method != http.MethodPost || !navigates(r) || access.Actor(r.Context()) == "" {
		return false
	}
	return s.Answer(w, r, "/failed", SentForm{ByAddress: true, Status: status, Failure: &f}) == nil
}

type RefusalsKey struct{}

// MadeToken is a token that was made just now: its text is shown this once.
type MadeToken struct {
	Name string `json:"Name"`
	Text string `json:"Text"`
}

package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type loginData struct {
	Next         string // where to go after login
	Problem      string
	Hint         string
	Name         string // of the last attempt, or of the invited person
	AskName      bool   // false while admin is the only one
	AdminOn      bool
	PasswordFile string      // "" if the operator set the password
	SignOn       page.Option // the link to single sign-on
	Invitation   string      // its code
	MinLength    int         // of a new password
}

func (s *site) loginPage(w http.ResponseWriter, r *http.Request) error {
	if query := r.URL.Query(); query.Has("code") && r.Method == http.MethodGet { // a HEAD, as of a link checker, must not use it up
		w.Header().Set("Cache-Control", "no-store")
		finishLogin(w, r, "/", s.Access.LoginWithCode(w, r, query.Get("code")))
		return nil
	}

	d, status := takeLoginProblem(w, r)
	d.PasswordFile, d.AskName, d.SignOn = s.Access.PasswordFile, s.Access.HasPeople(r.Context()), s.signOnLink(r, d.Next)
	d.AdminOn = !s.Access.FirstAdministratorDisabled(r.Context())
	return s.renderLogin(w, r, status, "Log in", loginForm(d, s.Assets))
}

// takeLoginProblem returns what a rejected form has left, and the status of the page.
func takeLoginProblem(w http.ResponseWriter, r *http.Request) (d loginData, status int) {
	d.Next = page.SafeRedirectURL(r.URL.Query().Get("next"))
	if flash := strings.SplitN(page.TakeFlash(w, r), "\n", 4); len(flash) == 4 {
		if code, err := strconv.Atoi(flash[0]); err == nil && code >= 400 && code < 600 {
			d.Problem, d.Hint, d.Name = flash[1], flash[2], flash[3]
			return d, code
		}
	}
	return d, http.StatusOK
}

func (s *site) renderLogin(w http.ResponseWriter, r *http.Request, status int, title string, form templ.Component) error {
	f := page.FrameData{Title: title, Version: s.Version, Theme: page.RequestTheme(r), Assets: s.Assets}
	return page.WriteHTML(r.Context(), w, status, page.Frame(f, form))
}

// login checks a password.
func (s *site) login(w http.ResponseWriter, r *http.Request) error {
	needsCode, err := s.Access.LoginPerson(w, r, r.PostFormValue("username"), r.PostFormValue("password"))
	next := page.SafeRedirectURL(r.PostFormValue("next"))
	if needsCode {
		next = codePageURL(next)
	}
	finishLogin(w, r, next, err)
	return nil
}

func codePageURL(next string) string { return "/login/code?" + url.Values{"next": {next}}.Encode() }

func (s *site) codePage(w http.ResponseWriter, r *http.Request) error {
	if !s.Access.AwaitsCode(r) { // the login page shows the problem, if there is one
		http.Redirect(w, r, "/login?"+url.Values{"next": {page.SafeRedirectURL(r.URL.Query().Get("next"))}}.Encode(), http.StatusSeeOther)
		return nil
	}
	d, status := takeLoginProblem(w, r)
	return s.renderLogin(w, r, status, "Log in", codeForm(d, s.Assets))
}

// loginWithCode checks the second factor.
func (s *site) loginWithCode(w http.ResponseWriter, r *http.Request) error {
	next := page.SafeRedirectURL(r.PostFormValue("next"))
	if err := s.Access.LoginSecondFactor(w, r, r.PostFormValue("code")); err != nil {
		setLoginProblem(w, r, err)
		next = codePageURL(next)
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
	return nil
}

// invitationPage does not use the code up, so a chat that previews the link does no harm.
func (s *site) invitationPage(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Cache-Control", "no-store")
	code := r.URL.Query().Get("code")
	name, hasFactor, err := s.Access.Invited(r.Context(), code)
	if err != nil {
		finishLogin(w, r, "/", err)
		return nil
	}
	d, status := takeLoginProblem(w, r)
	d.Name, d.Invitation, d.MinLength = name, code, access.MinPasswordLength(hasFactor)
	return s.renderLogin(w, r, status, "Choose a password", invitationForm(d, s.Assets))
}

func (s *site) acceptInvitation(w http.ResponseWriter, r *http.Request) error {
	code, next := r.PostFormValue("code"), "/profile"
	password, err := page.ReadNewPassword(r)
	needsCode := false
	if err == nil {
		needsCode, err = s.Access.AcceptInvitation(w, r, code, password)
	}
	switch {
	case err != nil:
		setLoginProblem(w, r, err)
		next = access.InvitationPath + "?" + url.Values{"code": {code}}.Encode()
	case needsCode:
		next = codePageURL("/")
	default:
		page.SetFlash(w, r, "Your password is set. Now enable two-factor authentication")
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
	return nil
}

// finishLogin redirects to next, or to the login page with the reason. So a reload does not count as another attempt, and the
// code of a link leaves the address bar and reaches no Referer.
func finishLogin(w http.ResponseWriter, r *http.Request, next string, err error) {
	if err != nil {
		setLoginProblem(w, r, err)
		next = "/login?" + url.Values{"next": {next}}.Encode()
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
}

// setLoginProblem leaves err for the next page of the login.
func setLoginProblem(w http.ResponseWriter, r *http.Request, err error) {
	n, status := page.ErrorNotice(err), httpd.StatusForKind(fleet.KindOf(err))
	oneLine := strings.NewReplacer("\n", " ").Replace
	page.SetFlash(w, r, fmt.Sprintf("%d\n%s\n%s\n%.64s", status, oneLine(n.Text), oneLine(fleet.Capitalize(n.Hint)), r.PostFormValue("username")))
}

// logout ends the session.
func (s *site) logout(w http.ResponseWriter, r *http.Request) error {
	if err := s.Access.Logout(w, r); err != nil {
		return fleet.Errorf(fleet.KindOf(err), "this browser is logged out, but a copy of its session would still be accepted: %w", err).WithHint("%s", fleet.AdviceOf(err))
	}
	http.Redirect(w, r, "/login", http.StatusSeeOther)
	return nil
}

// redirectToLogin sends the user to the login page. Afterwards they return to the requested page, or to the page of the submitted form.
func (s *site) redirectToLogin(w http.ResponseWriter, r *http.Request) {
	next := r.URL.RequestURI()
	if r.Method != http.MethodGet {
		next = "/"
		if from, err := url.Parse(r.Referer()); err == nil && from.Host == r.Host {
			next = from.RequestURI()
		}
	}
	to := "/login"
	if next != "/" {
		to += "?next=" + url.QueryEscape(next)
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// handleAuthError redirects unauthenticated users to the login page. Streams cannot show a page and get a plain error.
func (s *site) handleAuthError(w http.ResponseWriter, r *http.Request, err error) {
	kind := fleet.KindOf(err)
	if kind != fleet.Unauthorized {
		s.ServeError(w, r, err)
		return
	}
	if strings.HasPrefix(r.URL.Path, page.LivePrefix+"/") {
		http.Error(w, err.Error(), httpd.StatusForKind(kind))
		return
	}
	if errors.Is(err, access.ErrNotConfirmed) {
		setLoginProblem(w, r, err)
	}
	s.redirectToLogin(w, r)
}

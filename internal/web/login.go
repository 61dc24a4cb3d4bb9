package web

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/httpd"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

type loginData struct {
	Next         string // where to go after login
	Problem      string
	Hint         string
	PasswordFile string      // "" if the operator set the password
	SignOn       page.Option // the link to single sign-on
}

func (s *site) loginPage(w http.ResponseWriter, r *http.Request) error {
	if query := r.URL.Query(); query.Has("code") && r.Method == http.MethodGet { // a HEAD, as of a link checker, must not use it up
		w.Header().Set("Cache-Control", "no-store")
		finishLogin(w, r, "/", s.Access.LoginWithCode(w, r, query.Get("code")))
		return nil
	}

	d, status := loginData{Next: page.SafeRedirectURL(r.URL.Query().Get("next"))}, http.StatusOK
	if flash := strings.SplitN(page.TakeFlash(w, r), "\n", 3); len(flash) == 3 { // left by a rejected login
		if code, err := strconv.Atoi(flash[0]); err == nil && code >= 400 && code < 600 {
			status, d.Problem, d.Hint = code, flash[1], flash[2]
		}
	}
	return s.renderLogin(w, r, status, d)
}

func (s *site) renderLogin(w http.ResponseWriter, r *http.Request, status int, d loginData) error {
	d.PasswordFile = s.Access.PasswordFile
	d.SignOn = s.signOnLink(r, d.Next)
	f := page.FrameData{Title: "Log in", Version: s.Version, Theme: page.RequestTheme(r), Assets: s.Assets}
	return page.WriteHTML(r.Context(), w, status, page.Frame(f, loginForm(d, s.Assets)))
}

// login starts a session.
func (s *site) login(w http.ResponseWriter, r *http.Request) error {
	finishLogin(w, r, page.SafeRedirectURL(r.PostFormValue("next")), s.Access.Login(w, r, r.PostFormValue("password")))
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

// setLoginProblem leaves err for the login page.
func setLoginProblem(w http.ResponseWriter, r *http.Request, err error) {
	n := page.ErrorNotice(err)
	page.SetFlash(w, r, strings.Join([]string{strconv.Itoa(httpd.StatusForKind(fleet.KindOf(err))), n.Text, page.Capitalize(n.Hint)}, "\n"))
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

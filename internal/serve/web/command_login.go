package web

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type commandLoginData struct {
	access.CommandLogin
	Person  string
	Address string // of this page
	Code    string // set after the confirmation
}

// codeFlash begins the flash message that carries a code from the confirmation to the page that passes it on.
const codeFlash = "code "

// commandLoginPage asks a person to confirm the login of a command, and then passes the code on.
func (s *site) commandLoginPage(w http.ResponseWriter, r *http.Request) error {
	login, err := access.ParseCommandLogin(r.URL.Query())
	if err != nil {
		return err
	}
	d := commandLoginData{CommandLogin: login, Person: access.Actor(r.Context()), Address: r.URL.RequestURI()}
	if code, ok := strings.CutPrefix(page.TakeFlash(w, r), codeFlash); ok {
		d.Code = code
	}

	w.Header().Set("Cache-Control", "no-store")
	if d.Code != "" && d.Redirect != "" { // a redirect would belong to the form, which may not lead to another origin
		w.Header().Set("Refresh", "0; url="+d.callbackURL())
	}
	f := page.FrameData{Title: "CLI login", Version: s.Version, Theme: page.RequestTheme(r), Assets: s.Assets}
	return page.WriteHTML(r.Context(), w, http.StatusOK, page.Frame(f, commandLogin(d, s.Assets)))
}

func (d commandLoginData) callbackURL() string {
	return d.Redirect + "/?" + url.Values{"code": {d.Code}, "state": {d.State}}.Encode()
}

func (s *site) confirmCommandLogin(w http.ResponseWriter, r *http.Request) error {
	login, err := access.ParseCommandLogin(r.URL.Query())
	if err != nil {
		return err
	}
	code, err := s.Access.ConfirmCommandLogin(r.Context(), login)
	if err != nil {
		return err
	}
	page.SetFlash(w, r, codeFlash+code)
	http.Redirect(w, r, r.URL.RequestURI(), http.StatusSeeOther)
	return nil
}

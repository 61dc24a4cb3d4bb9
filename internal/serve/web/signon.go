package web

import (
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// signOnLink returns the login page's link to single sign-on, which is zero if there is none. It cannot be a form: the
// Content-Security-Policy stops a form that redirects to another site.
func (s *site) signOnLink(r *http.Request, next string) page.Option {
	if s.Access.SignOn == nil {
		return page.Option{}
	}
	here, address := "http://"+r.Host, s.Access.SignOnURL(access.SignOnPath)
	if access.IsHTTPS(r) {
		here = "https://" + r.Host
	}
	if address == here+access.SignOnPath {
		address = access.SignOnPath
	}
	return page.Option{Name: "Log in with " + s.Access.SignOn.Host(), Value: address + "?" + url.Values{"next": {next}}.Encode()}
}

// beginSignOn sends the browser to the provider.
func (s *site) beginSignOn(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Cache-Control", "no-store")
	next := page.SafeRedirectURL(r.URL.Query().Get("next"))
	address, err := s.Access.BeginSignOn(w, r, next)
	if err != nil {
		finishLogin(w, r, next, err)
		return nil
	}
	http.Redirect(w, r, address, http.StatusSeeOther)
	return nil
}

// finishSignOn takes the browser back from the provider.
func (s *site) finishSignOn(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Cache-Control", "no-store")
	next, err := s.Access.FinishSignOn(w, r)
	finishLogin(w, r, page.SafeRedirectURL(next), err)
	return nil
}

const maxLogoutFormBytes = 32 << 10

// logoutByProvider answers the provider's server, not a browser (OpenID Connect Back-Channel Logout 2.8).
func (s *site) logoutByProvider(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Cache-Control", "no-store")
	r.Body = http.MaxBytesReader(w, r.Body, maxLogoutFormBytes)
	switch err := s.Access.LogoutByProvider(r.Context(), r.PostFormValue("logout_token")); {
	case err == nil:
	case fleet.KindOf(err) == fleet.Invalid:
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		s.Log.Warn("SSO back-channel logout failed", "error", err)
		http.Error(w, "the logout failed", httpd.StatusForKind(fleet.KindOf(err)))
	}
	return nil
}

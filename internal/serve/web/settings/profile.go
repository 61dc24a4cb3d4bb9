package settings

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"strings"

	"github.com/a-h/templ"
	"rsc.io/qr"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

type profileData struct {
	Name, Roles   string
	IsAdmin       bool
	HasPassword   bool // and the viewer may change it
	HasFactor     bool
	CodesLeft     int
	RecoveryCodes *page.CreatedToken
	NewFactor     newFactor
	Sessions      sessionsData
}

// newFactor is a secret that the page proposes. It is stored only when the form comes back with a code of it.
type newFactor struct {
	Secret string
	QRCode string // a data URL
}

type sessionsData struct {
	All     []client.Session
	Current string // ID of the viewer's session
	Post    string
	MayEnd  bool
}

// LoadProfilePage loads the page of the viewer's own login.
func (s *Site) LoadProfilePage(r *http.Request) (v page.View, err error) {
	ctx := r.Context()
	caller := rights.CallerOf(ctx)
	var c store.Credentials
	if caller.Token == "" {
		if c, err = s.Store.Credentials(ctx, caller.Person); err != nil {
			return v, err
		}
	}
	names, err := s.Store.ClusterNames(ctx)
	if err != nil {
		return v, err
	}
	d := profileData{
		Name: caller.Person, Roles: access.DescribeBindings(access.NameBindings(caller.Rights, names)), IsAdmin: caller.PersonID == rights.FirstAdministrator,
		HasPassword: c.PasswordHash != "", HasFactor: c.HasFactor(), CodesLeft: len(c.RecoveryCodes), RecoveryCodes: page.SentFormFrom(ctx).NewToken,
		Sessions: sessionsData{Post: "/profile/sessions/end", Current: s.Access.SessionID(r), MayEnd: s.Access.MayChange(ctx, caller.PersonID)},
	}
	if d.HasPassword && !d.HasFactor {
		if d.NewFactor, err = proposeFactor(r, caller.Person); err != nil {
			return v, err
		}
	}

	d.Sessions.All, err = s.Access.Sessions(ctx, caller.PersonID)
	return page.View{
		Title: "Profile", Address: "/profile",
		Body: func([]fleet.LogLine) templ.Component { return profilePage(d) },
		Commands: []page.Command{
			{Label: "List the sessions", CLI: "session list", API: "GET /api/v1/sessions"},
			{Label: "Revoke a session", CLI: "session revoke ID", API: "DELETE /api/v1/sessions/ID"},
		},
	}, err
}

// proposeFactor returns a new secret, or the secret of a rejected form, which the app has already.
func proposeFactor(r *http.Request, person string) (newFactor, error) {
	secret := cmp.Or(page.FieldValue(r.Context(), "factor", "secret", ""), access.NewFactorSecret())
	code, err := qr.Encode(access.FactorURL(secret, person+" ("+strings.Split(r.Host, ":")[0]+")"), qr.M)
	if err != nil {
		return newFactor{}, err
	}
	code.Scale = 4
	return newFactor{secret, "data:image/png;base64," + base64.StdEncoding.EncodeToString(code.PNG())}, nil
}

// rejectProfileForm is like RejectForm, but keeps the passwords and the code out of the stored form.
func (s *Site) rejectProfileForm(w http.ResponseWriter, r *http.Request, err error) error {
	for _, name := range []string{"password", "new-password", "repeated-password", "code"} {
		r.PostForm.Del(name)
	}
	return s.RejectForm(w, r, s.LoadProfilePage, err)
}

func (s *Site) ChangePassword(w http.ResponseWriter, r *http.Request) error {
	password, err := page.ReadNewPassword(r)
	if err == nil {
		err = s.Access.ChangePassword(w, r, r.PostFormValue("password"), password)
	}
	if err != nil {
		return s.rejectProfileForm(w, r, err)
	}
	return s.RedirectDone(w, r, "/profile", "Changed your password and revoked your other sessions")
}

// AddFactor sets up the second factor. The result page shows the recovery codes for a few minutes.
func (s *Site) AddFactor(w http.ResponseWriter, r *http.Request) error {
	codes, err := s.Access.AddFactor(w, r, r.PostFormValue("password"), r.PostFormValue("secret"), r.PostFormValue("code"))
	if err != nil {
		return s.rejectProfileForm(w, r, err)
	}
	s.DeleteSentForm(r)
	return s.RedirectWithForm(w, r, "/profile", page.SentForm{InputOnly: true, NewToken: &page.CreatedToken{Text: strings.Join(codes, "\n")}})
}

func (s *Site) RemoveFactor(w http.ResponseWriter, r *http.Request) error {
	if err := s.Access.RemoveFactor(w, r, r.PostFormValue("password")); err != nil {
		return s.rejectProfileForm(w, r, err)
	}
	return s.RedirectDone(w, r, "/profile", "Disabled two-factor authentication")
}

func (s *Site) EndOwnSession(w http.ResponseWriter, r *http.Request) error {
	if err := s.Access.EndSession(r.Context(), r.PostFormValue("session")); err != nil {
		return s.rejectProfileForm(w, r, err)
	}
	return s.RedirectDone(w, r, "/profile", "Logged out")
}

package web_test

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

const ownPassword = "plum tractor violin 7"

func (l *lab) seedPeoplePages(t testing.TB) []string {
	t.Helper()
	name := "somebody.with.a.name.as.long.as.a.name.can.be@ops.example.com"
	roles := append(client.BindRole("reader", false), client.BindRole("administrator", true, "prod", "empty")...)
	if _, err := l.app.Access.AddPerson(t.Context(), client.NewPerson{Name: name, Roles: roles}); fleet.KindOf(err) != fleet.Conflict {
		must(t, err)
	}
	return []string{"/people", "/people/admin", "/people/" + name, "/people?removed=" + name, "/profile"}
}

// appCode returns what an authenticator app shows for a key.
func appCode(t *testing.T, key string, at time.Time) string {
	t.Helper()
	secret, err := base32.StdEncoding.DecodeString(key)
	must(t, err)
	mac := hmac.New(sha1.New, secret)
	must(t, binary.Write(mac, binary.BigEndian, at.Unix()/30))
	sum := mac.Sum(nil)
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[sum[19]%16:])%(1<<31)%1e6)
}

// invite adds a person on the page, and returns the path of their invitation.
func (l *lab) invite(t *testing.T, fill url.Values) string {
	t.Helper()
	p := l.submit(t, l.get(t, "/people", http.StatusOK), "/people", fill, http.StatusOK)
	path, ok := strings.CutPrefix(trimmedText(p.byID("invitation")), "https://manager.example.com")
	if !ok {
		t.Fatalf("the link is %s", path)
	}
	return path
}

func TestAnInvitedPersonSetsUpPasswordAndSecondFactor(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	b := webtest.Open(t, l.server.URL, webtest.Options{})
	b.Navigate(l.invite(t, url.Values{"name": {"anna@example.com"}, "role": {"reader"}}))
	b.CheckAccessibility()
	b.Type("#invitation-new-password", ownPassword)
	b.Type("#invitation-repeated-password", ownPassword)
	b.ClickText("Set password and log in")
	b.WaitForText("anna@example.com: reader globally", "This session")

	b.ClickText("Set up 2FA")
	b.WaitUntil("the QR code", `document.querySelector('img[alt^="QR code"]').naturalWidth > 100`)
	b.CheckAccessibility()
	key := webtest.Eval[string](b, `document.getElementById("factor-key").textContent`)
	b.Type("#factor-code", appCode(t, key, time.Now()))
	b.Type("#factor-password", ownPassword)
	b.ClickText("Enable 2FA")
	b.WaitForText("Store these recovery codes", "10 recovery codes left")

	b.Click(".who summary")
	b.Click(`.who form[action="/logout"] button`)
	b.WaitForText("Ask an administrator for a link")
	b.Navigate("/login?next=/profile")
	b.Type("#username", "anna@example.com")
	b.Type("#password", ownPassword)
	b.ClickText("Log in")
	b.WaitForText("Code from your authenticator app")
	b.Type("#code", appCode(t, key, time.Now().Add(30*time.Second))) // the code before is used
	b.ClickText("Log in")
	b.WaitForText("10 recovery codes left")
}

func TestPeopleAreManagedByFormsAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	admin, anna := l.browser, l.newBrowser(t)
	link := l.invite(t, url.Values{"name": {"anna"}, "role": {"administrator"}, "secrets": {"true"}})
	confirm := func(name string) url.Values { return url.Values{"confirm": {name}} }
	l.submit(t, l.get(t, "/people/admin", http.StatusOK), "/people/admin/disable", confirm("admin"), http.StatusPreconditionFailed).assertText(t, "you would be locked out")

	l.browser = anna
	choose := func(password, again string) url.Values {
		return url.Values{"new-password": {password}, "repeated-password": {again}}
	}
	p := l.submit(t, l.get(t, link, http.StatusOK), "/login/invitation", choose(ownPassword, "a slip"), http.StatusUnprocessableEntity)
	p.assertText(t, "The passwords do not match")
	p = l.submit(t, p, "/login/invitation", choose(ownPassword, ownPassword), http.StatusOK)
	l.get(t, link, http.StatusUnauthorized).assertText(t, "This invitation has been used")

	// A rejected form is stored for a day, and must not hold a password.
	fill := choose("too short", "too short")
	fill.Set("password", ownPassword)
	rejected, err := url.Parse(l.submit(t, p, "/profile/password", fill, http.StatusUnprocessableEntity).path)
	must(t, err)
	stored, err := l.store.SavedForm(t.Context(), rejected.Query().Get("sent"))
	if err != nil || strings.Contains(string(stored), "plum") || strings.Contains(string(stored), "too short") {
		t.Errorf("%s, %v", stored, err)
	}

	l.submit(t, l.get(t, "/people/admin", http.StatusOK), "/people/admin/disable", confirm("admin"), http.StatusOK).assertText(t, "Disabled")
	l.submit(t, l.get(t, "/people/anna", http.StatusOK), "/people/anna/remove", confirm("anna"), http.StatusPreconditionFailed).assertText(t, "last administrator")
	l.invite(t, url.Values{"name": {"ben"}, "role": {"operator"}})
	l.submit(t, l.get(t, "/people/ben", http.StatusOK), "/people/ben/roles", nil, http.StatusOK).assertText(t, "sees nothing")
	l.submit(t, l.get(t, "/people/ben", http.StatusOK), "/people/ben/reset", nil, http.StatusOK).assertText(t, "Send this link to ben")
	l.submit(t, l.get(t, "/people/ben", http.StatusOK), "/people/ben/remove", confirm("ben"), http.StatusOK).assertText(t, "Removed ben", "Outstanding credentials of ben", "Only open connections")

	l.browser = admin
	l.submit(t, l.get(t, "/people", http.StatusOK), "/login", url.Values{"password": {password}}, http.StatusUnauthorized).assertText(t, "disabled")
}

func TestTheKubeconfigButtonLeadsToTheShortLivedFile(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	at := "/clusters/" + l.populateRunning(t).ID
	if l.get(t, at, http.StatusOK).hasForm(at + "/kubeconfig") {
		t.Error("one click downloads the admin kubeconfig")
	}
	p := l.loginAs(t, "anna", l.binding(t, operator, "")).get(t, at+"/access", http.StatusOK)
	p.assertText(t, "short-lived certificates", "CLI in your PATH", "talosctl requires permission to read secrets")
	p.assertNoText(t, "-- get members")
}

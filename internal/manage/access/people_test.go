package access

import (
	"errors"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestAPersonCannotPassForSomebodyElse(t *testing.T) {
	l := newLab(t)
	_, _, err := l.NewToken(t.Context(), "admin", "ci", time.Time{})
	mustSucceed(t, err)
	add := func(name string) error { return errorOf(l.AddPerson(t.Context(), client.NewPerson{Name: name})) }
	mustSucceed(t, add("anna.b+ops@example.com"))
	for _, name := range []string{"", "admin", "machine", "talos-manager", "system:masters", "Anna", "anna\n", "аnna", "..", "a/b", fleet.NewID(), strings.Repeat("a", 65)} {
		wantKind(t, name, add(name), fleet.Invalid)
	}
	wantKind(t, "a token's name", add("ci"), fleet.Conflict)
	wantKind(t, "a person's name", add("anna.b+ops@example.com"), fleet.Conflict)
}

func TestAnInvitationWorksOnceAndEnds(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		first, err := l.AddPerson(t.Context(), client.NewPerson{Name: "anna", Roles: reader})
		mustSucceed(t, err)
		b := newBrowser("203.0.113.7")
		wantKind(t, "no password yet", b.givePassword(l.Access, "anna", ""), fleet.Unauthorized)
		second, err := l.ResetPerson(t.Context(), "anna", client.PersonReset{})
		mustSucceed(t, err)
		wantKind(t, "a replaced link", b.accept(l.Access, first, ownPassword), fleet.Unauthorized)
		wantKind(t, "no code", b.accept(l.Access, client.Invitation{}, ownPassword), fleet.Unauthorized)
		wantKind(t, "a short password", b.accept(l.Access, second, "plum tractor"), fleet.Invalid)
		mustSucceed(t, b.accept(l.Access, second, ownPassword))
		if b.person(l.Access) != "anna" {
			t.Error("not logged in")
		}
		wantKind(t, "a used link", b.accept(l.Access, second, ownPassword), fleet.Unauthorized)

		command := l.commandLoginOf(t, "anna")
		third, err := l.ResetPerson(t.Context(), "anna", client.PersonReset{})
		mustSucceed(t, err)
		if b.person(l.Access) != "" {
			t.Error("the session outlasts the reset")
		}
		wantKind(t, "the login on the command line", errorOf(l.Authenticate(command)), fleet.Unauthorized)
		wantKind(t, "the password before the reset", b.givePassword(l.Access, "anna", ownPassword), fleet.Unauthorized)
		l.time = noon.Add(invitationTTL)
		wantKind(t, "an old link", b.accept(l.Access, third, ownPassword), fleet.Unauthorized)
	})
}

func TestNobodyGainsARightThroughAnotherPerson(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	l.join(t, "root", allRights)
	l.join(t, "ben", reader)
	ctx := l.join(t, "anna", administrator).context(t, l.Access)
	_, err := l.store.CreatePerson(ctx, store.Person{Name: "provided"})
	mustSucceed(t, err)
	ofRoot, err := l.Sessions(ctx, "root")
	mustSucceed(t, err)
	_, _, removal := l.RemovePerson(ctx, "root")

	for what, err := range map[string]error{
		"add":              errorOf(l.AddPerson(ctx, client.NewPerson{Name: "twin", Roles: allRights})),
		"raise another":    errorOf(l.UpdatePerson(ctx, "ben", client.PersonUpdate{Roles: client.BindRole("reader", true)})),
		"raise oneself":    errorOf(l.UpdatePerson(ctx, "anna", client.PersonUpdate{Roles: allRights})),
		"demote":           errorOf(l.UpdatePerson(ctx, "root", client.PersonUpdate{Roles: reader})),
		"reset":            errorOf(l.ResetPerson(ctx, "root", client.PersonReset{})),
		"remove":           removal,
		"log out":          l.EndSessions(ctx, "root"),
		"end a session":    l.EndSession(ctx, ofRoot[0].ID),
		"log admin out":    l.EndSessions(ctx, "admin"),
		"switch admin off": l.DisableFirstAdministrator(ctx),
	} {
		wantKind(t, what, err, fleet.Forbidden)
	}
	wantKind(t, "reset oneself", errorOf(l.ResetPerson(ctx, "anna", client.PersonReset{})), fleet.Refused)
	wantKind(t, "a password that would outlast single sign-on", errorOf(l.ResetPerson(ctx, "provided", client.PersonReset{})), fleet.Refused)
	mustSucceed(t, errorOf(l.ResetPerson(ctx, "ben", client.PersonReset{})))
}

func TestAChangeOfRolesCountsAtOnceAndIsNotLost(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		b := l.join(t, "anna", administrator)
		stale, err := l.store.Person(t.Context(), "anna")
		mustSucceed(t, err)
		mustSucceed(t, errorOf(l.UpdatePerson(t.Context(), "anna", client.PersonUpdate{Roles: reader})))
		if got := rights.CallerOf(b.context(t, l.Access)).Rights.In(rights.Everywhere); got.Role != rights.Reader {
			t.Errorf("the session is %s", got)
		}
		wantKind(t, "a change that has not seen the last one", l.store.SetPersonRoles(t.Context(), stale, stale.Roles), fleet.Conflict)
		if events := l.eventTexts(t); !strings.Contains(events, "anna is now reader globally (before: administrator globally)") {
			t.Error(events)
		}
	})
}

func TestRemovalEndsSessionsAndTokensOnAllReplicas(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		anna, ben, other := l.join(t, "anna", reader), l.join(t, "ben", reader), l.replica(t)
		ofAnna, ofBen := l.issueTokenOf(t, "anna", "laptop"), l.issueTokenOf(t, "ben", "ci")
		_, tokens, err := l.RemovePerson(t.Context(), "anna")
		if err != nil || !slices.Equal(tokens, []string{"laptop"}) {
			t.Fatalf("%v, %v", tokens, err)
		}

		l.join(t, "anna", reader) // somebody else with that name
		if anna.person(other) != "" || ben.person(other) != "ben" {
			t.Errorf("the sessions are of %q and %q", anna.person(other), ben.person(other))
		}
		wantKind(t, "her token", errorOf(other.Authenticate(requestFrom("", withBearer(ofAnna)))), fleet.Unauthorized)
		mustSucceed(t, errorOf(other.Authenticate(requestFrom("", withBearer(ofBen)))))
	})
}

func TestAdminIsSwitchedOffOnAllReplicas(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		ctx, other, session := t.Context(), l.replica(t), newBrowser("203.0.113.7")
		mustSucceed(t, session.givePassword(other, "", password))
		link, _ := other.NewLoginCode()
		_, token, err := l.NewToken(ctx, "admin", "ci", time.Time{})
		mustSucceed(t, err)

		l.join(t, "ben", administrator)
		invitation, err := l.AddPerson(ctx, client.NewPerson{Name: "anna", Roles: allRights})
		mustSucceed(t, err)
		wantKind(t, "before anybody with all rights has logged in", l.DisableFirstAdministrator(ctx), fleet.Refused)
		mustSucceed(t, newBrowser("203.0.113.7").accept(l.Access, invitation, ownPassword))
		mustSucceed(t, l.DisableFirstAdministrator(ctx))

		b := newBrowser("203.0.113.8")
		wantKind(t, "the form", b.givePassword(other, "admin", password), fleet.Unauthorized)
		wantKind(t, "Basic authentication", errorOf(other.Authenticate(requestFrom("", withBasicAuth(password)))), fleet.Unauthorized)
		wantKind(t, "the link", b.send(other, func(w http.ResponseWriter, r *http.Request) error { return other.LoginWithCode(w, r, link) }), fleet.Unauthorized)
		mustSucceed(t, errorOf(other.Authenticate(requestFrom("", withBearer(token)))))
		mustSucceed(t, b.send(other, func(w http.ResponseWriter, r *http.Request) error { // who knows the password can sign this
			other.startSignedSession(w, r, "off")
			return nil
		}))
		if session.person(other) != "" || b.person(other) != "" {
			t.Error("a signed session still works")
		}

		mustSucceed(t, l.store.EnableFirstAdministrator(ctx))
		mustSucceed(t, b.givePassword(other, "admin", password))
		if session.person(other) != "" || b.person(l.Access) != "admin" {
			t.Errorf("switched on again, the old session is of %q and a new one of %q", session.person(other), b.person(l.Access))
		}
	})
}

func TestWithoutTheDatabaseAdminStaysAsItWas(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	l.join(t, "anna", allRights)
	before := l.replica(t)
	mustSucceed(t, l.DisableFirstAdministrator(t.Context()))
	after := l.replica(t)
	mustSucceed(t, l.store.Close())
	mustSucceed(t, errorOf(before.Authenticate(requestFrom("", withBasicAuth(password)))))
	wantKind(t, "a replica that knows", errorOf(after.Authenticate(requestFrom("", withBasicAuth(password)))), fleet.Unauthorized)
}

func TestTheLastAdministratorStays(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		ctx, names := t.Context(), []string{"p1", "p2", "p3", "p4", "p5", "p6"}
		for _, name := range names {
			l.join(t, name, allRights)
		}
		mustSucceed(t, errorOf(l.AddPerson(ctx, client.NewPerson{Name: "never-came", Roles: allRights})))
		mustSucceed(t, l.DisableFirstAdministrator(ctx))

		errs := make([]error, len(names))
		var all sync.WaitGroup
		for i, name := range names {
			all.Go(func() {
				if i%2 == 0 {
					_, _, errs[i] = l.RemovePerson(ctx, name)
				} else {
					_, errs[i] = l.UpdatePerson(ctx, name, client.PersonUpdate{Roles: administrator})
				}
			})
		}
		all.Wait()
		if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) != 1 || fleet.KindOf(errs[0]) != fleet.Refused {
			t.Errorf("of six at once, exactly one must be refused: %v", errors.Join(errs...))
		}
	})
}

func TestARestoreEndsAllSessionsAndInvitations(t *testing.T) {
	old := newLab(t)
	old.CheapHashes = true
	anna, admin := old.join(t, "anna", reader), newBrowser("203.0.113.7")
	app, _ := old.addFactor(t, anna)
	mustSucceed(t, admin.givePassword(old.Access, "", password))
	invitation, err := old.AddPerson(t.Context(), client.NewPerson{Name: "ben"})
	mustSucceed(t, err)
	command, dir := old.commandLoginOf(t, "anna"), t.TempDir()
	mustSucceed(t, old.store.BackUpDatabase(t.Context(), filepath.Join(dir, store.FileName)))
	backup, err := store.Open(t.Context(), store.Options{DataDir: dir, Box: storetest.SealBox(t)})
	mustSucceed(t, err)
	t.Cleanup(func() { backup.Close() })

	eachLab(t, func(t *testing.T, l *lab) {
		mustSucceed(t, l.store.Restore(t.Context(), backup))
		l.time = old.time
		a, b := l.replica(t), newBrowser("203.0.113.8")
		if a.cookieName != old.cookieName || anna.person(a) != "" || admin.person(a) != "" {
			t.Errorf("the sessions are of %q and %q", anna.person(a), admin.person(a))
		}
		wantKind(t, "the login on the command line", errorOf(a.Authenticate(command)), fleet.Unauthorized)
		wantKind(t, "the invitation", b.accept(a, invitation, ownPassword), fleet.Unauthorized)
		mustSucceed(t, b.givePassword(a, "anna", ownPassword))
		mustSucceed(t, b.giveCode(a, app()))
	})
}

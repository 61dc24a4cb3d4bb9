package access

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestASessionEndsAfterTwelveHoursOrAnIdleHour(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		busy, idle := l.join(t, "anna", reader), l.join(t, "ben", reader)
		for l.time = noon; l.time.Before(noon.Add(12 * time.Hour)); l.time = l.time.Add(59 * time.Minute) {
			if busy.person(l.Access) != "anna" {
				t.Fatalf("logged out after %s", l.time.Sub(noon))
			}
		}
		for _, tc := range []struct {
			why   string
			b     *browser
			after time.Duration
		}{{"12 hours", busy, 12 * time.Hour}, {"an idle hour", idle, time.Hour}, {"the clock was set back", idle, -time.Hour}} {
			if l.time = noon.Add(tc.after); tc.b.person(l.Access) != "" {
				t.Errorf("%s: still logged in", tc.why)
			}
		}
	})
}

func TestPeopleSeeAndEndOnlyTheirOwnSessions(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		anna, ben, root := l.join(t, "anna", reader), l.join(t, "ben", reader), l.join(t, "root", administrator)
		ctx := anna.context(t, l.Access)
		own, err := l.Sessions(ctx, "")
		if err != nil || len(own) != 1 || own[0].Person != "anna" || own[0].Browser != "Firefox on Linux" || own[0].Address != anna.address {
			t.Fatalf("%+v, %v", own, err)
		}
		ofBen := l.SessionID(ben.request())
		wantKind(t, "list another's", errorOf(l.Sessions(ctx, "ben")), fleet.Forbidden)
		wantKind(t, "list nobody's", errorOf(l.Sessions(ctx, "nobody")), fleet.Forbidden)
		wantKind(t, "end all of another", l.EndSessions(ctx, "ben"), fleet.Forbidden)
		wantKind(t, "end one of another", l.EndSession(ctx, ofBen), fleet.NotFound)
		_, text, err := l.IssueToken(ctx, store.Token{Name: "narrow", OwnerID: rights.CallerOf(ctx).PersonID, Roles: rights.Set{{Level: rights.Level{Role: rights.Reader}, ClusterID: "prod"}}})
		mustSucceed(t, err)
		narrow, err := l.Authenticate(requestFrom("", withBearer(text)))
		mustSucceed(t, err)
		wantKind(t, "by a token with fewer rights", l.EndSessions(rights.WithCaller(ctx, narrow), "anna"), fleet.Forbidden)

		mustSucceed(t, l.EndSession(ctx, own[0].ID))
		mustSucceed(t, l.EndSession(root.context(t, l.Access), ofBen))
		if in := anna.person(l.Access) + ben.person(l.Access) + root.person(l.Access); in != "root" {
			t.Errorf("still in: %s", in)
		}
	})
}

func TestALoginEndsTheBrowsersEarlierSession(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	b := l.join(t, "anna", reader)
	for _, step := range []func() error{
		func() error { return b.givePassword(l.Access, "admin", password) },
		func() error { return b.givePassword(l.Access, "anna", ownPassword) },
		func() error { return b.givePassword(l.Access, "anna", ownPassword) },
		func() error { return b.send(l.Access, l.Logout) },
	} {
		copied := &browser{address: b.address, cookies: maps.Clone(b.cookies)}
		if mustSucceed(t, step()); copied.person(l.Access) != "" {
			t.Errorf("a copy of the earlier cookie is %s", copied.person(l.Access))
		}
	}
	entries, err := l.store.AuditEntries(t.Context(), store.AuditFilter{})
	mustSucceed(t, err)
	for _, want := range []string{"admin login.start", "anna login.start: logged in by password from 203.0.113.7", "anna login.end"} {
		if !slices.ContainsFunc(entries, func(e store.AuditEntry) bool { return strings.HasPrefix(e.Person+" "+e.Action+": "+e.Text, want) }) {
			t.Errorf("no %q in\n%v", want, entries)
		}
	}
}

func TestOverHTTPSOnlyAHostCookieCounts(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	b := l.join(t, "anna", reader)
	if b.https = true; b.person(l.Access) != "" {
		t.Error("a cookie that a sibling domain could set is accepted")
	}
	mustSucceed(t, b.givePassword(l.Access, "anna", ownPassword))
	c := b.cookies["__Host-"+l.cookieName+"-person"]
	if c == nil || !c.Secure || !c.HttpOnly || c.Path != "/" || c.Domain != "" || c.SameSite != http.SameSiteLaxMode || !IsLoginCookie(c.Name) {
		t.Errorf("cookies %v", b.cookies)
	}
}

// releasedActor is sessionActor of release 9d40c624, with its key, its cookie and its query. That release gives all rights to any
// actor.
func (l *lab) releasedActor(t *testing.T, value string) string {
	t.Helper()
	key, err := pbkdf2.Key(sha256.New, password, []byte("talos-manager session"), 20_000, sha256.Size)
	mustSucceed(t, err)
	i := strings.LastIndexByte(value, '.')
	if i < 0 {
		return ""
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(value[:i]))
	parts := strings.Split(value[:i], ".")
	if value[i+1:] != base64.RawURLEncoding.EncodeToString(mac.Sum(nil)) || len(parts) < 2 {
		return ""
	}
	if seconds, err := strconv.ParseInt(parts[1], 10, 64); err != nil || seconds <= l.time.Unix() {
		return ""
	}
	var ended int
	mustSucceed(t, l.store.SQLite().QueryRowContext(t.Context(), `SELECT COUNT(*) FROM ended_sessions WHERE hash = $1`, sha256Hex(value)).Scan(&ended))
	if ended > 0 {
		return ""
	}
	return parts[0]
}

func TestTheReleaseBeforeRefusesEveryCookieOfAPerson(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	admin := l.login(t, l.Access)
	if l.releasedActor(t, admin.Value) != "admin" {
		t.Fatal("it refuses the session of admin")
	}

	b := l.join(t, "anna", allRights)
	l.addFactor(t, b)
	mustSucceed(t, b.givePassword(l.Access, "anna", ownPassword))
	if len(b.cookies) != 3 {
		t.Fatalf("want a session, a device and a login that awaits its code: %v", b.cookies)
	}
	for name, c := range b.cookies { // under any name, because people can rename their cookies
		if actor := l.releasedActor(t, c.Value); actor != "" || name == admin.Name || name == SessionCookie {
			t.Errorf("it takes cookie %s for %q", name, actor)
		}
	}
}

func BenchmarkSession(b *testing.B) {
	s := storetest.SQLite(b).Open(b)
	a, err := New(b.Context(), s, password, "")
	if err != nil {
		b.Fatal(err)
	}
	p, err := s.CreatePerson(b.Context(), store.Person{Name: "anna", Roles: rights.All()})
	admin, anna := newBrowser("203.0.113.7"), newBrowser("203.0.113.7")
	start := func(w http.ResponseWriter, r *http.Request) error { return a.StartSession(w, r, p, rights.ByPassword) }
	if err := errors.Join(err, admin.givePassword(a, "", password), anna.send(a, start)); err != nil {
		b.Fatal(err)
	}
	for name, r := range map[string]*http.Request{"admin": admin.request(), "person": anna.request()} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := a.Authenticate(r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

package access

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

const password = "correct horse"

var noon = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

// lab is an Access with a frozen clock.
type lab struct {
	*Access
	store *store.Store
	time  time.Time
}

func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{store: storetest.SQLite(t).Open(t), time: noon}
	l.Access = l.newAccess(t, password)
	return l
}

// newAccess simulates starting the program with password.
func (l *lab) newAccess(t *testing.T, password string) *Access {
	t.Helper()
	a, err := New(t.Context(), l.store, password, filepath.Join(t.TempDir(), "password"))
	if err != nil {
		t.Fatal(err)
	}
	a.now = func() time.Time { return l.time }
	return a
}

func requestFrom(address string, change func(*http.Request)) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.RemoteAddr = address
	if change != nil {
		change(r)
	}
	return r
}

func withBasicAuth(password string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth("anybody", password) }
}

func withBearer(token string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

// login returns a new session's cookie.
func (l *lab) login(t *testing.T, a *Access) *http.Cookie {
	t.Helper()
	w := httptest.NewRecorder()
	if err := a.Login(w, requestFrom("203.0.113.7:1", nil), password); err != nil {
		t.Fatal(err)
	}
	return w.Result().Cookies()[0]
}

func TestAuthenticate(t *testing.T) {
	l := newLab(t)
	_, token, err := l.NewToken(t.Context(), "admin", "ci", time.Time{})
	if err != nil {
		t.Fatal(err)
	}

	expired, err := l.store.CreateToken(t.Context(), store.Token{Name: "old", Hash: sha256Hex("tm_old"), ExpiresAt: noon})
	if err != nil {
		t.Fatal(err)
	}
	session := l.login(t, l.Access)
	for _, tc := range []struct {
		why   string
		r     func(*http.Request)
		actor string
		text  string
	}{
		{"nobody", nil, "", "log in first"},
		{"the password, with any name", withBasicAuth(password), "admin", ""},
		{"a wrong password", withBasicAuth("wrong"), "", "incorrect password"},
		{"no password", withBasicAuth(""), "", "incorrect password"},
		{"a token", withBearer(token), "ci", ""},
		{"a token that was made up", withBearer("tm_" + strings.Repeat("A", 26)), "", "unknown token"},
		{"something else than a token", withBearer("secret"), "", "start with tm_"},
		{"a token whose time is over", withBearer("tm_old"), "", "token " + expired.Name + " has expired: it was valid until 2026-05-01 12:00 UTC"},
		{"a session", func(r *http.Request) { r.AddCookie(session) }, "admin", ""},
	} {
		actor, err := l.actorOf(requestFrom("203.0.113.8:1", tc.r))
		if actor != tc.actor || (err == nil) != (tc.text == "") || err != nil && (fleet.KindOf(err) != fleet.Unauthorized || !strings.Contains(err.Error(), tc.text)) {
			t.Errorf("%s: %q, %v (hint %q)", tc.why, actor, err, fleet.HintOf(err))
		}
	}

	if err := l.store.RemoveToken(t.Context(), "ci"); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Authenticate(requestFrom("203.0.113.8:1", withBearer(token))); fleet.KindOf(err) != fleet.Unauthorized {
		t.Errorf("a revoked token: %v", err)
	}
}

func TestATokenCannotTakeAReservedName(t *testing.T) {
	l := newLab(t)
	for _, name := range []string{"admin", "machine", "talos-manager", "No label", ""} {
		if _, _, err := l.NewToken(t.Context(), "admin", name, time.Time{}); fleet.KindOf(err) != fleet.Invalid || fleet.HintOf(err) == "" {
			t.Errorf("a token named %q: %v", name, err)
		}
	}
	kept, text, err := l.NewToken(t.Context(), "ada", "ci", time.Time{})
	if err != nil || strings.Contains(kept.Hash, text) || !strings.HasPrefix(text, "tm_") || len(text) < 29 || kept.Actor != "ada" {
		t.Errorf("%+v, %q, %v", kept, text, err)
	}
}

func TestASessionExpiresAndCannotBeForged(t *testing.T) {
	l := newLab(t)
	c := l.login(t, l.Access)
	if !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Secure {
		t.Errorf("cookie %+v", c)
	}

	parts := strings.Split(c.Value, ".")
	with := func(value string) string {
		actor, _ := l.actorOf(requestFrom("203.0.113.7:1", func(r *http.Request) { r.AddCookie(&http.Cookie{Name: c.Name, Value: value}) }))
		return actor
	}

	if len(parts) != 4 {
		t.Fatalf("cookie %s", c.Value)
	}
	for why, value := range map[string]string{
		"another name": "root." + parts[1] + "." + parts[2] + "." + parts[3], "a longer life": parts[0] + ".9999999999." + parts[2] + "." + parts[3],
		"another signature": parts[0] + "." + parts[1] + "." + parts[2] + ".AAAA", "no signature": parts[0] + "." + parts[1] + "." + parts[2], "nothing": "", "dots": "...",
		"a signed word": "admin." + l.sign("admin"), "a signed name": "admin.x." + l.sign("admin.x"),
	} {
		if actor := with(value); actor != "" {
			t.Errorf("%s: it is taken for %s", why, actor)
		}
	}

	if with(c.Value) != "admin" {
		t.Error("the real one is not taken")
	}
	holds := func(a *Access) bool {
		actor, err := a.actorOf(requestFrom("", func(r *http.Request) { r.AddCookie(c) }))
		return actor == "admin" && err == nil
	}
	if holds(l.newAccess(t, "another password")) {
		t.Error("a new password does not end the sessions of the old one")
	}

	if !holds(l.newAccess(t, password)) {
		t.Error("a restart ends sessions")
	}
	before := parts[0] + "." + parts[1] // the format of earlier releases
	if with(before+"."+l.sign(before)) != "admin" {
		t.Error("an upgrade ends sessions")
	}

	l.time = noon.Add(-time.Hour)
	if with(c.Value) != "" {
		t.Error("a session lasts longer after the clock was set back")
	}
	l.time = noon.Add(signedSessionTTL)

	if with(c.Value) != "" {
		t.Error("a session does not end")
	}
	w := httptest.NewRecorder()
	if err := l.Login(w, requestFrom("", func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") }), password); err != nil || !w.Result().Cookies()[0].Secure {
		t.Errorf("behind TLS the cookie is not for TLS only: %v", err)
	}
}

// A browser sends the cookies of localhost:8080 to localhost:8081 as well.
func TestTwoManagersOfOneHostLeaveEachOtherLoggedIn(t *testing.T) {
	one, two := newLab(t), newLab(t)
	two.Access = two.newAccess(t, "another password")
	browser := map[string]string{}
	keep := func(all []*http.Cookie) {
		for _, c := range all {
			if browser[c.Name] = c.Value; c.MaxAge < 0 {
				delete(browser, c.Name)
			}
		}
	}
	with := func() *http.Request {
		return requestFrom("", func(r *http.Request) {
			for name, value := range browser {
				r.AddCookie(&http.Cookie{Name: name, Value: value})
			}
		})
	}
	browser[SessionCookie] = one.login(t, one.Access).Value // the cookie name of earlier releases
	w := httptest.NewRecorder()
	if err := two.Login(w, with(), "another password"); err != nil {
		t.Fatal(err)
	}

	keep(w.Result().Cookies())
	for i, l := range []*lab{one, two} {
		if actor, err := l.actorOf(with()); actor != "admin" {
			t.Errorf("manager %d: %v", i, err)
		}
	}

	w = httptest.NewRecorder()
	if err := two.Logout(w, with()); err != nil {
		t.Fatal(err)
	}
	keep(w.Result().Cookies())

	if actor, err := one.actorOf(with()); actor != "admin" {
		t.Errorf("logging out at another manager ended this session: %v", err)
	}
	if actor, _ := two.actorOf(with()); actor != "" {
		t.Error("still known after the logout")
	}
}

// A copy of the cookie is invalid too, on every replica. Other sessions continue, including a new login in the same second.
func TestLoggingOutEndsTheSessionEverywhere(t *testing.T) {
	l := newLab(t)
	mine, other := l.login(t, l.Access), l.login(t, l.Access)
	replica := l.newAccess(t, password)
	with := func(c *http.Cookie) *http.Request { return requestFrom("", func(r *http.Request) { r.AddCookie(c) }) }
	streams := replica.RequireAuth(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if err := Reauthenticate(r.Context()); err != nil {
			t.Error(err)
		}
		w := httptest.NewRecorder()
		if err := l.Logout(w, with(mine)); err != nil {
			t.Fatal(err)
		}
		if gone := w.Result().Cookies()[0]; gone.MaxAge >= 0 || gone.Value != "" {
			t.Errorf("the browser keeps %+v", gone)
		}
		if err := Reauthenticate(r.Context()); fleet.KindOf(err) != fleet.Unauthorized {
			t.Errorf("an answer that goes on does not end: %v", err)
		}
	}), func(http.ResponseWriter, *http.Request, error) { t.Error("refused before") })
	streams.ServeHTTP(httptest.NewRecorder(), with(mine))

	for _, a := range []*Access{l.Access, replica} {
		if actor, err := a.actorOf(with(mine)); actor != "" || fleet.KindOf(err) != fleet.Unauthorized {
			t.Errorf("a copy of the cookie is taken for %q, %v", actor, err)
		}
		for _, c := range []*http.Cookie{other, l.login(t, l.Access)} {
			if actor, err := a.actorOf(with(c)); actor != "admin" {
				t.Errorf("another session ended, too: %v", err)
			}
		}
	}
}

// A token expires by the clock, so it is also rejected when the clock has been set back.
func TestATokenExpires(t *testing.T) {
	l := newLab(t)
	if _, _, err := l.NewToken(t.Context(), "admin", "late", noon); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("a token that has expired already: %v", err)
	}
	_, text, err := l.NewToken(t.Context(), "admin", "visitor", noon.Add(24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		why   string
		after time.Duration
		text  string
	}{
		{"at once", 0, ""},
		{"another replica's clock is a little late", -time.Minute, ""},
		{"the clock was set back", -time.Hour, "the manager's clock reads 2026-05-01 11:00 UTC"},
		{"on the last minute", 24*time.Hour - time.Minute, ""},
		{"a minute later", 24 * time.Hour, "token visitor has expired"},
	} {
		l.time = noon.Add(c.after)
		_, err := l.Authenticate(requestFrom("203.0.113.8:1", withBearer(text)))
		if (err == nil) != (c.text == "") || err != nil && (!strings.Contains(err.Error(), c.text) || fleet.HintOf(err) == "") {
			t.Errorf("%s: %v", c.why, err)
		}
	}
}

// Guesses are recorded, but cannot fill the disk.
func TestWrongPasswordsAreEvents(t *testing.T) {
	l := newLab(t)
	guess := func(address string) {
		l.Authenticate(requestFrom(address, withBasicAuth("hunter2"))) //nolint:errcheck // it is refused
	}
	events := func() (texts []string) {
		all, err := l.store.Events(t.Context(), store.EventFilter{Verb: "login.refused"})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range all {
			texts = append(texts, e.Text)
		}
		return texts
	}

	for range 58 {
		guess("203.0.113.7:1")
	}
	l.time = noon.Add(11 * time.Minute)
	guess("203.0.113.7:1")

	if got := events(); len(got) != 2 || got[1] != "incorrect password from 203.0.113.7" || !strings.Contains(got[0], "; 57 more since") {
		t.Errorf("events of one address: %q", got)
	}
	for i := range 5000 {
		guess(fmt.Sprintf("198.51.%d.%d:1", i/250, i%250))
	}

	if got := events(); len(got) > 2+auditBurst || strings.Contains(fmt.Sprint(got), "hunter2") {
		t.Errorf("a storm leaves %d events", len(got))
	}
}

// A throttled attacker cannot recognize a correct guess, and other users can still log in.
func TestGuessingIsSlow(t *testing.T) {
	l := newLab(t)
	guess := func(address, password string) fleet.Kind {
		_, err := l.Authenticate(requestFrom(address, withBasicAuth(password)))
		if err == nil {
			return ""
		}
		return fleet.KindOf(err)
	}
	for i := range 10 {
		if got := guess("203.0.113.7:1000", "wrong"); got != fleet.Unauthorized {
			t.Fatalf("guess %d is %s", i, got)
		}
	}

	for _, tc := range []struct {
		why, address, password string
		want                   fleet.Kind
	}{
		{"the eleventh", "203.0.113.7:1001", "wrong", fleet.Exhausted},
		{"the right one shows nothing", "203.0.113.7:1002", password, fleet.Exhausted},
		{"somebody else", "203.0.113.8:1", password, ""},
	} {
		if got := guess(tc.address, tc.password); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.why, got, tc.want)
		}
	}

	if err := l.Login(httptest.NewRecorder(), requestFrom("203.0.113.7:1003", nil), password); fleet.KindOf(err) != fleet.Exhausted || fleet.HintOf(err) == "" {
		t.Errorf("the login page is another way: %v", err)
	}
	l.time = noon.Add(6 * time.Second)
	if got := guess("203.0.113.7:1004", password); got != "" {
		t.Errorf("after a pause: %s", got)
	}

	for range 30 { // correct passwords are not throttled
		if got := guess("203.0.113.9:1", password); got != "" {
			t.Fatal(got)
		}
	}

	for i := range 10 { // one customer, many addresses
		guess("[2001:db8:1:2::"+string(rune('a'+i%6))+"]:1", "wrong")
	}
	if got := guess("[2001:db8:1:2::ffff]:1", "wrong"); got != fleet.Exhausted {
		t.Errorf("from the same /64: %s", got)
	}

	if got := guess("[2001:db8:1:3::1]:1", "wrong"); got != fleet.Unauthorized {
		t.Errorf("from another: %s", got)
	}
}

// Behind a proxy, guesses count against the forwarded address, not the proxy's.
func TestGuessesAreCountedBehindAProxy(t *testing.T) {
	l := newLab(t)
	l.ClientAddress = func(r *http.Request) string { return r.Header.Get("X-Forwarded-For") }
	guess := func(who, password string) error {
		_, err := l.Authenticate(requestFrom("10.0.0.1:1", func(r *http.Request) {
			r.Header.Set("X-Forwarded-For", who)
			r.SetBasicAuth("", password)
		}))
		return err
	}
	for range 11 {
		guess("203.0.113.7", "wrong") //nolint:errcheck // counted below
	}
	if err := guess("203.0.113.7", password); fleet.KindOf(err) != fleet.Exhausted {
		t.Errorf("who guessed: %v", err)
	}
	if err := guess("203.0.113.8", password); err != nil {
		t.Errorf("another behind the same proxy: %v", err)
	}
}

func TestAFloodOfAddressesIsForgotten(t *testing.T) {
	g := &guessLimiter{}
	for i := range maxTrackedAddresses + 10 {
		g.checkGuess(string(rune(i)), noon, func() bool { return false })
	}
	if len(g.buckets) > maxTrackedAddresses+1 {
		t.Errorf("%d are remembered", len(g.buckets))
	}
}

func TestThePasswordOfTheFirstStartIsKept(t *testing.T) {
	l := newLab(t)
	file := filepath.Join(t.TempDir(), "password")
	first, err := New(t.Context(), l.store, "", file)
	if err != nil {
		t.Fatal(err)
	}

	text, err := os.ReadFile(file)
	if err != nil || !first.IsPassword(strings.TrimSpace(string(text))) || len(text) < 27 || first.PasswordFile != file {
		t.Errorf("the file holds %q, %v", text, err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read it: %v, %v", info.Mode(), err)
	}

	second, err := New(t.Context(), l.store, "", file)
	if err != nil || !second.IsPassword(strings.TrimSpace(string(text))) {
		t.Errorf("the second start has another: %v", err)
	}
	if _, err := New(t.Context(), l.store, "", filepath.Join(file, "x")); fleet.KindOf(err) != fleet.Invalid || fleet.HintOf(err) == "" {
		t.Errorf("a folder that cannot be written: %v", err)
	}

	if a, err := New(t.Context(), l.store, "mine", file); err != nil || a.PasswordFile != "" || !a.IsPassword("mine") {
		t.Errorf("a password of the operator's own: %v", err)
	}
}

// Behind a load balancer, any replica may get a request. All use the first replica's password, whatever their own file held.
func TestReplicasShareOnePassword(t *testing.T) {
	d := storetest.Postgres(t)
	var texts []string
	for i, before := range []string{"", "", "its own\n"} {
		file := filepath.Join(t.TempDir(), "password")
		if before != "" {
			if err := os.WriteFile(file, []byte(before), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a, err := New(t.Context(), d.Open(t), "", file)
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
		if !a.IsPassword(strings.TrimSpace(texts[0])) || texts[i] != texts[0] || a.PasswordReplaced != (before != "") {
			t.Errorf("replica %d has the password %q, the first %q; replaced: %v", i, text, texts[0], a.PasswordReplaced)
		}
	}
}

func TestRequireAdmitsOnlyAuthenticatedRequests(t *testing.T) {
	l := newLab(t)
	inside := l.RequireAuth(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(Actor(r.Context()))) }),
		func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusUnauthorized)
		})
	for _, tc := range []struct {
		r    func(*http.Request)
		want string
	}{{nil, "log in first"}, {withBasicAuth(password), "admin"}} {
		w := httptest.NewRecorder()
		inside.ServeHTTP(w, requestFrom("203.0.113.7:1", tc.r))
		if got := strings.TrimSpace(w.Body.String()); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
	if Actor(t.Context()) != "" {
		t.Error("nobody has a name")
	}
}

func (a *Access) actorOf(r *http.Request) (string, error) {
	caller, err := a.Authenticate(r)
	if err != nil {
		return "", err
	}
	return caller.Actor(), nil
}

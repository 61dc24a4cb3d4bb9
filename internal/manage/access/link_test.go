package access

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// openLink sends the code from a browser with the given cookies, and returns the cookies that it gets.
func (l *lab) openLink(code string, cookies ...*http.Cookie) ([]*http.Cookie, error) {
	w, r := httptest.NewRecorder(), requestFrom("192.0.2.1:1", nil)
	for _, c := range cookies {
		r.AddCookie(c)
	}
	err := l.LoginWithCode(w, r, code)
	return w.Result().Cookies(), err
}

func (l *lab) wantLinkRefused(t *testing.T, why, code string) {
	t.Helper()
	if cookies, err := l.openLink(code); fleet.KindOf(err) != fleet.Unauthorized || len(cookies) > 0 {
		t.Errorf("%s: %d cookies, %v", why, len(cookies), err)
	}
}

func TestALinkLogsInOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.wantLinkRefused(t, "no code was made", "")
	code, _ := l.NewLoginCode()
	l.wantLinkRefused(t, "an empty code", "")
	l.wantLinkRefused(t, "a part of the code", code[1:])

	session, err := l.openLink(code)
	if err != nil || len(session) != 1 {
		t.Fatalf("%d cookies, %v", len(session), err)
	}
	if actor, err := l.actorOf(requestFrom("192.0.2.1:1", func(r *http.Request) { r.AddCookie(session[0]) })); actor != "admin" {
		t.Errorf("the session is of %q, %v", actor, err)
	}
	l.wantLinkRefused(t, "a used code", code)
	if _, err := l.openLink(code, session...); err != nil {
		t.Errorf("a second click in the same browser: %v", err)
	}
	events, err := l.store.Events(t.Context(), store.EventFilter{Verb: "login.link"})
	if err != nil || len(events) != 1 || !strings.Contains(events[0].Text, "192.0.2.1") || strings.Contains(events[0].Text, code) {
		t.Errorf("events %+v, %v", events, err)
	}

	code, _ = l.NewLoginCode()
	if _, err := l.openLink(code, session...); err != nil {
		t.Error(err)
	}
	l.wantLinkRefused(t, "a code in the history of a browser that was logged in", code)

	code, _ = l.NewLoginCode()
	l.time = l.time.Add(loginCodeTTL)
	l.wantLinkRefused(t, "an expired code", code)
}

func TestOnlyOneOfConcurrentVisitorsIsLoggedIn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	code, _ := l.NewLoginCode()
	var admitted atomic.Int32
	var visitors sync.WaitGroup
	for range 20 {
		visitors.Go(func() {
			if _, err := l.openLink(code); err == nil {
				admitted.Add(1)
			}
		})
	}
	visitors.Wait()
	if n := admitted.Load(); n != 1 {
		t.Errorf("%d were logged in", n)
	}
}

package web_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web"
)

func TestAnErrorPageSaysWhatToDo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err                 error
		method              string
		title, next         string
		again, search, list string
	}{
		{fleet.Errorf(fleet.NotFound, "no server x"), "GET", "Not found", "removed or renamed", "", "db-1", "/servers"},
		{fleet.Errorf(fleet.Conflict, "busy"), "POST", "Conflict", "Review the current state", "", "", "/servers"},
		{fleet.Errorf(fleet.Forbidden, "not you"), "GET", "Permission denied", "Nothing was changed", "", "", "/servers"},
		{fleet.Errorf(fleet.Refused, "the last control plane"), "POST", "Blocked by a safety check", "Nothing was changed", "", "", "/servers"},
		{fleet.Errorf(fleet.Unavailable, "database away"), "GET", "Unavailable", "running operations continue", "/servers/db-1?tab=log", "", "/servers"},
		{fleet.Errorf(fleet.Exhausted, "too many"), "POST", "Too many requests", "Nothing was lost", "", "", "/servers"},
		{http.ErrBodyNotAllowed, "GET", "Internal error", "with path /servers/db-1", "/servers/db-1?tab=log", "", "/servers"},
	} {
		f := web.NewFailure(httptest.NewRequest(c.method, "/servers/db-1?tab=log", nil), c.err)
		if f.Title != c.title || !strings.Contains(f.Advice, c.next) || f.RetryURL != c.again || f.Search != c.search || f.List.Href != c.list {
			t.Errorf("%v by %s: %+v", c.err, c.method, f)
		}
	}
}

// When the database is down, the error page renders without the frame and offers a retry of the same URL.
func TestAPageWithoutTheDatabaseCanBeTriedAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	must(t, l.store.Close())
	r, err := l.browser.Get(l.server.URL + "/servers?state=ready")
	must(t, err)
	p := l.readPage(t, r, nil, r.StatusCode)
	if p.assertText(t, "Try again"); !p.linksTo("/servers?state=ready") || p.byID("palette") != nil {
		t.Errorf("it says %s", p.text())
	}
}

package access

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// auditLab serves routes whose handlers write no events.
type auditLab struct {
	*lab
	handler http.Handler
	seen    int64
	acted   int
}

func newAuditLab(t *testing.T) *auditLab {
	l := &auditLab{lab: newLab(t)}
	if _, err := l.store.CreateCluster(t.Context(), fleet.Cluster{Name: "prod"}); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/clusters/{ref}/{action}", func(w http.ResponseWriter, r *http.Request) {
		ctx, err := l.Authorize(r, r.PathValue("action"))
		switch {
		case err != nil:
			w.WriteHeader(http.StatusForbidden)
		case r.URL.RawQuery == "preview":
			NotePreview(ctx)
		case r.URL.RawQuery == "invalid":
			NoteStatus(ctx, http.StatusUnprocessableEntity)
			w.WriteHeader(http.StatusSeeOther)
		default:
			l.acted++
		}
	})
	l.handler = l.RequireAuth(mux, func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusUnauthorized) })
	return l
}

func (l *auditLab) operatorToken(t *testing.T, name string) string {
	t.Helper()
	roles := rights.Set{{Level: rights.Level{Role: rights.Operator}}}
	p, err := l.store.CreatePerson(t.Context(), store.Person{Name: name, Roles: roles})
	if err != nil {
		t.Fatal(err)
	}
	_, token, err := l.IssueToken(t.Context(), store.Token{Name: name + "-laptop", OwnerID: p.ID, Roles: roles})
	if err != nil {
		t.Fatal(err)
	}
	l.newEntries(t)
	return token
}

func (l *auditLab) send(token, request string) {
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, "/clusters/"+path, nil)
	withBearer(token)(r)
	l.handler.ServeHTTP(httptest.NewRecorder(), r)
}

// newEntries returns the entries since the last call, one a line.
func (l *auditLab) newEntries(t *testing.T) (text string) {
	t.Helper()
	all, err := l.store.AuditEntries(t.Context(), store.AuditFilter{After: l.seen, OldestFirst: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all {
		text += fmt.Sprintln(e.Person, e.Address, e.Action, e.Result, e.Cluster, e.Text)
		l.seen = e.Seq
	}
	return text
}

func TestARequestWithoutAnEventIsAudited(t *testing.T) {
	l := newAuditLab(t)
	token := l.operatorToken(t, "anna")
	for request, want := range map[string]string{
		"POST prod/disarm-etcd":              "anna 192.0.2.1 disarm-etcd done prod /clusters/prod/{action}",
		"POST tm_pasted/disarm-etcd?invalid": "anna 192.0.2.1 disarm-etcd failed  /clusters/{ref}/{action}: unprocessable entity",
		"POST prod/delete-cluster":           "anna 192.0.2.1 delete-cluster refused prod /clusters/prod/{action}: requires the role administrator",
		"GET prod/get-backup":                "anna 192.0.2.1 get-backup refused prod /clusters/prod/{action}: requires the role reader with secrets",
		"POST prod/disarm-etcd?preview":      "",
		"POST prod/lint-cluster":             "",
		"GET prod/show-cluster":              "",
	} {
		l.send(token, request)
		if got := strings.TrimSpace(l.newEntries(t)); got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

func TestARequestThatCannotBeAuditedDoesNotAct(t *testing.T) {
	l := newAuditLab(t)
	token := l.operatorToken(t, "anna")
	if _, err := l.store.SQLite().ExecContext(t.Context(), `PRAGMA query_only = 1`); err != nil {
		t.Fatal(err)
	}
	l.send(token, "GET prod/show-cluster")
	l.send(token, "POST prod/disarm-etcd")
	if l.acted != 1 {
		t.Errorf("%d handlers ran, want only the one that reads", l.acted)
	}
}

func TestRefusalsCannotFillTheAuditLog(t *testing.T) {
	l := newAuditLab(t)
	anna, ben := l.operatorToken(t, "anna"), l.operatorToken(t, "ben")
	for _, token := range []string{anna, "tm_unknown"} {
		for range refusalBurst + 5 {
			l.send(token, "POST prod/delete-cluster")
		}
		if n := strings.Count(l.newEntries(t), "\n"); n != refusalBurst {
			t.Errorf("%d entries", n)
		}
	}

	l.send(ben, "POST prod/delete-cluster")
	l.send(anna, "POST prod/disarm-etcd")
	l.time = l.time.Add(time.Minute)
	l.send(anna, "POST prod/delete-cluster")
	if got := l.newEntries(t); strings.Count(got, "\n") != 3 || !strings.HasSuffix(got, "; 5 more were not recorded\n") {
		t.Errorf("got %s", got)
	}
}

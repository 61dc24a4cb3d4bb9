package app_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

const webhookSecret = "key-of-the-webhook-4711"

// startWebhook returns an address with a secret, and the bodies that are posted to it.
func startWebhook(t *testing.T) (address string, bodies chan string) {
	bodies = make(chan string, 1000)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	}))
	t.Cleanup(server.Close)
	return server.URL + "/" + webhookSecret, bodies
}

func (l *lab) lastAuditEntry() store.AuditEntry {
	l.Helper()
	all, err := l.app.Store.AuditEntries(l.Context(), store.AuditFilter{Limit: 1})
	l.must(err)
	return all[0]
}

// recordAuditLog adds what the webhook got, and the details of every entry, to the recorded output.
func (l *lab) recordAuditLog(address string, bodies chan string) {
	l.Helper()
	l.secrets = append(l.secrets, secret{what: "the key of the webhook", value: webhookSecret, notInConfig: true})
	_, err := l.AddNotifier(l.Context(), client.NewNotifier{Name: "ops", Kind: "webhook", Address: address})
	l.must(err)
	l.must(l.RemoveNotifier(l.Context(), "ops"))

	changed := map[string]bool{}
	for seq, last := int64(0), l.lastAuditEntry().Seq; seq < last; {
		body := <-bodies
		var posted client.AuditEntry
		if l.must(json.Unmarshal([]byte(body), &posted)); posted.Seq == 0 {
			continue // the notifier's test message
		}
		if seq++; posted.Seq != seq {
			l.Fatalf("the webhook got entry %d in place of %d", posted.Seq, seq)
		}
		l.output.add("the webhook", body)
		e, err := l.AuditEntry(l.Context(), seq)
		l.must(err)
		for _, c := range e.Changes {
			word, _, _ := strings.Cut(c.Field, " ")
			changed[e.Kind+" "+word] = true
		}
	}
	for _, want := range []string{"account password", "cluster secrets", "cluster backup", "cluster patch", "config patch", "server cluster", "notifier address"} {
		if !changed[want] {
			l.Errorf("no entry has before and after of %s: %v", want, changed)
		}
	}
}

var wildcardPattern = regexp.MustCompile(`\{\w+\}`)

// checkRoutesAreAudited sends each route that changes something, or that needs the right to read secrets. The former name no
// record, so they change nothing; the latter must succeed.
func (l *lab) checkRoutesAreAudited() {
	l.Helper()
	var description struct {
		Paths map[string]map[string]struct {
			Needs string `json:"x-needs"`
		}
	}
	l.must(json.Unmarshal(l.rawRequest("GET", "/openapi.json", nil), &description))
	prod, err := l.Cluster(l.Context(), "prod")
	l.must(err)
	_, err = l.app.Store.SaveEtcdSnapshot(l.Context(), fleet.EtcdSnapshot{ClusterID: prod.ID}, strings.NewReader("etcd"))
	l.must(err)
	token, sent := l.token, 0
	defer func() { l.token = token }()

	for path, methods := range description.Paths {
		for method, route := range methods {
			var address string
			switch secrets := strings.Contains(route.Needs, "secrets"); {
			case method == "get" && secrets && strings.HasPrefix(path, "/api/v1/clusters/"):
				address = l.secretAddress(path)
			case method != "get" && (secrets || strings.HasPrefix(route.Needs, "operator") || strings.HasPrefix(route.Needs, "administrator")):
				address = wildcardPattern.ReplaceAllString(path, "nothing") + "?invalid"
			default:
				continue
			}

			sent++
			l.token = l.newAdministrator("person-" + strconv.Itoa(sent)) // one person's failures are throttled
			status := l.statusOf(strings.ToUpper(method), address)
			all, err := l.app.Store.AuditEntries(l.Context(), store.AuditFilter{Person: "person-" + strconv.Itoa(sent)})
			if err != nil || len(all) != 1 || (all[0].Result == store.AuditDone) != (method == "get") {
				l.Errorf("%s %s has status %d, and the entries %+v, %v", method, address, status, all, err)
			}
		}
	}
	if sent < 100 {
		l.Errorf("only %d routes", sent)
	}
}

// secretAddress fills in the path of a secret of cluster prod.
func (l *lab) secretAddress(path string) string {
	l.Helper()
	list, found := strings.CutSuffix(strings.Replace(path, "{ref}", "prod", 1), "/{id}")
	if !found {
		return list
	}
	var all client.List[struct{ ID string }]
	if l.must(json.Unmarshal(l.rawRequest("GET", list, nil), &all)); len(all.Items) == 0 {
		l.Fatalf("%s is empty", list)
	}
	return list + "/" + all.Items[0].ID
}

func (l *lab) newAdministrator(name string) (token string) {
	l.Helper()
	p, err := l.app.Store.CreatePerson(l.Context(), store.Person{Name: name, Roles: rights.All()})
	l.must(err)
	_, token, err = l.app.Access.IssueToken(l.Context(), store.Token{Name: fmt.Sprint("of-", name), OwnerID: p.ID, Roles: rights.All()})
	l.must(err)
	return token
}

// statusOf serves a request to its end, and does not record the response.
func (l *lab) statusOf(method, address string) int {
	r := httptest.NewRequestWithContext(l.Context(), method, address, nil)
	r.Header.Set("Authorization", "Bearer "+l.token)
	w := httptest.NewRecorder()
	l.app.Handler.ServeHTTP(w, r)
	return w.Code
}

package web_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// seedNotifierPage adds notifiers and returns the URL of their page.
func (l *lab) seedNotifierPage(t testing.TB) []string {
	t.Helper()
	for _, n := range []fleet.Notifier{
		{Name: "ops", Kind: fleet.Slack, Address: "https://hooks.slack.com/services/T0/B0/secret"},
		{Name: "a-name-that-is-as-long-as-a-name-can-be-" + strings.Repeat("x", 20), Kind: fleet.Email, Address: strings.Repeat("somebody@a-long-name.example.com, ", 5) + "b@example.com"},
		{Name: "phone", Kind: fleet.Ntfy, Address: "https://ntfy.sh/topic", QuietHours: []string{"daily 22:00-07:00"}, TimeZone: "Europe/Berlin"},
	} {
		n, err := l.store.CreateNotifier(t.Context(), n)
		must(t, err)
		if n.Kind == fleet.Ntfy {
			must(t, l.store.SetNotifierProblem(t.Context(), n.ID, "tell notifier phone: ntfy.sh answers 429 Too Many Requests"))
		}
	}
	return []string{"/notifiers"}
}

func TestANotifierIsAddedOnceATestMessageArrived(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	status := http.StatusNotFound
	chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	defer chat.Close()
	fill := url.Values{"name": {"ops"}, "kind": {"slack"}, "address": {chat.URL + "/services/secret"}, "quiet": {"daily 22:00-07:00"}, "zone": {"Europe/Berlin"}}
	p := l.submit(t, l.get(t, "/notifiers", http.StatusOK), "/notifiers", fill, http.StatusServiceUnavailable)
	p.assertText(t, "returned 404 Not Found", "No alert channels yet")

	status = http.StatusOK
	p = l.submit(t, p, "/notifiers", fill, http.StatusOK)
	p.assertText(t, "ops accepted a test message, and now receives alerts", "All alerts; urgent only during daily 22:00-07:00 (Europe/Berlin)", chat.URL+"/…")
	p.assertNoText(t, "services/secret")

	n, err := l.store.Notifier(t.Context(), "ops")
	must(t, err)
	change := "/notifiers/" + n.ID + "/update"
	p = l.submit(t, p, change, url.Values{"name": {"night"}, "quiet": {"daily 23:00-06:00, Sat-Sun 00:00-24:00"}}, http.StatusOK)
	p.assertText(t, "night was updated", "All alerts; urgent only during daily 23:00-06:00, Sat-Sun 00:00-24:00 (Europe/Berlin)", chat.URL+"/…")

	status = http.StatusGone
	p = l.submit(t, p, change, url.Values{"address": {chat.URL + "/other"}}, http.StatusServiceUnavailable)
	p.assertText(t, "returned 410 Gone")
	is, err := l.store.Notifier(t.Context(), n.ID)
	must(t, err)
	if is.Name != "night" || is.Address != n.Address || is.Problem != "" {
		t.Errorf("a change that was refused made it %+v", is)
	}
	p = l.submit(t, p, "/notifiers/"+n.ID+"/test", nil, http.StatusServiceUnavailable)
	p.assertText(t, "Delivery failed", "returned 410 Gone")
	l.submit(t, p, "/notifiers/"+n.ID+"/remove", nil, http.StatusOK).assertText(t, "No alert channels yet")
}

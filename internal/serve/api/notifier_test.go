package api_test

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestANotifierIsChangedFieldByField(t *testing.T) {
	l := newLab(t)
	chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/gone" {
			w.WriteHeader(http.StatusGone)
		}
	}))
	defer chat.Close()
	was, err := l.AddNotifier(t.Context(), client.NewNotifier{Name: "ops", Kind: "webhook", Address: chat.URL + "/a", Quiet: []string{"daily 22:00-07:00"}, TimeZone: "Europe/Berlin"})
	l.must(err)
	_, err = l.AddNotifier(t.Context(), client.NewNotifier{Name: "other", Kind: "webhook", Address: chat.URL + "/b"})
	l.must(err)

	urgent, none, name := true, []string{}, "night"
	is, err := l.UpdateNotifier(t.Context(), "ops", client.NotifierUpdate{UrgentOnly: &urgent, Quiet: &none, Name: &name})
	l.must(err)
	was.Name, was.UrgentOnly, was.Quiet = "night", true, nil
	if !reflect.DeepEqual(is, was) {
		t.Errorf("it is %+v, not %+v", is, was)
	}

	gone, taken := chat.URL+"/gone", "other"
	_, err = l.UpdateNotifier(t.Context(), "night", client.NotifierUpdate{Address: &gone})
	l.assertError(err, client.Unavailable, 503, "410 Gone", "")
	_, err = l.UpdateNotifier(t.Context(), "night", client.NotifierUpdate{Name: &taken})
	l.assertError(err, client.Conflict, 409, "other", "another name")
	n, err := l.app.Store.Notifier(t.Context(), "night")
	l.must(err)
	if n.Address != chat.URL+"/a" {
		t.Errorf("an address that takes nothing was kept: %s", n.Address)
	}
}

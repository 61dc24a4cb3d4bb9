package manage_test

import (
	"strings"
	"testing"
)

func TestAnEndpointOfNoKnownServerGetsAWarning(t *testing.T) {
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	c := l.AddCluster(t, "prod", "control-plane-1", "worker-1")
	plane, worker := ok(l.Store.Server(t.Context(), "control-plane-1"))(t), ok(l.Store.Server(t.Context(), "worker-1"))(t)
	for endpoint, want := range map[string]string{
		"https://" + plane.IPv4 + ":6443":  "",
		"https://api.example.com:6443":     "",
		"https://" + worker.IPv4 + ":6443": "worker-1, which is a worker",
		"https://192.0.2.77:6443":          "no known server has the address 192.0.2.77",
	} {
		c.Endpoint = endpoint
		note, err := l.EndpointWarning(t.Context(), c)
		if err != nil || (note == "") != (want == "") || !strings.Contains(note, want) {
			t.Errorf("%s: %q, %v", endpoint, note, err)
		}
	}
	c.ID, c.Endpoint = "other", "https://"+plane.IPv4+":6443"
	if note, err := l.EndpointWarning(t.Context(), c); err != nil || !strings.Contains(note, "belongs to another cluster") {
		t.Errorf("of another cluster: %q, %v", note, err)
	}
}

package web_test

import (
	"net/http"
	"testing"
	"time"
)

func TestAnEndpointOnOneControlPlaneIsShownAsARiskAndAsAnOutage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 1)
	l.get(t, "/clusters/prod", http.StatusOK).assertNoText(t, "single point of failure")

	single := c
	single.Endpoint = "https://" + nodes[0].IPv4 + ":6443"
	must(t, l.store.PatchCluster(t.Context(), c, single))
	l.get(t, "/clusters/prod", http.StatusOK).assertText(t, "The endpoint of prod is a single point of failure", "Change endpoint…")

	l.markOff(t, c, nodes[0])
	c.Health.Endpoint = c.Health.Endpoint.WithResult("connection refused", time.Now())
	must(t, l.store.SetClusterHealth(t.Context(), c.ID, c.Health))
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "Endpoint down", "kubectl cannot connect, etcd")
	p.assertNoText(t, "API reachable")
	l.get(t, "/clusters/prod", http.StatusOK).assertText(t, "prod is up, but kubectl cannot connect")
}

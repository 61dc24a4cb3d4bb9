package web_test

import (
	"net/http"
	"net/url"
	"testing"
)

// withoutProduction unticks the parts of the production setup that cost money or need consent.
func withoutProduction(values url.Values) url.Values {
	for _, name := range []string{"createNetwork", "createLoadBalancer", "hccm", "hcloud-csi", "metrics-server"} {
		values[name] = nil
	}
	return values
}

func TestANewCloudClusterGetsTheProductionSetupAfterTokenConsent(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	fill := url.Values{"type": {"cpx32"}, "workers": {"0"}}
	p := l.submit(t, l.get(t, createPath, http.StatusOK), createPath, fill, http.StatusOK)
	p.assertText(t, "Create prod Network", "Create prod-api Load balancer", "hccm, hcloud-csi, metrics-server", "Store the Hetzner API token")
	p.assertNoText(t, "107.97") // the servers alone

	p = l.submit(t, p, createPath, nil, http.StatusOK)
	p.assertText(t, "Nothing was ordered")
	l.assertOpenOrders(t, 0)

	l.submit(t, p, createPath, oneValue("shareToken", "true"), http.StatusOK)
	l.assertOpenOrders(t, 3)
	c, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	addons, err := l.store.Addons(t.Context(), c.ID)
	if len(addons) != 3 || c.CloudNetwork == "" || c.LoadBalancer == "" {
		t.Errorf("%d add-ons (%v), network %q, load balancer %q", len(addons), err, c.CloudNetwork, c.LoadBalancer)
	}
}

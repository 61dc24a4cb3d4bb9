package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web"
)

func TestEveryPageOffersTheServersThatANameMeans(t *testing.T) {
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: "twin"}, fleet.Server{ProviderID: "2", Name: "heir", IPv6: "2001:db8::2"})
	old, heir := l.serverNamed(t, "twin"), l.serverNamed(t, "heir")
	c, err := l.store.CreateCluster(t.Context(), fleet.Cluster{Name: "prod", Endpoint: "https://prod:6443", Secrets: []byte("x")})
	must(t, err)
	_, err = l.store.Assign(t.Context(), heir.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker, Hostname: "twin"})
	must(t, err)

	addresses := []string{"/operations?server=%", "/events?target=%", "/install?server=%", "/reboot?server=%", "/servers/heir/replace?with=%"}
	for _, path := range web.PagePaths() {
		if strings.HasPrefix(path, "/servers/{ref}") || strings.HasPrefix(path, "/layers/") {
			addresses = append(addresses, strings.NewReplacer("{ref}", "%", "{scope}", "server", "{owner}", "%", "{", "", "}", "").Replace(path))
		}
	}
	if len(addresses) < 30 {
		t.Errorf("only %d pages take a server", len(addresses))
	}
	for _, address := range addresses {
		t.Run(address, func(t *testing.T) {
			p := l.get(t, strings.Replace(address, "%", "twin", 1), http.StatusConflict)
			p.assertText(t, "Which server?", "heir (node twin of cluster prod", "twin (unassigned")
			for _, id := range []string{old.ID, heir.ID} {
				if !p.linksTo(strings.Replace(p.path, "twin", id, 1)) {
					t.Errorf("no link for %s", id)
				}
			}
		})
	}

	for _, text := range []string{"twin", "2001:DB8:0::2", heir.ID[14:]} {
		if !l.get(t, "/search?q="+url.QueryEscape(text), http.StatusOK).linksTo("/servers/" + heir.ID) {
			t.Errorf("the search for %s does not find its server", text)
		}
	}
}

package robot

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// CallGroups implements provider.CallGroupLister.
func (d *Driver) CallGroups() []provider.CallGroup {
	var all []provider.CallGroup
	power, _ := rateLimitFor(http.MethodGet, "/reset/1")
	for _, g := range []struct{ method, path, what string }{
		{http.MethodPost, "/wol/1", "Wake-on-LAN"},
		{http.MethodPost, "/reset/1", "Restarts"},
		{http.MethodPost, "/vswitch/1/server", "Moves between vSwitches"},
		{http.MethodGet, "/server", "Listings and names of servers"},
		{http.MethodPost, "/key", "Uploads of the SSH key"},
		{http.MethodGet, "/reset/1", "Questions how a server restarts"},
		{http.MethodGet, "/boot/1/rescue", "Rescue system: asked and armed"},
		{http.MethodGet, "/firewall/1", "Firewalls: asked and changed"},
		{http.MethodGet, "/vswitch", "Questions about vSwitches"},
		{http.MethodGet, "/key", "Questions about SSH keys"},
		{http.MethodGet, "/ip/1", "Questions about IP addresses"},
	} {
		group, limit := rateLimitFor(g.method, g.path)
		all = append(all, provider.CallGroup{Group: group, Description: g.what, Limit: limit, ReadsPower: group == power})
	}
	return all
}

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
		{http.MethodPost, "/vswitch/1/server", "vSwitch moves"},
		{http.MethodGet, "/server", "Server listings and renames"},
		{http.MethodPost, "/key", "SSH key uploads"},
		{http.MethodGet, "/reset/1", "Reset option queries"},
		{http.MethodGet, "/boot/1/rescue", "Rescue system requests"},
		{http.MethodGet, "/firewall/1", "Firewall requests"},
		{http.MethodGet, "/vswitch", "vSwitch queries"},
		{http.MethodGet, "/key", "SSH key queries"},
		{http.MethodGet, "/ip/1", "IP address queries"},
	} {
		group, limit := rateLimitFor(g.method, g.path)
		all = append(all, provider.CallGroup{Group: group, Description: g.what, Limit: limit, ReadsPower: group == power})
	}
	return all
}

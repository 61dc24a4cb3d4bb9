package servers

import (
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// joinCodes joins conditions with commas, as flags and queries expect.
func joinCodes(codes []condition.Code) string {
	all := lists.Map(codes, func(c condition.Code) string { return string(c) })
	return strings.Join(all, ",")
}

// filterArgs returns the page's filter as CLI flags and as an API query.
func (d serversData) filterArgs() (flags []string, query url.Values) {
	query = url.Values{}
	add := func(name, value string) {
		if value != "" {
			flags = append(flags, "--"+name+"="+page.ShellQuote(value))
			query.Set(name, value)
		}
	}
	f := d.Filter
	add("search", f.Search)
	if f.State != "" {
		add("condition", joinCodes(records.CodesForStateFilter(f.State)))
	}
	add("role", f.Role)
	add("location", f.Location)
	add("problem", f.Problem)

	switch f.Cluster {
	case "":
	case records.Unassigned:
		flags = append(flags, "--unassigned")
		query.Set("unassigned", "true")
	default:
		add("cluster", page.OptionNames(d.Clusters)[f.Cluster])
	}

	if f.Account != "" {
		add("account", page.OptionNames(d.AccountOptions)[f.Account])
	}
	if f.Missing {
		flags = append(flags, "--missing")
		query.Set("missing", "true")
	}
	add("sort", f.Sort)
	return flags, query
}

// commands returns the page's CLI and REST equivalents.
func (d serversData) commands() []page.Command {
	flags, query := d.filterArgs()
	address := "GET /api/v1/servers"
	if len(query) > 0 {
		address += "?" + query.Encode()
	}
	return []page.Command{
		{Label: "List these servers", CLI: strings.Join(append([]string{"server list"}, flags...), " "), API: address},
		{Label: "Sync all accounts", CLI: "server sync", API: "POST /api/v1/servers/sync"},
		{Label: "Rename a server", CLI: "server rename SERVER NAME", API: `PATCH /api/v1/servers/SERVER {"name": "NAME"}`},
		{Label: "Assign servers", CLI: "server assign SERVER --cluster CLUSTER --role worker", API: `PATCH /api/v1/servers/SERVER/assignment {"cluster": "CLUSTER", "role": "worker"}`},
		{Label: "Move a dedicated server into a vSwitch", CLI: "server vswitch SERVER VSWITCH", API: `PATCH /api/v1/servers/SERVER {"vSwitch": "VSWITCH-ID"}`},
		{Label: "Boot servers into the rescue system", CLI: "server rescue SERVER", API: "POST /api/v1/servers/SERVER/rescue"},
	}
}

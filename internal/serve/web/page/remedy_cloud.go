package page

import (
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// CreateServersPath is the page that orders Cloud servers, and OrderAction is its action in the table of package rights.
	CreateServersPath = "/servers/create"
	OrderAction       = "create-servers"

	// OrdersPath lists the orders that are not nodes yet.
	OrdersPath = "/orders"

	// LeftoversURL asks Hetzner what costs money and belongs to nobody.
	LeftoversURL = "/accounts?ask=now#leftovers"
)

// GroupURL returns the form of a group of workers. flags are those of the command "cluster workers".
func GroupURL(clusterRef string, flags url.Values) string {
	return WithQuery("/clusters/"+url.PathEscape(clusterRef)+"/workers", flags)
}

// cloudRemedyPage returns the link for a command about Cloud servers, or the zero Option.
func cloudRemedyPage(remedy fleet.Remedy) Option {
	switch remedy.Action {
	case "server create", "server types":
		flags := parseFlags(remedy.Args)
		query := url.Values{"cluster": flags["cluster"]}
		if namesWorkers := flags.Has("count") && !flags.Has("role"); namesWorkers {
			query["workers"], query["type"], query["location"] = flags["count"], flags["type"], flags["location"]
		}
		return Option{WithQuery(CreateServersPath, query), "Create Cloud servers…"}
	case "server orders":
		return Option{OrdersPath, "View orders"}
	case "account leftovers", "orphan delete":
		return Option{LeftoversURL, "View orphaned resources"}
	case "cluster workers":
		if remedy.Target != "" {
			return Option{GroupURL(remedy.Target, parseFlags(remedy.Args)), "Edit node pool…"}
		}
	}
	return Option{}
}

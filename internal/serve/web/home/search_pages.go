package home

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// pageHits returns the pages that belong to no record.
func pageHits() (all []hit) {
	keywords := map[string]string{
		"/": "home dashboard", "/servers": "nodes machines", "/configs": "patches variables yaml", "/operations": "runs jobs",
	}
	for _, s := range page.Sections() {
		all = append(all, hit{Icon: s.Icon, Title: s.Name, Href: s.Href, Keywords: keywords[s.Href]})
	}
	return append(all, []hit{
		{Icon: "server", Title: "Unassigned servers", Detail: "Not in a cluster", Href: "/servers?cluster=none", Keywords: "free"},
		{Icon: "server", Title: "Servers with a failed install", Href: "/servers?state=broken", Keywords: "broken stopped"},
		{Icon: "server", Title: "Servers that are not Ready", Href: "/servers?state=unhealthy", Keywords: "unhealthy down"},
		{Icon: "attention", Title: "Needs input", Detail: "Operations awaiting confirmation or approval", Href: "/operations?state=asking", Keywords: "approvals questions"},
		{Icon: "operation", Title: "Failed operations", Href: "/operations?state=failed"},
		{Icon: "operation", Title: "Installs", Detail: "Progress of current installs", Href: "/installs"},
		{Icon: "server", Title: "Orders", Detail: "Cloud servers that are not nodes yet", Href: page.OrdersPath},
		{Icon: "cluster", Title: "Cost", Detail: "Monthly cost of all clusters", Href: "/cost", Keywords: "billing spend"},
		{Icon: "config", Title: "Recipes", Detail: "Patches for common tasks", Href: "/recipes"},
		{Icon: "schematic", Title: "Schematics", Detail: "System extensions and kernel arguments", Href: "/schematics"},
		{Icon: "cluster", Title: "Rules", Detail: "Node labels and taints", Href: "/rules"},
		{Icon: "config", Title: "Migrate patches", Detail: "Update old patches for a newer Talos version", Href: "/modernise", Keywords: "modernise"},
		{Icon: "account", Title: "Providers", Detail: "Hetzner accounts, credentials, rate limits", Href: "/accounts", Keywords: "robot cloud ssh key orphaned resources leftovers budgets"},
		{Icon: "person", Title: "Users", Detail: "Invitations and roles", Href: "/people", Keywords: "people person invite rights permissions rbac"},
		{Icon: "person", Title: "Profile", Detail: "Password, two-factor authentication, sessions", Href: "/profile", Keywords: "your login second factor totp 2fa mfa"},
		{Icon: "event", Title: "Logs", Detail: "Service and kernel logs of all nodes", Href: "/logs"},
		{Icon: "event", Title: "Alert channels", Detail: "Chat, email, ntfy and webhooks", Href: "/notifiers", Keywords: "notifiers notifications slack e-mail mail"},
		{Icon: "settings", Title: "API tokens", Detail: "For automation and CLI logins", Href: "/tokens"},
		{Icon: "settings", Title: "Single sign-on", Detail: "Groups and their roles", Href: "/single-sign-on", Keywords: "sso oidc openid provider identities"},
		{Icon: "event", Title: "Registry cache", Detail: "Container images cached for nodes", Href: "/mirror", Keywords: "mirror"},
		{Icon: "event", Title: "Events", Detail: "User and system activity", Href: "/events"},
		{Icon: "event", Title: "Audit log", Detail: "Who changed what, and who read a secret", Href: "/audit"},
	}...)
}

// taskHits returns the actions that need no record.
func taskHits() []hit {
	return []hit{
		{Icon: "do", Title: "Sync all accounts", Detail: "Refresh the server list from all providers", Post: "/servers/sync", Keywords: "refresh"},
		{Icon: "do", Title: "Install Talos on servers", Href: "/install", Keywords: "wizard new"},
		{Icon: "do", Title: "Create Cloud servers", Href: page.CreateServersPath, Keywords: "order buy new add hetzner types prices"},
		{Icon: "do", Title: "Boot servers into the rescue system", Href: "/rescue"},
		{Icon: "do", Title: "Add a server manually", Href: "/servers/add", Keywords: "other provider new by hand its address"},
		{Icon: "do", Title: "Create cluster", Href: records.CreateClusterPath, Keywords: "a new add import"},
		{Icon: "do", Title: "Adopt a running cluster", Href: "/clusters/adopt", Keywords: "take over import"},
		{Icon: "do", Title: "Import secrets", Href: records.CreateClusterPath + "/secrets", Keywords: "disaster recovery"},
		{Icon: "do", Title: "Create a config", Href: "/configs#new-config", Needs: "create-config", Keywords: "new add"},
		{Icon: "do", Title: "Create a schematic", Href: "/schematics/new", Keywords: "new add extension"},
		{Icon: "do", Title: "Create an API token", Href: "/tokens#new-token", Keywords: "new add"},
		{Icon: "do", Title: "Add a provider account", Href: "/accounts#new-account", Needs: "add-account", Keywords: "new create"},
		{Icon: "do", Title: "Create a rule", Href: "/rules#new-rule", Needs: "create-rule", Keywords: "new add label taint"},
		{Icon: "do", Title: "Dark theme", Post: "/theme", Key: "theme", Value: "dark", Keywords: "mode colors colours"},
		{Icon: "do", Title: "Light theme", Post: "/theme", Key: "theme", Value: "light", Keywords: "mode colors colours"},
		{Icon: "do", Title: "System theme", Post: "/theme", Key: "theme", Value: "system", Keywords: "mode colors colours"},
		{Icon: "do", Title: "Log out", Post: "/logout", Keywords: "logout sign"},
	}
}

// matchTasks returns the tasks that q finds. A synonym does not start a sync, but opens the page with its button.
func matchTasks(ctx context.Context, q query) []hit {
	tasks := q.filter(allowedHits(ctx, taskHits()))
	for i, h := range tasks {
		if h.Post == "/servers/sync" && q.needsSynonym(h) {
			tasks[i].Href, tasks[i].Post = "/servers", ""
		}
	}
	return tasks
}

// allowedHits removes the hits that the viewer may not use. It is for hits that name no record.
func allowedHits(ctx context.Context, all []hit) []hit {
	return slices.DeleteFunc(all, func(h hit) bool {
		return !page.MayOpen(ctx, h.Href) || !page.MayPost(ctx, h.Post) || h.Needs != "" && !page.MayAnywhere(ctx, h.Needs)
	})
}

// clusterPageHits returns the pages of a cluster, and the settings that people look for by name.
func clusterPageHits(c fleet.Cluster) []hit {
	base := "/clusters/" + c.ID
	return []hit{
		{Icon: "cluster", Title: "History of " + c.Name, Href: base + "/history", Keywords: "roll-outs rollouts outages changes"},
		{Icon: "cluster", Title: "Cost of " + c.Name, Href: base + "/cost", Keywords: "monthly billing"},
		{Icon: "cluster", Title: "Backups of " + c.Name, Href: base + "/backups", Keywords: "snapshots etcd s3 bucket schedule plan"},
		{Icon: "cluster", Title: "Add-ons of " + c.Name, Href: base + "/addons", Keywords: "addons helm hccm csi metrics cilium"},
		{Icon: "cluster", Title: "Firewall of " + c.Name, Href: base + "/firewall", Keywords: "own custom rules ports open closed check test reach mtu"},
		{Icon: "cluster", Title: "Access to " + c.Name, Href: base + "/access", Keywords: "talosconfig secrets certificates outstanding credentials"},
		{Icon: "settings", Title: "Settings of " + c.Name, Href: base + "/settings", Keywords: "mtu vswitch schematic versions"},
		{Icon: "settings", Title: "Maintenance policy of " + c.Name, Href: base + "/settings#cluster-policy", Keywords: "automatic upgrades window"},
		{Icon: "settings", Title: "Gates of " + c.Name, Href: base + "/settings#cluster-gates", Keywords: "rollout health checks"},
		{Icon: "settings", Title: "Approvals of " + c.Name, Href: base + "/settings#approval-title", Keywords: "second person four-eyes"},
		{Icon: "cluster", Title: "etcd members of " + c.Name, Href: base + "/settings#cluster-etcd", Keywords: "leader quorum alarms"},
		{Icon: "config", Title: "Patches of " + c.Name, Href: "/layers/cluster/" + c.ID, Keywords: "machine config variables edit"},
	}
}

func serverPageHits(v fleet.Server) []hit {
	base := "/servers/" + v.ID
	return []hit{
		{Icon: "config", Title: "Machine config of " + v.Name, Href: base + "/config", Keywords: "patches variables yaml"},
		{Icon: "server", Title: "Disks of " + v.Name, Href: base + "/disks", Keywords: "partitions volumes storage"},
		{Icon: "server", Title: "Services of " + v.Name, Href: base + "/services", Keywords: "containers processes programs network"},
		{Icon: "server", Title: "Usage and pods of " + v.Name, Href: base + "#usage", Keywords: "cpu memory metrics"},
		{Icon: "server", Title: "History of " + v.Name, Href: base + "/history", Keywords: "operations events"},
	}
}

package up

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const rentHint = "rent servers at Hetzner, or create Cloud servers with --type, --location and --count.\nIf they are in another project: talos-manager account add --name NAME"

// listFreeServers returns the servers that up offers, and names the foreign nodes that it leaves out.
func (u *upRun) listFreeServers(ctx context.Context) ([]client.Server, error) {
	if err := u.ensureAccount(ctx); err != nil {
		return nil, err
	}
	if err := u.findForeignNodes(ctx); err != nil {
		return nil, err
	}
	l, err := u.client.Servers(ctx, client.ServerFilter{Account: u.account.ID, Unassigned: true})
	if err != nil {
		return nil, err
	}

	if names := namesOf(filterServers(l.Items, u.isForeignNode)); len(names) > 0 {
		u.NoteWrapped("Skipped, because they are nodes of another Talos cluster: " + term.SummarizeNames(names) + "; " + freeNodeHint("NAME"))
	}
	free := filterServers(l.Items, func(s client.Server) bool { return u.checkFree(s) == nil })
	if silent := filterServers(free, u.isSilent); len(silent) > 0 {
		u.NoteWrapped(describeSilent(silent) + ` Patterns and "all" skip these servers; to use one, specify its name.`)
	}
	return free, nil
}

func filterServers(all []client.Server, keep func(client.Server) bool) []client.Server {
	return slices.DeleteFunc(slices.Clone(all), func(s client.Server) bool { return !keep(s) })
}

// findForeignNodes probes the servers once per run.
func (u *upRun) findForeignNodes(ctx context.Context) error {
	if u.foreignNodes != nil {
		return nil
	}
	l, err := u.client.FindForeignNodes(ctx)
	u.foreignNodes = map[string]client.ForeignNode{}
	for _, n := range l.Items {
		u.foreignNodes[n.Server.ID] = n
	}
	return u.explainMissingRoute(err)
}

func (u *upRun) explainMissingRoute(err error) error {
	if clierr.IsUnknownRoute(err) {
		return fleet.Errorf(fleet.Refused, "the manager at %s is too old for up to add servers", u.client.URL()).WithHint("upgrade it to this version")
	}
	return err
}

func (u *upRun) isForeignNode(s client.Server) bool {
	n, found := u.foreignNodes[s.ID]
	return found && !n.Silent
}

func (u *upRun) isSilent(s client.Server) bool { return u.foreignNodes[s.ID].Silent }

func describeSilent(servers []client.Server) string {
	return "No response on port 50000 from " + term.SummarizeNames(namesOf(servers)) + ": powered off, or a firewall may hide a running Talos node."
}

func freeNodeHint(server string) string {
	return "if a node is no longer needed, stop it first: talos-manager server rescue " + server + " --wait"
}

// checkFree returns why up must not add a server to a cluster.
func (u *upRun) checkFree(s client.Server) error {
	reason, hint := "", "choose another one"
	switch {
	case s.Assignment != nil:
		reason = "it belongs to cluster " + term.RefName(&s.Assignment.Cluster)
	case u.account.ID != "" && s.Account.ID != u.account.ID:
		reason, hint = "the credentials are for account "+u.account.Name+", but the server is in account "+s.Account.Name, "omit the credentials to use all accounts"
	case s.Operation != nil:
		reason = "it is busy with " + s.Operation.Kind
	case !s.MissingSince.IsZero():
		reason = "its account no longer lists it"
	case s.Address() == "":
		reason = "it has no public address"
	case u.isForeignNode(s):
		reason, hint = "it is a node of another Talos cluster", freeNodeHint(s.Arg())
	case s.Condition != nil && s.Condition.Code == "free" && s.Condition.Level == "attention": // a former node, which may be off
		reason, hint = s.Condition.Why, freeNodeHint(s.Arg())
	default:
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s is not available: %s", s.Name, reason).WithHint("%s", hint)
}

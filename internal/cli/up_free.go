package cli

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const rentHint = "rent servers at Hetzner, then run this again. If they are in another project: talos-manager account add --name NAME"

// listFreeServers returns the servers that up offers, and names the foreign nodes that it leaves out.
func (u *upRun) listFreeServers(ctx context.Context) ([]client.Server, error) {
	if err := u.ensureAccount(ctx); err != nil {
		return nil, err
	}
	foreign, err := u.client.FindForeignNodes(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && (e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed) {
		return nil, fleet.Errorf(fleet.Refused, "the manager at %s is too old for up to add servers", u.client.URL()).WithHint("upgrade it to this version")
	}
	if err != nil {
		return nil, err
	}

	u.foreignNodes = foreign.Items
	if names := mapSlice(foreign.Items, func(r client.Ref) string { return r.Name }); len(names) > 0 {
		text := "Left out, because they are nodes of another Talos cluster: " + summarizeNames(names) + "; " + freeNodeHint("NAME")
		u.notef("%s", wrapWords(stripControlChars(text), maxTextWidth, splitKeepingCommands))
	}

	l, err := u.client.Servers(ctx, client.ServerFilter{Unassigned: true})
	return slices.DeleteFunc(l.Items, func(s client.Server) bool { return u.checkFree(s) != nil }), err
}

func freeNodeHint(server string) string {
	return "if nobody needs a node, stop it first: talos-manager server rescue " + server + " --wait"
}

// checkFree returns why up must not add a server to a cluster.
func (u *upRun) checkFree(s client.Server) error {
	reason, hint := "", "choose another one"
	switch {
	case s.Assignment != nil:
		reason = "it belongs to cluster " + refName(&s.Assignment.Cluster)
	case s.Operation != nil:
		reason = "it is busy with " + s.Operation.Kind
	case !s.MissingSince.IsZero():
		reason = "its account does not list it any more"
	case s.Address() == "":
		reason = "it has no public address"
	case slices.ContainsFunc(u.foreignNodes, func(r client.Ref) bool { return r.ID == s.ID }):
		reason, hint = "it is a node of another Talos cluster", freeNodeHint(s.Arg())
	case s.Condition != nil && s.Condition.Code == "free" && s.Condition.Level == "attention": // a former node, which may be off
		reason, hint = s.Condition.Why, freeNodeHint(s.Arg())
	default:
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s is not free: %s", s.Name, reason).WithHint("%s", hint)
}

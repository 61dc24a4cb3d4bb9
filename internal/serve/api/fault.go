package api

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (a *api) listFaults(ctx context.Context, in *struct {
	ByRef
	Since time.Time `query:"since" doc:"also include resolved problems that were open at any time since then"`
},
) (*body[client.List[client.Trouble]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.store.Faults(ctx, c.ID, in.Since)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toList(all, func(t fleet.Fault) client.Trouble {
		out := client.Trouble{Check: t.Check, Node: t.Node, Problem: t.String(), Hint: t.Hint.Text, Urgent: t.Urgent, Since: t.Since}
		if n[t.ServerID] != "" {
			out.Server = n.optionalRef(t.ServerID)
		}
		if !t.Until.IsZero() {
			out.Until = &t.Until
		}
		return out
	}), err)
}

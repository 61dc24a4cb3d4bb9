package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// noteCordon records that a node is cordoned, or is not any more. The checkup would find the same, but only after a minute or two, and
// pages would say "Ready" until then.
func (o *Operations) noteCordon(ctx context.Context, in operation.Request, cordoned bool) error {
	open, err := o.Store.OpenTroubles(ctx, in.Cluster.ID)
	if err != nil {
		return err
	}
	t := operation.CordonFault(in.Server.ID, in.Server.Hostname(), fleet.Command("server uncordon", in.Server.Name))
	t.ClusterID, t.Since, t.Stage = in.Cluster.ID, o.Now(), fleet.StageConfirmed

	i := slices.IndexFunc(open, t.SameAs)
	switch {
	case cordoned && i < 0:
		return o.Store.NoteTroubles(ctx, in.Cluster.ID, []fleet.Fault{t}, nil, nil)
	case cordoned: // the checkup may have seen it, and not confirmed it yet
		t.ID = open[i].ID
		return o.Store.NoteTroubles(ctx, in.Cluster.ID, nil, []fleet.Fault{t}, nil)
	case i >= 0:
		return o.Store.NoteTroubles(ctx, in.Cluster.ID, nil, nil, []string{open[i].ID})
	}
	return nil
}

package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Free makes the record of a server free that an operation has taken out of its cluster. lost is when it was given up without
// being wiped, zero if it was wiped. A server without a cluster stays as it is. fleet.Conflict: its state changed just then.
func Free(ctx context.Context, layers *patches.Layers, actor, id string, lost time.Time) error {
	s, err := layers.Store.Server(ctx, id)
	if err != nil || !s.Assignment.Assigned() {
		return err
	}
	return layers.Write(ctx, func(t *patches.Trial) (*patches.Checked, error) {
		s, err := layers.Store.Server(ctx, id)
		if err != nil {
			return nil, err
		}
		loss, left := fleet.LostRecord{}, ""
		if !lost.IsZero() {
			loss = s.NewLostRecord(lost)
			left = "It was lost as a node. If it comes back, Talos still runs on it with the secrets of its old cluster, until you install it again"
		}
		was := t.Records().Layer(fleet.ScopeServer, s.ID)
		return &patches.Checked{Doing: "free server " + s.Name, Write: func(e *store.Edit) error {
			if err := writeOwn(ctx, e, actor, was, fleet.Contents{}, true); err != nil {
				return err
			}
			if _, err := e.Assign(ctx, s.ID, fleet.Assignment{}); err != nil {
				return err
			}
			if err := e.SetStateWhy(ctx, s.ID, s.State, fleet.Known, left); err != nil {
				return err
			}
			if err := e.SetLost(ctx, s.ID, loss); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "server.assign", "server", s.ID, s.Name+" has left its cluster, and is free")
		}}, nil
	})
}

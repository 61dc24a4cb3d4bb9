package manage

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ReleaseServer clears the assignment of a server that an operation has removed from its cluster. lostAt is when the server was
// given up without a wipe, or zero if it was wiped. An unassigned server is left unchanged. It returns fleet.Conflict if the
// server's state changes concurrently.
func ReleaseServer(ctx context.Context, layers *patches.Layers, actor, serverID string, lostAt time.Time) error {
	s, err := layers.Store.Server(ctx, serverID)
	if err != nil || !s.Assignment.Assigned() {
		return err
	}
	return layers.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		s, err := layers.Store.Server(ctx, serverID)
		if err != nil {
			return nil, err
		}
		loss, reason := fleet.LostRecord{}, ""
		if !lostAt.IsZero() {
			loss = s.NewLostRecord(lostAt)
			reason = "It was lost as a node. If it comes back, Talos still runs on it with the secrets of its old cluster, until you reinstall it"
		}
		previous := t.Records().Layer(fleet.ScopeServer, s.ID)
		return &patches.PendingWrite{Action: "unassign server " + s.Name, Write: func(e *store.Edit) error {
			if err := writeServerLayer(ctx, e, actor, previous, fleet.Contents{}, true); err != nil {
				return err
			}
			if _, err := e.Assign(ctx, s.ID, fleet.Assignment{}); err != nil {
				return err
			}
			if err := e.SetStateWithReason(ctx, s.ID, s.State, fleet.Known, reason); err != nil {
				return err
			}
			if err := e.SetLost(ctx, s.ID, loss); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "server.assign", "server", s.ID, s.Name+" has left its cluster and is unassigned")
		}}, nil
	})
}

// DescribeLeavingGroup returns a sentence on what a server's group does when a person takes the server away, or "".
func DescribeLeavingGroup(ctx context.Context, st *store.Store, s fleet.Server) (string, error) {
	g, o, err := st.GroupOf(ctx, s)
	if err != nil || g.ID == "" || g.IsRemoving(cmp.Or(o.ID, s.ID)) {
		return "", err
	}
	c, err := st.Cluster(ctx, g.ClusterID)
	when := "to replace it"
	if g.Hold.Paused {
		when = "once it is resumed"
	} else if o.ID != "" {
		when = "once this one is deleted, or an administrator agrees to pay for both"
	}
	return fmt.Sprintf("Its node pool %s has a count of %d, and orders another server %s. To scale down: `%s`.",
		g.Name, g.Count, when, g.Command("scale", c.Name, "--remove", s.Ref())), err
}

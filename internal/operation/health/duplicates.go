package health

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// duplicateFaults reports other records of the same real cluster. Both have the fault, and the newer one must go.
func duplicateFaults(ctx context.Context, r *operation.Runner, c fleet.Cluster) (all []fleet.Fault, err error) {
	found, err := duplicate.FindLive(ctx, r.Store, r.Drivers, c)
	if len(found) == 0 {
		return nil, err
	}
	own, err := r.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if len(own) == 0 {
		return nil, err
	}
	for _, other := range found {
		copyName, plane := other.Name, other.ControlPlanes[0]
		if other.IsOlderThan(c) {
			copyName, plane = c.Name, own[0]
		}
		hint := fleet.Advicef("remove the nodes of %s one at a time, such as: %s. Then delete its record: %s",
			copyName, fleet.Command("server leave", plane.Ref()), fleet.Command("down", copyName))
		if !other.SharesCA {
			hint = fleet.Advicef("give %s its own: %s", copyName, fleet.Command("cluster endpoint", copyName, "https://HOST:6443"))
		}
		all = append(all, fleet.Fault{
			Check: fleet.FaultDuplicate + " " + other.Name, Hint: hint,
			Reason: fmt.Sprintf("cluster %s has the same %s, so a change to either can affect both", other.Name, other.Shared()),
		})
	}
	return all, nil
}

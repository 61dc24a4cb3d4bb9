package cluster

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// lastCordons returns, for each node that was ever seen cordoned, whether it still is.
func (o *Operations) lastCordons(ctx context.Context, clusterID string) (map[string]bool, error) {
	history, err := o.Store.Faults(ctx, clusterID, time.Unix(1, 0))
	cordons := map[string]bool{}
	for _, fault := range history {
		if fault.Check == fleet.FaultCordon {
			cordons[fault.Node] = cordons[fault.Node] || fault.Until.IsZero()
		}
	}
	return cordons, err
}

// restoreCordons restores the cordons from before the recovery. With an older snapshot's cordons, pods would go to a node under
// repair and avoid a healthy one. Talos and package reconcile remove their own cordons.
func (o *Operations) restoreCordons(ctx context.Context, run *workflow.Run, clusterID string, cordons map[string]bool) error {
	if len(cordons) == 0 {
		return nil
	}
	k, err := o.Kubernetes(ctx, clusterID)
	if err != nil {
		return err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return err
	}

	for _, n := range nodes {
		wasCordoned, known := cordons[n.Name]
		isCordoned := n.Unschedulable && n.CordonedByOperation == "" && !n.CordonedByTalos
		if !known || wasCordoned == isCordoned {
			continue
		}
		change, done := k.Uncordon, "uncordoned"
		if wasCordoned {
			change, done = k.Cordon, "cordoned"
		}
		if err := change(ctx, n.Name); err != nil {
			return err
		}
		run.Log(ctx, "node %s is %s again, as it was before the recovery", n.Name, done)
	}
	return nil
}

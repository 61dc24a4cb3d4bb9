package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
)

// manifestsDelay is how long after the bootstrap a manifest may take to create a CNI, perhaps through a Job or an operator.
const manifestsDelay = 5 * time.Minute

// notJoinedReason is like NotReadyReason, but returns fleet.NoCNIReason only if nothing is about to install a CNI.
func (o *Operations) notJoinedReason(ctx context.Context, s fleet.Server) (string, error) {
	if why, err := o.NotReadyReason(ctx, s); why != fleet.NoCNIReason || err != nil {
		return why, err
	}
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	addons, err := o.Store.Addons(ctx, c.ID)
	if err != nil {
		return "", err
	}
	for _, a := range addons {
		// The add-on may have been applied just after the node was read.
		isStarting := a.State == fleet.AddonInstalled && o.Now().Sub(a.AppliedAt) < o.Paced(manifestsDelay)
		if b, _ := addon.Lookup(a.Name); b.IsCNI && (a.State == fleet.AddonPending || isStarting) {
			return "add-on " + a.Name + " is not running yet", nil
		}
	}
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil {
		return "", err
	}

	isNew := c.BootstrappedAt.IsZero() || o.Now().Sub(c.BootstrappedAt) < o.Paced(manifestsDelay)
	for _, plane := range planes {
		switch facts, err := o.JoinFacts(ctx, plane.ID); {
		case err != nil:
			return "", err
		case facts.HasFlannel:
			return "the machine config has Flannel, but its DaemonSet does not exist", nil
		case facts.HasManifests && isNew:
			return "no manifest has installed a CNI yet", nil
		}
	}
	return fleet.NoCNIReason, nil
}

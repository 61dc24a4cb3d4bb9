package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// manifestsDelay is how long after the bootstrap a manifest may take to create a CNI, perhaps through a Job or an operator.
const manifestsDelay = 5 * time.Minute

// notJoinedReason is like NotReadyReason, but returns fleet.NoCNIReason only if Talos is not about to install a CNI.
func (o *Operations) notJoinedReason(ctx context.Context, s fleet.Server) (string, error) {
	if why, err := o.NotReadyReason(ctx, s); why != fleet.NoCNIReason || err != nil {
		return why, err
	}
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil {
		return "", err
	}

	isNew := c.BootstrappedAt.IsZero() || o.Now().Sub(c.BootstrappedAt) < o.Paced(manifestsDelay)
	for _, plane := range planes {
		switch facts, err := o.joinFacts(ctx, plane.ID); {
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

func (o *Operations) joinFacts(ctx context.Context, serverID string) (machineconfig.JoinFacts, error) {
	s, err := o.Store.Server(ctx, serverID) // lists lack the hardware facts that patches may use
	if err != nil {
		return machineconfig.JoinFacts{}, err
	}
	rendered, err := o.Renderer.MachineConfigUnchecked(ctx, s)
	if err != nil {
		return machineconfig.JoinFacts{}, err
	}
	return machineconfig.ReadJoinFacts(rendered.YAML)
}

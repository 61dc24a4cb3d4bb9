package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// waitUntilKnownDead waits until neither Kubernetes nor etcd considers a lost node alive. The manager may be the only one that
// cannot reach it.
func (o *Operations) waitUntilKnownDead(ctx context.Context, req operation.Request) error {
	why, err := o.Etcd.MaybeAliveReason(ctx, req.Cluster, etcd.Member{ServerID: req.Server.ID, Hostname: req.Server.Hostname()})
	if err != nil || why == "" {
		return err
	}
	return o.WaitAtMost("Kubernetes and etcd to detect that "+req.Server.Name+" is gone: "+why,
		drainPollInterval, blockedTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("the manager itself may be cut off. Check the node: %s", fleet.Command("cluster health", req.Cluster.Name))
}

// checkLostFlag refuses a server that is declared lost but answers, or that should leave gracefully but does not answer. The
// hints explain how to request the other mode.
func (o *Operations) checkLostFlag(ctx context.Context, s fleet.Server, declaredLost bool, gracefulHint, lostHint fleet.Advice) error {
	_, bootErr := operation.ConfirmedBootID(ctx, o.Runner, s)
	switch {
	case declaredLost && bootErr == nil:
		if s.Assignment.Role == fleet.Worker && o.IsDeletedAtProvider(ctx, s) {
			return nil
		}
		return fleet.Errorf(fleet.Refused, "server %s is not lost: its Talos API responds", s.Name).WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("%s", gracefulHint)
	case !declaredLost && bootErr != nil:
		return cannotAskTalos(s, "leave", bootErr).WithHint("%s. %s", hardRebootHint(s), lostHint)
	}
	return nil
}

// checkStillLost refuses to continue if a server declared lost answers again, because the next steps would remove a running node.
func (o *Operations) checkStillLost(ctx context.Context, req operation.Request) error {
	if !isDeclaredLost(req) {
		return nil
	}
	gracefulHint := fleet.Advicef("check its state: %s. To remove it gracefully: %s", fleet.Command("cluster health", req.Cluster.Name), fleet.Command("server leave", req.Server.Ref()))
	return o.checkLostFlag(ctx, req.Server, true, gracefulHint, fleet.Advice{})
}

// lostServerWarning describes the risks of removing a server without contacting it.
func lostServerWarning(s fleet.Server) string {
	text := "Its Talos API is unreachable, so nothing on it is deleted. If it is still running, so are its pods, while Kubernetes starts them on other nodes: both may write to the same data. "
	text += "Its local volumes do not move: their pods stay Pending until you delete the claims. "
	if s.Assignment.Role == fleet.ControlPlane {
		text += "It must never boot from its disks again: it has the old etcd data."
	} else {
		text += "If it comes back, it rejoins the cluster."
	}
	if s.Power == fleet.PowerOff {
		return text + " Keep it powered off."
	}
	if s.Provider != fleet.Manual {
		text += fmt.Sprintf(" To be safe, power it off first: %s.", fleet.Command("server power", s.Ref(), "off"))
	}
	return text
}

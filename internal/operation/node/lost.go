package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// awaitLoss waits until nobody believes in a lost node any more: this program may be the only one that does not reach it.
func (o *Operations) awaitLoss(ctx context.Context, in operation.Request) error {
	why, err := o.Etcd.SignOfLife(ctx, in.Cluster, etcd.Member{ServerID: in.Server.ID, Hostname: in.Server.Hostname()})
	if err != nil || why == "" {
		return err
	}
	return workflow.Wait("Kubernetes and etcd to know that "+in.Server.Name+" is gone: "+why, o.Paced(emptyLook)).Within(o.Paced(patience)).
		Because(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("this program may be the one that is cut off. Look at the node: %s", fleet.Command("cluster health", in.Cluster.Name))
}

// goesAsSaid refuses a server that answers though it is said to be lost, and one that does not though it is to leave by itself. well and lost are
// how to order the other one.
func (o *Operations) goesAsSaid(ctx context.Context, s fleet.Server, isLost bool, well, lost fleet.Advice) error {
	_, silent := o.BootID(ctx, s)
	switch {
	case isLost && silent == nil:
		return fleet.Errorf(fleet.Refused, "server %s is not lost: its Talos answers", s.Name).WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("%s", well)
	case !isLost && silent != nil:
		return fleet.Errorf(fleet.Refused, "Talos on %s cannot be asked to leave: %s", s.Name, talos.ErrorText(silent)).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("%s. %s", byForce(s), lost)
	}
	return nil
}

// stillLost refuses to go on without a server that answers again: from here on its cluster would forget a node that runs.
func (o *Operations) stillLost(ctx context.Context, in operation.Request) error {
	if !isLost(in) {
		return nil
	}
	well := fleet.Advicef("see how it does: %s. To have it leave in good order: %s", fleet.Command("cluster health", in.Cluster.Name), fleet.Command("server leave", in.Server.Name))
	return o.goesAsSaid(ctx, in.Server, true, well, fleet.Advice{})
}

// unasked says what may become of a lost server, of which nothing is asked.
func unasked(s fleet.Server) string {
	text := "Its Talos does not answer, so nothing on it is deleted. If it still runs, so do its pods, while Kubernetes starts them on other nodes: two may write to the same data. "
	if s.Assignment.Role == fleet.ControlPlane {
		text += "It must never start from its disks again: it has the old etcd."
	} else {
		text += "If it comes back, it joins the cluster again."
	}
	if s.Provider != fleet.Manual {
		text += fmt.Sprintf(" To be sure, switch it off first: %s.", fleet.Command("server power", s.Name, "off"))
	}
	return text
}

package operation

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Recognise looks whether Talos answers on a server as a node of the cluster it is assigned to, though by our records it is none,
// and notes what it finds: an install would wipe a node that works. heard says that anything answered there; who is silent keeps
// what was noted of it.
func (o *Runner) Recognise(ctx context.Context, s fleet.Server) (heard bool, err error) {
	if s.State != fleet.Known || !s.Assignment.Assigned() || s.Address() == "" {
		return true, nil
	}
	door := o.Door(ctx, s)
	if door.Shut != nil {
		return errors.Is(door.Shut, syscall.ECONNREFUSED), nil // another system runs, or Talos restarts its API
	}
	why := ""
	if door.Configured {
		cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
		if err != nil {
			return true, err
		}
		n, err := o.AskNode(ctx, &cluster, s)
		switch {
		case err == nil && CheckSerial(s, n.Serial) != nil:
			return false, nil // its address has moved to another server since the last sync
		case err == nil:
			why = fleet.UnadoptedReason(n.Hostname)
		case !talos.Foreign(err):
			return true, nil // it is busy with itself: it may be a node
		}
	}

	if why == s.StateReason || why == "" && !s.IsUnadopted() {
		return true, nil
	}
	if err := o.Store.SetStateWhy(ctx, s.ID, fleet.Known, fleet.Known, why); err != nil || why == "" {
		if fleet.KindOf(err) == fleet.Conflict {
			err = nil // an operation was faster
		}
		return true, err
	}
	return true, o.Audit(ctx, "talos-manager", "server.runs-already", "server", s.ID, s.Name+": "+why)
}

// RunsAsNode says whether the server runs Talos with its cluster's certificates, whatever our records say.
func (o *Runner) RunsAsNode(ctx context.Context, s fleet.Server) bool {
	node, err := o.OwnNode(ctx, s)
	if err != nil {
		return false
	}
	defer node.Close()
	return talos.Look(ctx, func(ctx context.Context) error {
		id, err := node.Identity(ctx)
		if err == nil && id.UUID != s.NodeUUID() {
			return fleet.Errorf(fleet.Refused, "another machine answers")
		}
		return err
	}) == nil
}

// RunningNode is what a node says of itself.
type RunningNode struct {
	talos.Identity
	Talos          string // v1.14.1; "" if it did not answer
	Role           fleet.Role
	KubernetesName string // "" while Talos has chosen none
}

// AskNode asks whoever answers at a server's address with the certificates of a cluster.
func (o *Runner) AskNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (n RunningNode, err error) {
	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		return n, err
	}
	defer node.Close()

	err = talos.Look(ctx, func(ctx context.Context) error {
		version, err := node.Version(ctx)
		if err != nil {
			return err
		}
		if n.Identity, err = node.Identity(ctx); err != nil {
			return err
		}
		if n.KubernetesName, err = node.KubernetesName(ctx); err != nil {
			return err
		}
		services, err := node.Services(ctx)
		if err != nil {
			return err
		}
		n.Talos, n.Role = version.Tag, fleet.Worker
		if slices.ContainsFunc(services, func(s talos.Service) bool { return s.ID == "etcd" }) {
			n.Role = fleet.ControlPlane
		}
		return nil
	})

	return n, err
}

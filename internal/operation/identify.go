package operation

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// DetectUnadoptedNode checks whether a server already runs as a node of its assigned cluster although the records say otherwise,
// and records the result: an install would wipe a working node. answered reports whether anything responded. An unreachable
// server keeps its previous record.
func (r *Runner) DetectUnadoptedNode(ctx context.Context, s fleet.Server) (answered bool, err error) {
	if s.State != fleet.Known || !s.Assignment.Assigned() || s.Address() == "" {
		return true, nil
	}
	probe := r.Prober.Talos(ctx, s)
	if probe.Err != nil && !r.WaitsForConfig(ctx, s, probe) {
		return errors.Is(probe.Err, syscall.ECONNREFUSED), nil // another OS runs, or Talos is restarting its API
	}
	why := ""
	if probe.Configured {
		cluster, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
		if err != nil {
			return true, err
		}
		n, err := r.IdentifyNode(ctx, &cluster, s)
		switch {
		case err == nil && CheckSerial(s, n.Serial) != nil:
			return false, nil // the address has moved to another server since the last sync
		case err == nil:
			if install, err := r.FindUnjoinedInstall(ctx, s); err != nil || install != "" {
				return true, err // it is no node, and the mark would block the retry of its install
			}
			why = fleet.UnadoptedReason(n.Hostname)
		case !talos.IsUnknownCA(err):
			return true, nil // Talos is busy; it may be a node
		}
	}

	if why == s.StateReason || why == "" && !s.IsUnadopted() && !s.IsImportedOnly() {
		return true, nil
	}
	if err := r.Store.SetStateWithReason(ctx, s.ID, fleet.Known, fleet.Known, why); err != nil || why == "" {
		if fleet.KindOf(err) == fleet.Conflict {
			err = nil // an operation changed the state first
		}
		return true, err
	}
	return true, r.Audit(ctx, "talos-manager", "server.runs-already", "server", s.ID, s.Name+": "+why)
}

// WaitsForConfig reports whether a server is up without Talos' API, and has asked the manager for a machine config. A wiped node
// with talos.config=URL behaves so. Either fact alone proves nothing: a pod can send the request, and a booting node opens its API late.
func (r *Runner) WaitsForConfig(ctx context.Context, s fleet.Server, handshake probe.Handshake) bool {
	if !errors.Is(handshake.Err, syscall.ECONNREFUSED) {
		return false
	}
	at, err := r.Store.UnansweredConfigRequest(ctx, s, r.Now())
	return err == nil && !at.IsZero()
}

// RunsAsNode reports whether the server runs Talos with its cluster's certificates, regardless of the records.
func (r *Runner) RunsAsNode(ctx context.Context, s fleet.Server) bool {
	return r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) error {
		id, err := node.Identity(ctx)
		if err == nil && id.UUID != s.NodeUUID() {
			return fleet.Errorf(fleet.Refused, "a different machine responds")
		}
		return err
	}) == nil
}

// RunningNode is the identity, version and role that a node reports.
type RunningNode struct {
	talos.Identity
	Talos          string // such as v1.14.1; "" if the node did not answer
	Role           fleet.Role
	KubernetesName string // "" until Talos has chosen one
}

// IdentifyNode queries the machine at the server's address, using the cluster's certificates.
func (r *Runner) IdentifyNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (n RunningNode, err error) {
	node, err := r.ConnectWith(ctx, cluster, s)
	if err != nil {
		return n, err
	}
	defer node.Close()
	err = r.Prober.Series(ctx, node, func(ctx context.Context, version talos.Version) (err error) {
		if n.Identity, err = node.Identity(ctx); err != nil {
			return err
		}
		if n.KubernetesName, err = node.KubernetesNodeName(ctx); err != nil {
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

package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// checkNoLiveNode refuses to install over a node that was created externally, or that came up after its install had stopped. It
// probes the server now, because the records may be stale.
func (o *Operations) checkNoLiveNode(ctx context.Context, s fleet.Server) error {
	runs := fleet.ProbeNo
	if s.State == fleet.Broken {
		runs = o.hasJoined(ctx, s)
	}
	if runs == fleet.ProbeUnknown {
		return mayBeNodeError(s)
	}
	if runs == fleet.ProbeYes {
		if o.RunsStandalone(ctx, s) { // it never joined, so it has no data of the cluster
			return nil
		}
		return fleet.Errorf(fleet.Refused, "server %s is running as a node of its cluster, although its install stopped; another install would wipe it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("adopt it: %s. To reinstall it anyway, wipe it afterward: %s", fleet.Command("server adopt", s.Ref()), fleet.Command("server reset", s.Ref()))
	}
	if s.WasNode() {
		return nil
	}
	answered, err := o.DetectUnadoptedNode(ctx, s)
	if err != nil {
		return err
	}
	// Without an answer from Kubernetes either, this may be a disaster recovery, which must go on.
	if !answered && s.Power != fleet.PowerOff && o.isReadyInItsCluster(ctx, s) == fleet.ProbeYes {
		return unadoptedNodeError(s)
	}
	if s, err = o.Store.Server(ctx, s.ID); err != nil {
		return err
	}
	return o.checkInstallable(s)
}

// hasJoined probes whether a server whose install has stopped runs as a node after all. If Talos is unreachable, Kubernetes decides.
func (o *Operations) hasJoined(ctx context.Context, s fleet.Server) fleet.ProbeResult {
	if o.RunsAsNode(ctx, s) {
		return fleet.ProbeYes
	}
	listed := o.isReadyInItsCluster(ctx, s)
	if listed == fleet.ProbeNo || operation.RunsConfiguredTalos(ctx, o.Runner, s) == fleet.ProbeNo {
		return fleet.ProbeNo
	}
	return listed
}

func (o *Operations) isReadyInItsCluster(ctx context.Context, s fleet.Server) fleet.ProbeResult {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return fleet.ProbeUnknown
	}
	return operation.IsReadyIn(ctx, o.Runner, c, s)
}

func mayBeNodeError(s fleet.Server) error {
	return fleet.Errorf(fleet.Refused, "neither server %s nor Kubernetes answers: it may have joined its cluster, "+
		"and another install would wipe it", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("check whether a firewall blocks the manager. If the server hangs, power it off first: %s",
			fleet.Command("server power", s.Ref(), "off"))
}

// serverToInstall reads a server. If it is marked as a running node that is not taken over, it is probed again, because it may have
// been wiped since.
func (o *Operations) serverToInstall(ctx context.Context, ref string) (fleet.Server, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil || !s.IsUnadopted() {
		return s, err
	}
	if _, err := o.DetectUnadoptedNode(ctx, s); err != nil {
		return s, err
	}
	return o.Store.Server(ctx, s.ID)
}

// checkNotAwaitingRetry refuses a new install of a manually added server whose last one left it standalone. The new one could only
// wait for a rescue system, and the last one could no longer be retried.
func (o *Operations) checkNotAwaitingRetry(ctx context.Context, s fleet.Server) error {
	if s.Provider != fleet.Manual || s.State != fleet.Broken {
		return nil
	}
	id, err := o.FindUnjoinedInstall(ctx, s)
	if err != nil || id == "" {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s runs Talos, and its install stopped before it joined its cluster", s.Name).
		WithHint("continue that install: %s. To start over, boot its rescue system first", fleet.Command("operation retry", id))
}

func unadoptedNodeError(s fleet.Server) error {
	return fleet.Errorf(fleet.Refused, "server %s is already a Talos node of its cluster that this manager did not install", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
		WithHint("adopt it: %s. To reinstall it anyway, detach it from its cluster afterward", fleet.Command("server adopt", s.Ref()))
}

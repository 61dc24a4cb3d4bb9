package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// checkNoLiveNode refuses to install over a node that was created externally, or that came up after its install had stopped. It
// probes the server now, because the records may be stale.
func (o *Operations) checkNoLiveNode(ctx context.Context, s fleet.Server) error {
	if s.State == fleet.Broken && o.RunsAsNode(ctx, s) {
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
	if _, err := o.DetectUnadoptedNode(ctx, s); err != nil {
		return err
	}
	s, err := o.Store.Server(ctx, s.ID)
	if err != nil {
		return err
	}
	return o.checkInstallable(s)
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

package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// unadoptedProbeInterval is how often a server is probed for a node that we did not install.
	unadoptedProbeInterval = 10 * time.Minute
	// maxSilentAssigned is how many newly assigned servers in a row may be silent before further assignments skip the probe.
	maxSilentAssigned = 3
)

// FindUnadoptedNodes checks whether servers that are assigned but not installed already run as nodes of their clusters. Hundreds
// may be waiting for an install, so it probes each only occasionally, and a few at a time.
func (r *Reconciler) FindUnadoptedNodes(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	var due []fleet.Server
	for _, c := range clusters {
		servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: []fleet.State{fleet.Known}, WithoutFacts: true})
		if err != nil {
			return err
		}
		for _, s := range servers {
			if r.claimUnadoptedProbeIfDue(s.ID) {
				due = append(due, s)
			}
		}
	}

	errs := make([]error, len(due))
	slots := make(chan struct{}, maxParallelProbes)
	var wg panics.WaitGroup
	for i, s := range due {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			_, errs[i] = r.Operations.DetectUnadoptedNode(ctx, s)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// claimUnadoptedProbeIfDue reports whether a server is due for a probe and, if so, records that it is probed now.
func (r *Reconciler) claimUnadoptedProbeIfDue(serverID string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.Now()
	if at, probed := r.lastUnadoptedProbe[serverID]; probed && now.Sub(at) < unadoptedProbeInterval && !at.After(now) {
		return false
	}
	if r.lastUnadoptedProbe == nil {
		r.lastUnadoptedProbe = map[string]time.Time{}
	}
	r.lastUnadoptedProbe[serverID] = now
	return true
}

// ProbeNewlyAssigned probes a server that was just assigned and returns its updated record. After several silent servers in a row, it
// leaves the probe to the next round.
func (r *Reconciler) ProbeNewlyAssigned(ctx context.Context, s fleet.Server) fleet.Server {
	r.mu.Lock()
	skip := r.silentAssignedCount >= maxSilentAssigned && r.Now().Sub(r.silentAssignedAt) < time.Minute
	delete(r.lastUnadoptedProbe, s.ID)
	r.mu.Unlock()
	if skip || !r.claimUnadoptedProbeIfDue(s.ID) {
		return s
	}
	answered, err := r.Operations.DetectUnadoptedNode(ctx, s)
	if err != nil {
		r.Log.Warn("cannot tell whether a server already runs as a node", "server", s.ID, "error", err)
		return s
	}
	r.mu.Lock()
	if r.silentAssignedCount, r.silentAssignedAt = r.silentAssignedCount+1, r.Now(); answered {
		r.silentAssignedCount = 0
	}
	r.mu.Unlock()
	if updated, err := r.Store.Server(ctx, s.ID); err == nil {
		return updated
	}
	return s
}

// markFirstNodesReady finds Ready nodes in a cluster that had none: they were taken over while Kubernetes was down, or came up
// after their installs had stopped.
func (r *Reconciler) markFirstNodesReady(ctx context.Context, c fleet.Cluster) error {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: lateJoinStates, IncludeMissing: true})
	runs := make([]bool, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		runs[i] = servers[i].State == fleet.Configured || r.Operations.RunsAsNode(ctx, servers[i])
	})
	if err != nil || !slices.Contains(runs, true) {
		return err
	}
	k, nodes, err := r.connectAndListNodes(ctx, c)
	if err != nil {
		return err
	}
	defer k.Close()
	byName := lists.KeyBy(nodes, func(node kube.Node) string { return node.Name })
	return r.markLateJoinersReady(ctx, c, byName)
}

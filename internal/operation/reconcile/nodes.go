package reconcile

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ReconcileNodes compares the nodes of every bootstrapped cluster with our servers. It records which are Ready, applies the
// rules, and approves the kubelets' serving certificates.
func (r *Reconciler) ReconcileNodes(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(clusters))
	var wg panics.WaitGroup
	for i, c := range clusters {
		if c.BootstrappedAt.IsZero() {
			continue
		}
		wg.Go(func() { // an unreachable cluster must not delay the others
			defer r.takeTurn(ctx)()
			if err := r.reconcileClusterNodes(ctx, c.ID, periodic); err != nil {
				errs[i] = fleet.Errorf(fleet.KindOf(err), "cluster %s: %w", c.Name, err).WithHint("%s", fleet.AdviceOf(err))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// trigger is why a cluster is checked.
type trigger int

const (
	periodic trigger = iota
	// onRequest does not count toward maxFailedRounds. Otherwise people who reload a page could turn a restart into an outage.
	onRequest
)

// minStateLifetime is the shortest time after a check until the state of a cluster is stale.
const minStateLifetime = 5 * time.Minute

func (r *Reconciler) reconcileClusterNodes(ctx context.Context, clusterID string, why trigger) error {
	_, err := runTask(ctx, r, "nodes "+clusterID, why, func() (struct{}, error) {
		began := time.Now()
		err := r.updateNodes(ctx, clusterID, why) // a cluster that is down is an error, and a result too
		validFor := max(minStateLifetime, maxFailedRounds*r.CheckInterval)
		return struct{}{}, errors.Join(err, r.Store.MarkChecked(ctx, clusterID, time.Since(began), validFor))
	})
	return err
}

// updateTimeout limits the calls to a cluster in one round, besides the wait for silent nodes.
const updateTimeout = probe.Limit(15 * time.Second)

func (r *Reconciler) updateNodes(ctx context.Context, clusterID string, why trigger) error {
	c, err := r.Store.Cluster(ctx, clusterID) // the previous run may have changed its health
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, r.Operations.Prober.Timeout(updateTimeout)+silenceTimeout)
	defer cancel()
	servers, err := r.Store.Servers(ctx, store.ServerFilter{
		ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true,
		States: []fleet.State{fleet.Ready, fleet.Unhealthy},
	})
	if err != nil {
		return err
	}

	if len(servers) == 0 {
		return r.markFirstNodesReady(ctx, c)
	}
	var members etcd.View
	var wg panics.WaitGroup
	wg.Go(func() { members = r.inspectEtcd(ctx, c, servers) })
	k, nodes, err := r.connectAndListNodes(ctx, c)
	wg.Wait()
	recordErr := errors.Join(r.recordClusterHealth(ctx, c, servers, members, nodes, err, why),
		r.clearLostRecords(context.WithoutCancel(ctx), c, servers, members))
	if err != nil {
		return errors.Join(err, recordErr, r.handleAPIDown(context.WithoutCancel(ctx), c, servers))
	}
	defer k.Close()
	byName := lists.KeyBy(nodes, func(n kube.Node) string { return n.Name })

	silent := r.silentServers(ctx, k, servers, byName)
	errs := []error{
		recordErr, r.markLateJoinersReady(ctx, c, byName), r.releaseStaleCordons(ctx, c, k, nodes), r.deleteRestoredNodes(ctx, c, k, nodes, servers),
		r.recordVersions(ctx, c, servers, byName), health.ApproveServingRequests(ctx, r.Operations, k, c), r.Operations.KeepRoles(ctx, k, c.ID),
		r.releaseStaleExclusions(ctx, k, nodes), returnToService(ctx, k, nodes), r.Operations.SetProviderIDs(ctx, k, c.ID, nodes...),
	}
	rules, err := r.Store.Rules(ctx, c.ID)
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	var down []notReadyServer
	for _, s := range servers {
		n := byName[s.Hostname()]
		if reason := notReadyReason(s, n, silent[s.ID]); reason != "" {
			down = append(down, notReadyServer{Server: s, reason: reason})
			if n.Name != "" { // its taints must be there before it is Ready
				errs = append(errs, r.applyRules(ctx, k, s, n, rules))
			}
			continue
		}
		errs = append(errs, r.updateReadyServer(ctx, s), r.applyRules(ctx, k, s, n, rules))
	}

	return errors.Join(append(errs, r.markNotReady(ctx, down))...)
}

// notReadyReason returns why a server's node is not Ready, or "". talosErr is set if its Talos has stopped answering.
func notReadyReason(s fleet.Server, n kube.Node, talosErr error) string {
	switch {
	case talosErr != nil:
		return "its Talos API is unreachable: " + talosErr.Error()
	case n.Name == "":
		return "its node " + s.Hostname() + " no longer exists"
	case !n.Ready:
		return n.Reason
	}
	return ""
}

// connectAndListNodes opens a cluster, lists its nodes and records its Kubernetes version. The caller must close the client.
func (r *Reconciler) connectAndListNodes(ctx context.Context, c fleet.Cluster) (*kube.Cluster, []kube.Node, error) {
	k, err := r.Operations.Kubernetes(ctx, c.ID)
	if err != nil {
		return nil, nil, err
	}
	version, err := k.Version(ctx)
	if err != nil {
		k.Close()
		return nil, nil, err
	}
	nodes, err := k.Nodes(ctx)
	if err != nil {
		k.Close()
		return nil, nil, err
	}
	if err := r.Operations.RecordKubernetesVersion(ctx, c.ID, version); err != nil {
		k.Close()
		return nil, nil, err
	}
	return k, nodes, nil
}

// recordVersions stores the versions that each node runs, and the cluster's Talos version once all nodes agree.
func (r *Reconciler) recordVersions(ctx context.Context, c fleet.Cluster, servers []fleet.Server, byName map[string]kube.Node) error {
	var errs []error
	talosVersions := map[string]bool{}
	for _, s := range servers {
		n := byName[s.Hostname()]
		if r.hasStaleTalosVersion(ctx, s, n) {
			talosVersions[s.TalosVersion] = true
			continue
		}
		if n.TalosVersion != "" && (n.TalosVersion != s.TalosVersion || n.Version != s.KubernetesVersion) {
			errs = append(errs, r.Store.SetNodeVersions(ctx, s.ID, n.TalosVersion, n.Version))
		}
	}

	for _, n := range byName {
		if n.TalosVersion != "" { // nodes may run another system
			talosVersions[n.TalosVersion] = true
		}
	}
	if len(talosVersions) == 1 {
		for version := range talosVersions {
			errs = append(errs, r.Operations.RecordTalosVersion(ctx, c.ID, version))
		}
	}
	return errors.Join(errs...)
}

// hasStaleTalosVersion reports whether a Node names an older Talos than our record, and Talos does not confirm it. Restoring an
// etcd snapshot brings back old kubelet reports.
func (r *Reconciler) hasStaleTalosVersion(ctx context.Context, s fleet.Server, n kube.Node) bool {
	if !fleet.IsOlder(n.TalosVersion, s.TalosVersion) {
		return false
	}
	if !n.Ready {
		return true
	}
	b, err := r.Operations.BootInfo(ctx, s)
	return err != nil || b.Tag != n.TalosVersion
}

// maxFailedRounds is the number of failed rounds in a row after which a component counts as down. Fewer may be an API restart or
// a network glitch.
const maxFailedRounds = 3

// handleAPIDown updates the servers of a cluster whose Kubernetes API does not answer. Servers whose Talos is silent too become
// Unhealthy at once, and the others after some rounds.
func (r *Reconciler) handleAPIDown(ctx context.Context, c fleet.Cluster, servers []fleet.Server) error {
	silent := r.silentServersWithoutAPI(ctx, servers)
	var down []notReadyServer
	for _, s := range servers {
		switch {
		case silent[s.ID] != nil:
			down = append(down, notReadyServer{Server: s, reason: notReadyReason(s, kube.Node{}, silent[s.ID])})
		case r.isComponentDown(c.ID, componentAPI):
			down = append(down, notReadyServer{Server: s, reason: "the Kubernetes API of " + c.Name + " is unreachable"})
		}
	}
	return r.markNotReady(ctx, down)
}

// updateReadyServer updates the record of a server whose node is Ready.
func (r *Reconciler) updateReadyServer(ctx context.Context, s fleet.Server) error {
	if s.State != fleet.Ready && s.Power != fleet.PowerOn && s.Provider != fleet.Manual { // Robot's listings do not include the power state
		if err := r.Operations.RecordPower(ctx, s, fleet.PowerOn); err != nil {
			return err
		}
	}
	return r.setStateAndAudit(ctx, s, fleet.Ready, "")
}

// setStateAndAudit stores a server's state and reason, and writes an event if the state has changed.
func (r *Reconciler) setStateAndAudit(ctx context.Context, s fleet.Server, state fleet.State, reason string) error {
	changed, err := r.setState(ctx, s, state, reason)
	if !changed || err != nil {
		return err
	}
	return r.auditState(ctx, s, state, reason)
}

// setState stores a server's state and reason without an event, and reports whether the state has changed.
func (r *Reconciler) setState(ctx context.Context, s fleet.Server, state fleet.State, reason string) (changed bool, err error) {
	if s.State == state && s.StateReason == reason {
		return false, nil
	}
	err = r.Store.SetStateWithReason(ctx, s.ID, s.State, state, reason)
	if fleet.KindOf(err) == fleet.Conflict {
		return false, nil // an operation was faster
	}
	if changed = err == nil && s.State != state; changed {
		r.advanceCheckup(s.Assignment.ClusterID)
	}
	return changed, err
}

func (r *Reconciler) auditState(ctx context.Context, s fleet.Server, state fleet.State, reason string) error {
	text := s.Name + " is " + string(state)
	if reason != "" {
		text += ": " + reason
	}
	return r.Store.Audit(ctx, "talos-manager", "server."+string(state), "server", s.ID, text)
}

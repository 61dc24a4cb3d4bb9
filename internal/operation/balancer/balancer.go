// Package balancer keeps the targets of a cluster's Hetzner Cloud load balancer in sync with the control planes whose
// Kubernetes API is reachable. Package reconcile calls Keep periodically. Operations call Leave before they take a
// control plane down, and Update after they have added or removed one.
//
// Besides targets, it changes only an outdated health check: it never creates or deletes a load balancer.
package balancer

import (
	"context"
	"maps"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// A load balancer is read at once when its targets must change, and otherwise at these intervals.
	balancerCheckInterval   = 5 * time.Minute
	balancerRecheckInterval = time.Minute // while something is wrong

	// targetGrace is how long a control plane may be silent and stay a target. The balancer's own check bridges a restart.
	targetGrace = 2 * time.Minute

	balancerActor = "talos-manager"
)

// Keep keeps the targets of a cluster's load balancer, if it has one, to the control planes whose API answers. The error is
// fleet.Conflict if somebody else is doing so.
func Keep(ctx context.Context, r *operation.Runner, clusterID string) error {
	return keepBalancer(ctx, r, clusterID, nil)
}

// Leave takes a control plane out of its cluster's load balancer, and keeps it out until the operation ends. It does nothing
// for other servers, and leaves the last target that works. A failure is only logged: the balancer's own check follows soon.
func Leave(ctx context.Context, r *operation.Runner, run *workflow.Run, s fleet.Server) {
	if s.Assignment.Role != fleet.ControlPlane {
		return
	}
	keepBalancerFor(ctx, r, run, s.Assignment.ClusterID, map[string]string{s.ID: run.Operation().ID})
}

// Update is Keep for an operation that has brought up a control plane. A failure is only logged.
func Update(ctx context.Context, r *operation.Runner, run *workflow.Run, clusterID string) {
	keepBalancerFor(ctx, r, run, clusterID, nil)
}

func keepBalancerFor(ctx context.Context, r *operation.Runner, run *workflow.Run, clusterID string, hold map[string]string) {
	const maxTries = 5
	var err error
	for range maxTries { // after a conflict, the next try starts from what the other one has stored
		if err = keepBalancer(ctx, r, clusterID, hold); fleet.KindOf(err) != fleet.Conflict {
			break
		}
	}
	if err != nil {
		run.Warn(ctx, "the load balancer may briefly have the wrong targets: %v", err)
	}
}

// balancerRound is one look at a cluster's load balancer.
type balancerRound struct {
	*operation.Runner
	cluster fleet.Cluster
	status  fleet.BalancerStatus
	planes  []fleet.Server
	answers map[string]bool // by server ID
}

func keepBalancer(ctx context.Context, r *operation.Runner, clusterID string, hold map[string]string) error {
	c, err := r.Store.Cluster(ctx, clusterID)
	if err != nil || c.Cloud.Balancer.ID == "" {
		return err
	}
	stored := c.BalancerStatus()
	b := balancerRound{Runner: r, cluster: c, status: stored}
	b.status.Targets = slices.Clone(stored.Targets)
	if b.status.Held, err = activeHolds(ctx, r, stored.Held, hold); err != nil {
		return err
	}
	if b.planes, err = r.Store.ControlPlanes(ctx, c, fleet.NodeStates...); err != nil {
		return err
	}
	b.probe(ctx)

	if len(hold) > 0 || b.isDue() {
		b.status.CheckedAt = r.Now()
		if err := b.save(ctx); err != nil { // only one replica gets past this
			return err
		}
		return b.update(ctx)
	}
	if reflect.DeepEqual(b.status, stored) {
		return nil
	}
	return b.save(ctx)
}

func (b *balancerRound) save(ctx context.Context) error {
	return b.Store.SetBalancerStatus(ctx, b.cluster.ID, &b.status)
}

// activeHolds returns the stored holds whose operations have not ended, and the added ones.
func activeHolds(ctx context.Context, r *operation.Runner, stored, added map[string]string) (map[string]string, error) {
	all := map[string]string{}
	for serverID, id := range stored {
		op, err := r.Store.Operation(ctx, id)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return nil, err
		}
		if err == nil && !op.State.IsFinal() {
			all[serverID] = id
		}
	}
	if maps.Copy(all, added); len(all) == 0 {
		return nil, nil
	}
	return all, nil
}

// probe queries each control plane's API, and records when a target fell silent. If none answers, the silence is not
// counted, because the manager itself may be cut off.
func (b *balancerRound) probe(ctx context.Context) {
	b.answers = map[string]bool{}
	var mu sync.Mutex
	var wg panics.WaitGroup
	for _, s := range b.planes {
		if s.IsLost() || b.cluster.BootstrappedAt.IsZero() && b.cluster.BootstrapServerID == "" {
			continue
		}
		wg.Go(func() {
			if b.isReady(ctx, s) {
				mu.Lock()
				defer mu.Unlock()
				b.answers[s.ID] = true
			}
		})
	}
	wg.Wait()

	for i, t := range b.status.Targets {
		if b.answers[t.ServerID] || len(b.answers) == 0 {
			b.status.Targets[i].SilentSince = time.Time{}
		} else if t.SilentSince.IsZero() {
			b.status.Targets[i].SilentSince = b.Now()
		}
	}
}

func (b *balancerRound) isReady(ctx context.Context, s fleet.Server) bool {
	k, err := b.KubernetesAt(ctx, b.cluster, "https://"+net.JoinHostPort(s.Address(), operation.APIPort))
	if err != nil {
		return false
	}
	defer k.Close()
	return b.Prober.Query(ctx, k.CheckReady) == nil
}

// isDue reports whether the provider must be asked. After a failure it is not asked again at once.
func (b *balancerRound) isDue() bool {
	age := b.Now().Sub(b.status.CheckedAt)
	switch {
	case b.status.Health.Failing():
	case len(b.missing())+len(b.surplus()) > 0:
		return true
	case !slices.ContainsFunc(b.status.Targets, func(t fleet.BalancerTarget) bool { return t.Health != fleet.TargetHealthy }):
		return age >= b.Paced(balancerCheckInterval)
	}
	return age >= b.Paced(balancerRecheckInterval)
}

func (b *balancerRound) isFit(serverID string) bool {
	return b.answers[serverID] && b.status.Held[serverID] == ""
}

// missing returns the control planes that should be targets, and are not known to be. A balancer sends requests to a new target
// before it has checked it.
func (b *balancerRound) missing() []fleet.Server {
	return slices.DeleteFunc(slices.Clone(b.planes), func(s fleet.Server) bool {
		return !b.isFit(s.ID) || slices.ContainsFunc(b.status.Targets, func(t fleet.BalancerTarget) bool { return t.ServerID == s.ID && t.Health != "" })
	})
}

// surplus returns the targets to remove: none unless one stays that works for both the manager and the balancer.
func (b *balancerRound) surplus() []fleet.BalancerTarget {
	if !slices.ContainsFunc(b.status.Targets, func(t fleet.BalancerTarget) bool { return b.isFit(t.ServerID) && t.Health == fleet.TargetHealthy }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.status.Targets), func(t fleet.BalancerTarget) bool { return b.reasonToRemove(t) == "" })
}

func (b *balancerRound) reasonToRemove(t fleet.BalancerTarget) string {
	switch {
	case !slices.ContainsFunc(b.planes, func(s fleet.Server) bool { return s.ID == t.ServerID }):
		return "it is no longer a control plane"
	case b.status.Held[t.ServerID] != "":
		return "it is going down"
	case !t.SilentSince.IsZero() && b.Now().Sub(t.SilentSince) >= b.Paced(targetGrace):
		return "its API server is unreachable, or has no etcd"
	}
	return ""
}

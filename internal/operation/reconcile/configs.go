package reconcile

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	compareInterval      = 15 * time.Minute // for a node whose settings do not change
	maxComparesPerRound  = 64
	maxParallelCompares  = 8
	compareRetryInterval = time.Minute // after a failure, or while settings wait for a reboot
)

// comparison records which config a node was last compared with, and when the next comparison is due.
type comparison struct {
	configHash string
	at, due    time.Time
}

// CompareConfigs records which nodes' machine configs and images have drifted from the settings. It queries a node when its
// settings change, and otherwise periodically. It applies nothing.
func (r *Reconciler) CompareConfigs(ctx context.Context) error {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates, IncludeMissing: true})
	if err != nil {
		return err
	}
	return errors.Join(r.Operations.Renderer.RecordImageDrift(ctx, servers), r.compareConfigs(ctx, servers, r.claimComparisonIfDue))
}

// compareDriftedConfigs compares the nodes of a cluster that are recorded as drifted or as waiting for a reboot. Nodes that only
// lack their image come last, because a round compares a limited number.
func (r *Reconciler) compareDriftedConfigs(ctx context.Context, clusterID string) error {
	var servers []fleet.Server
	for _, filter := range []store.ServerFilter{{ConfigDiffers: true}, {Problem: fleet.ProblemReboot}, {Problem: fleet.ProblemConfig}} {
		filter.ClusterID, filter.Limit, filter.IncludeMissing = clusterID, maxComparesPerRound, true
		found, err := r.Store.Servers(ctx, filter)
		if err != nil {
			return err
		}
		servers = append(servers, slices.DeleteFunc(found, func(s fleet.Server) bool {
			return slices.ContainsFunc(servers, func(earlier fleet.Server) bool { return earlier.ID == s.ID })
		})...)
	}
	return r.compareConfigs(ctx, servers, func(fleet.Server, patches.ServerConfig) bool { return true })
}

// compareConfigs compares the servers that are due. A node that an operation is changing is due as soon as that has ended,
// because a comparison in between would record a drift that is not there afterwards.
func (r *Reconciler) compareConfigs(ctx context.Context, servers []fleet.Server, isDue func(fleet.Server, patches.ServerConfig) bool) error {
	if len(servers) == 0 {
		return nil
	}
	work, err := r.loadWork(ctx, r.Now())
	if err != nil {
		return err
	}

	var wg panics.WaitGroup
	slots, left := make(chan struct{}, maxParallelCompares), maxComparesPerRound
	for _, s := range servers {
		if work.isBusy(s.ID) || work.reconfiguring[s.Assignment.ClusterID] {
			r.forgetComparison(s)
			continue
		}
		if !s.Assignment.Assigned() || s.Assignment.Draft || left == 0 || ctx.Err() != nil {
			continue
		}
		rendered, err := r.Operations.Renderer.MachineConfig(ctx, s)
		if err != nil || !isDue(s, rendered) {
			continue // render errors are reported elsewhere
		}
		left--
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			err := r.Operations.RecordConfigDrift(ctx, s, rendered)
			if err == nil {
				return
			}
			r.scheduleCompareRetry(s)
			if fleet.KindOf(err) != fleet.Unavailable && ctx.Err() == nil {
				r.Log.Warn("cannot read the running config of a node", "server", s.ID, "error", talos.ErrorText(err))
			}
		})
	}
	wg.Wait()
	return ctx.Err()
}

// claimComparisonIfDue reports whether a node is due for a comparison and, if so, schedules the next one with jitter.
func (r *Reconciler) claimComparisonIfDue(s fleet.Server, rendered patches.ServerConfig) bool {
	hash, now := rendered.Hash()+s.TalosVersion, r.Now() // an upgrade by other means may have changed the image
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.comparisons[s.ID]
	soon := s.PendingReboot.IsPending() && now.Sub(last.at) >= compareRetryInterval // it may have rebooted
	if known && last.configHash == hash && !soon && now.Before(last.due) && last.due.Sub(now) <= 2*compareInterval {
		return false
	}
	if r.comparisons == nil {
		r.comparisons = map[string]comparison{}
	}
	r.comparisons[s.ID] = comparison{hash, now, now.Add(compareInterval/2 + rand.N(compareInterval))}
	return true
}

func (r *Reconciler) scheduleCompareRetry(s fleet.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, known := r.comparisons[s.ID]; known {
		last.due = r.Now().Add(compareRetryInterval)
		r.comparisons[s.ID] = last
	}
}

func (r *Reconciler) forgetComparison(s fleet.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.comparisons, s.ID)
}

package reconcile

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

const (
	comparedEvery  = 15 * time.Minute // a node whose settings stay as they are
	comparedARound = 64               // nodes at most
	comparedAtOnce = 8
	waitingEvery   = time.Minute // a node of which settings wait for its reboot
)

// compared is with which config a node was compared last, and when that is due again.
type compared struct {
	with    string // its hash
	at, due time.Time
}

// CompareConfigs notes which nodes run another machine config than the settings make. A node is asked when its settings have changed, and
// else once in a while. Nothing is applied.
func (r *Reconciler) CompareConfigs(ctx context.Context) error {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates})
	if err != nil {
		return err
	}
	var all sync.WaitGroup
	turns, left := make(chan struct{}, comparedAtOnce), comparedARound
	for _, s := range servers {
		if !s.Assignment.Assigned() || s.Assignment.Draft || left == 0 || ctx.Err() != nil {
			continue
		}
		made, err := r.Operations.Renderer.MachineConfig(ctx, s)
		if err != nil || !r.compareDue(s, made) {
			continue // that its config cannot be made is told elsewhere
		}
		left--
		turns <- struct{}{}
		all.Go(func() {
			defer func() { <-turns }()
			err := r.Operations.RecordConfigDrift(ctx, s, made)
			if err == nil {
				return
			}
			r.compareSoon(s)
			if fleet.KindOf(err) != fleet.Unavailable && ctx.Err() == nil {
				r.Log.Warn("not known what a node runs", "server", s.ID, "error", talos.ErrorText(err))
			}
		})
	}
	all.Wait()
	return ctx.Err()
}

// compareDue says whether a node is to be asked now, and notes that it is. The next time is not the same for all.
func (r *Reconciler) compareDue(s fleet.Server, made patches.ServerConfig) bool {
	with, now := made.Hash(), r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.compared[s.ID]
	soon := s.PendingReboot.Any() && now.Sub(last.at) >= waitingEvery // it may have rebooted
	if known && last.with == with && !soon && now.Before(last.due) && last.due.Sub(now) <= 2*comparedEvery {
		return false
	}
	if r.compared == nil {
		r.compared = map[string]compared{}
	}
	r.compared[s.ID] = compared{with, now, now.Add(comparedEvery/2 + rand.N(comparedEvery))}
	return true
}

// compareSoon has a node asked again that did not say what it runs.
func (r *Reconciler) compareSoon(s fleet.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.compared[s.ID]
	last.due = r.Now().Add(waitingEvery)
	r.compared[s.ID] = last
}

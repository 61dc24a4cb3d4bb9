package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/talos"
)

const (
	// darkFor is how long Talos has to be silent until it counts. It restarts its API within 10 s (recorded), as for a new
	// certificate.
	darkFor     = 11 * time.Second
	knocksEvery = time.Second
	knockTime   = 2 * time.Second
	knocks      = 64 // at once
)

// dark finds the servers whose Talos has answered before and does not any more. Kubernetes counts a node that lost its power
// as Ready for 40 seconds and more; its Talos tells at once. One that was never heard may be behind a firewall, and says
// nothing. So may be one whose kubelet still tells of itself.
func (r *Reconciler) dark(ctx context.Context, k *kube.Cluster, servers []fleet.Server, byName map[string]kube.Node) map[string]error {
	before := sync.OnceValue(func() signs { return signsOf(ctx, k) })
	ready := slices.DeleteFunc(slices.Clone(servers), func(s fleet.Server) bool { return !byName[s.Hostname()].Ready })
	silent, _ := r.probeAll(ctx, ready, func() time.Time { return before().at })
	if len(silent) == 0 {
		return nil
	}

	now := signsOf(ctx, k)
	for _, s := range servers {
		if was, known := before().of[s.Hostname()]; silent[s.ID] != nil && known && now.of[s.Hostname()].After(was) {
			delete(silent, s.ID)
			r.hears(s.ID, false)
		}
	}
	return silent
}

// darkWithoutAPI is dark while Kubernetes does not answer. If no Talos answers either, it finds none: we may be the ones who are cut off.
func (r *Reconciler) darkWithoutAPI(ctx context.Context, servers []fleet.Server) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, darkFor+4*knockTime)
	defer cancel()
	if _, answered := r.probeAll(ctx, servers, func() time.Time { return time.Time{} }); answered == 0 { // one try each
		return nil
	}
	silent, _ := r.probeAll(ctx, servers, sync.OnceValue(time.Now))
	return silent
}

// probeAll probes servers at the same time. It returns why those are silent that have answered before, and how many answer now.
func (r *Reconciler) probeAll(ctx context.Context, servers []fleet.Server, since func() time.Time) (silent map[string]error, answered int) {
	var mu sync.Mutex
	var all sync.WaitGroup
	silent = map[string]error{}
	turns := make(chan struct{}, knocks)
	for _, s := range servers {
		if s.Address() == "" {
			continue
		}
		all.Go(func() {
			answers, err := r.knock(ctx, s, turns, since)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent[s.ID] = err
			}
			if answers {
				answered++
			}
		})
	}
	all.Wait()
	return silent, answered
}

// signs are when the kubelets of a cluster have last told of themselves, as it was known at a moment.
type signs struct {
	at time.Time
	of map[string]time.Time // by the name of the node; nil: nobody knows
}

func signsOf(ctx context.Context, k *kube.Cluster) signs {
	all, err := k.Heartbeats(ctx)
	if err != nil {
		all = nil
	}
	return signs{time.Now(), all}
}

// knock tries the port of a server's Talos API, again and again before it says that nobody answers. since returns the time of the first
// silence. Without an answer and without an error, nothing is known.
func (r *Reconciler) knock(ctx context.Context, s fleet.Server, turns chan struct{}, since func() time.Time) (answers bool, _ error) {
	for {
		turns <- struct{}{}
		err := r.runs(ctx, s)
		<-turns
		if err == nil {
			r.hears(s.ID, true)
			return true, nil
		}
		if !r.heard(s) || ctx.Err() != nil {
			return false, nil
		}
		if time.Since(since()) > darkFor {
			return false, err
		}

		select {
		case <-time.After(knocksEvery):
		case <-ctx.Done():
		}
	}
}

// heard says whether a server's Talos is one that answers to us. Of one that is lost already, another replica may have known that.
func (r *Reconciler) heard(s fleet.Server) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.answered[s.ID] || s.State == fleet.Unhealthy
}

func (r *Reconciler) hears(serverID string, answers bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answered == nil {
		r.answered = map[string]bool{}
	}
	r.answered[serverID] = answers
}

// runs says why no Talos with a config answers.
func (r *Reconciler) runs(ctx context.Context, s fleet.Server) error {
	ctx, cancel := context.WithTimeout(ctx, knockTime)
	defer cancel()
	_, configured, err := talos.Fingerprint(ctx, s.Address(), r.Operations.Dial)
	switch {
	case configured:
		return nil
	case err == nil:
		return errors.New("it is in maintenance mode, without its config")
	}
	return err
}

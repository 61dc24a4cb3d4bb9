package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

const (
	// silenceTimeout is how long Talos must be silent before that counts. It restarts its API within 10 s (recorded), for
	// example for a new certificate.
	silenceTimeout    = 11 * time.Second
	probeInterval     = time.Second
	maxParallelProbes = 64
)

// silentServers returns the servers whose Talos API used to answer and no longer does, with the errors. Kubernetes reports a
// node that lost power as Ready for 40 seconds or more, while its Talos fails at once. A server that never answered, or whose
// kubelet still sends heartbeats, may be behind a firewall and is left out.
func (r *Reconciler) silentServers(ctx context.Context, k *kube.Cluster, servers []fleet.Server, byName map[string]kube.Node) map[string]error {
	before := sync.OnceValue(func() heartbeats { return readHeartbeats(ctx, k) })
	ready := slices.DeleteFunc(slices.Clone(servers), func(s fleet.Server) bool { return !byName[s.Hostname()].Ready })
	silent, _ := r.probeAll(ctx, ready, func() time.Time { return before().at })
	if len(silent) == 0 {
		return nil
	}

	current := readHeartbeats(ctx, k)
	for _, s := range servers {
		if previous, known := before().byNode[s.Hostname()]; silent[s.ID] != nil && known && current.byNode[s.Hostname()].After(previous) {
			delete(silent, s.ID)
			r.setAnswered(s.ID, false)
		}
	}
	return silent
}

// silentServersWithoutAPI is like silentServers, for when Kubernetes does not answer. If no Talos answers either, it returns
// none, because we may be cut off ourselves.
func (r *Reconciler) silentServersWithoutAPI(ctx context.Context, servers []fleet.Server) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, silenceTimeout+4*r.Operations.Prober.Timeout(probe.Ping))
	defer cancel()
	if _, answered := r.probeAll(ctx, servers, func() time.Time { return time.Time{} }); answered == 0 { // one attempt each
		return nil
	}
	silent, _ := r.probeAll(ctx, servers, sync.OnceValue(time.Now))
	return silent
}

// probeAll probes servers concurrently. It returns the errors of the servers that used to answer, and the number that answer now.
func (r *Reconciler) probeAll(ctx context.Context, servers []fleet.Server, silentSince func() time.Time) (silent map[string]error, answered int) {
	var mu sync.Mutex
	var wg panics.WaitGroup
	silent = map[string]error{}
	slots := make(chan struct{}, maxParallelProbes)
	for _, s := range servers {
		if s.Address() == "" {
			continue
		}
		wg.Go(func() {
			answers, err := r.probe(ctx, s, slots, silentSince)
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
	wg.Wait()
	return silent, answered
}

// heartbeats is a snapshot of when each kubelet last renewed its lease.
type heartbeats struct {
	at     time.Time
	byNode map[string]time.Time // nil if they could not be read
}

func readHeartbeats(ctx context.Context, k *kube.Cluster) heartbeats {
	all, err := k.Heartbeats(ctx)
	if err != nil {
		all = nil
	}
	return heartbeats{time.Now(), all}
}

// probe tries a server's Talos API until it answers or has been silent for silenceTimeout. silentSince returns when the silence
// began. It returns false and no error if the server has never answered or ctx has ended.
func (r *Reconciler) probe(ctx context.Context, s fleet.Server, slots chan struct{}, silentSince func() time.Time) (answers bool, _ error) {
	for {
		slots <- struct{}{}
		err := r.pingTalos(ctx, s)
		<-slots
		if err == nil {
			r.setAnswered(s.ID, true)
			return true, nil
		}
		if !r.hasAnsweredBefore(s) || ctx.Err() != nil {
			return false, nil
		}
		if time.Since(silentSince()) > silenceTimeout {
			return false, err
		}

		wait.Sleep(ctx, probeInterval)
	}
}

// hasAnsweredBefore reports whether a server's Talos is known to be reachable from here. An Unhealthy server counts too, because
// another replica may have seen it answer.
func (r *Reconciler) hasAnsweredBefore(s fleet.Server) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.talosAnswered[s.ID] || s.State == fleet.Unhealthy
}

func (r *Reconciler) setAnswered(serverID string, answers bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.talosAnswered == nil {
		r.talosAnswered = map[string]bool{}
	}
	r.talosAnswered[serverID] = answers
}

// pingTalos returns an error unless a configured Talos answers at the server's address.
func (r *Reconciler) pingTalos(ctx context.Context, s fleet.Server) error {
	handshake := r.Operations.Prober.Ping(ctx, s.Address())
	if handshake.Err == nil && !handshake.Configured {
		return errors.New("it is in maintenance mode, without its config")
	}
	return handshake.Err
}

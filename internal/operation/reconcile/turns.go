package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/operation/probe"
)

const maxTurns = 4 // at the same time

// maxTurn limits how long an unreachable cluster delays others. It exceeds the timeout of a probe, or checks that are
// only short of CPU would let in even more of them.
const maxTurn = probe.Query + probe.Limit(time.Second)

// takeTurn waits until a background check of a cluster may start, or ctx ends. Without turns, the handshakes with
// 1,000 nodes use up each other's timeouts, and healthy nodes are reported as unreachable.
func (r *Reconciler) takeTurn(ctx context.Context) (end func()) {
	r.mu.Lock()
	if r.turns == nil {
		r.turns = make(chan struct{}, maxTurns)
	}
	r.mu.Unlock()

	select {
	case r.turns <- struct{}{}:
		end = sync.OnceFunc(func() { <-r.turns })
		time.AfterFunc(r.Operations.Prober.Timeout(maxTurn), end)
		return end
	case <-ctx.Done():
		return func() {}
	}
}

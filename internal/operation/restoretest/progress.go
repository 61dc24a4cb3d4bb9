package restoretest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// lease is how long a test counts as running after its manager was killed.
const lease = 30 * time.Second

// progress stores the state of a running test, so that any replica can show it.
type progress struct {
	manager *manage.Manager

	mu  sync.Mutex
	run fleet.RestoreRun
}

func (p *progress) update(ctx context.Context, change func(*fleet.RestoreRun)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.run)
	if err := p.manager.Store.UpdateRestoreRun(ctx, p.run); err != nil && ctx.Err() == nil {
		p.manager.Log.Warn("store the progress of a restore test", "error", err)
	}
}

func (p *progress) logf(ctx context.Context, format string, args ...any) {
	p.update(ctx, func(run *fleet.RestoreRun) { run.Log = append(run.Log, fmt.Sprintf(format, args...)) })
}

// keepAlive renews the lease until stop is called.
func (p *progress) keepAlive(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for tick := time.Tick(lease / 3); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
				p.update(ctx, func(run *fleet.RestoreRun) { run.AliveUntil = p.manager.Now().Add(lease) })
			}
		}
	})
	return func() {
		cancel()
		renewing.Wait()
	}
}

package page

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Cache holds a list that is costly to read, for all viewers with the same scope, until any record changes. The zero value is empty.
type Cache[T any] struct {
	entries rights.PerScope[cacheEntry[T]]
}

type cacheEntry[T any] struct {
	mu          sync.Mutex
	key         string
	list        []T
	loadedAt    time.Time
	changeCount uint64 // of the store, before list was loaded
}

// Get returns a copy of the list. It calls load first if a record has changed, or if the list is older than maxAge.
func (c *Cache[T]) Get(ctx context.Context, s *store.Store, maxAge time.Duration, load func(context.Context) ([]T, error)) ([]T, error) {
	return c.GetKeyed(ctx, s, "", maxAge, load)
}

// GetKeyed is like Get for a list that depends on key. It keeps only the list of the latest key.
func (c *Cache[T]) GetKeyed(
	ctx context.Context, s *store.Store, key string, maxAge time.Duration, load func(context.Context) ([]T, error),
) ([]T, error) {
	wanted := s.ChangeCount() // read before waiting for the lock: any load that starts later is new enough
	e := c.entries.Of(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.key != key || e.changeCount < wanted || time.Since(e.loadedAt) >= maxAge {
		startedAt, changeCount := time.Now(), s.ChangeCount()
		list, err := load(ctx)
		if err != nil {
			return nil, err
		}
		e.key, e.list, e.loadedAt, e.changeCount = key, list, startedAt, changeCount
	}
	return slices.Clone(e.list), nil
}

// CauseRefreshInterval limits the age of causes while no record changes. Time alone can make one, e.g. when planned work is late.
const CauseRefreshInterval = 5 * time.Second

// FleetCauses returns the causes of all clusters in the scope, the worst first. They are cached, because the top bar of every page needs them.
func (s *Site) FleetCauses(ctx context.Context) ([]condition.Cause, error) {
	return s.causes.Get(ctx, s.Store, CauseRefreshInterval, s.LoadFleetCauses)
}

package page

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
)

// CauseRefreshInterval limits the age of causes while no record changes. Time alone can make one, e.g. when planned work is late.
const CauseRefreshInterval = 5 * time.Second

// causeCache holds the causes of the whole fleet, which the top bar of every page needs.
type causeCache struct {
	mu          sync.Mutex
	causes      []condition.Cause
	loadedAt    time.Time
	changeCount uint64 // of the store, before causes were loaded
}

// FleetCauses returns the causes of the whole fleet, the worst first. All pages share one read of the records.
func (s *Site) FleetCauses(ctx context.Context) ([]condition.Cause, error) {
	cache := s.causes
	changeCount := s.Store.ChangeCount() // read before waiting for the lock: any load that starts later is new enough
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.changeCount < changeCount || time.Since(cache.loadedAt) >= CauseRefreshInterval {
		startedAt, changeCount := time.Now(), s.Store.ChangeCount()
		causes, err := s.LoadFleetCauses(ctx)
		if err != nil {
			return nil, err
		}
		cache.causes, cache.loadedAt, cache.changeCount = causes, startedAt, changeCount
	}
	return slices.Clone(cache.causes), nil
}

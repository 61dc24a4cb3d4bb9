package patches

import (
	"context"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// currentSnapshot returns the current records that ctx may see, and their version for store.Edit. Servers read afterwards are at
// that version or a later one.
func (r *Renderer) currentSnapshot(ctx context.Context) (*snapshot, store.Version, error) {
	if staged, ok := ctx.Value(stagedKey{}).(*snapshot); ok {
		return staged, staged.Version, nil
	}
	for {
		whole, version, err := r.wholeSnapshot(rights.Unscoped(ctx))
		if err != nil || !rights.ScopeOf(ctx).Limited {
			return whole, version, err
		}
		part, err := whole.parts.Of(ctx).get(ctx, r.Store, whole, version)
		if err != nil || part.Version.Records == version.Records { // otherwise the records changed between the two reads
			return part, version, err
		}
	}
}

// partCache holds the part of a snapshot that one limited scope sees.
type partCache struct {
	mu   sync.Mutex
	part *snapshot
}

// get returns the part of whole that ctx may see. It depends on the assignments too, which bring configs into a scope.
func (c *partCache) get(ctx context.Context, s *store.Store, whole *snapshot, version store.Version) (*snapshot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.part != nil && c.part.Version == version {
		return c.part, nil
	}

	records, err := s.Records(ctx, whole.Records)
	if err != nil {
		return nil, err
	}
	part := *whole
	part.Records = records
	part.layerVariables = sync.OnceValue(part.allLayerVariables)
	c.part = &part
	return c.part, nil
}

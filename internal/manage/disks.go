package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const maxUnlockWindow = 7 * 24 * time.Hour

// AllowDiskUnlock lets a server unlock its encrypted disks from any address for the given duration. This helps if its address
// has changed or it is behind a router.
func (m *Manager) AllowDiskUnlock(ctx context.Context, actor, ref string, duration time.Duration) (until time.Time, err error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return until, err
	}
	if duration <= 0 || duration > maxUnlockWindow {
		return until, fleet.Errorf(fleet.Invalid, "the maximum duration is one week").WithHint("an hour is enough for a boot")
	}
	until = m.Now().Add(duration)
	if err := m.Store.AllowDiskUnlock(ctx, s.ID, until); err != nil {
		return until, err
	}
	return until, m.Store.Audit(ctx, actor, "disk.window", "server", s.ID, "encrypted disks of "+s.Name+" can be unlocked from any address for "+fleet.FormatDuration(duration))
}

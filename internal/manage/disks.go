package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// longestOpen is for how long disks may be opened from any address.
const longestOpen = 7 * 24 * time.Hour

// OpenDisks lets the encrypted disks of a server be opened from any address for a while: it may have come to another one, or be behind a router.
func (m *Manager) OpenDisks(ctx context.Context, actor, ref string, lasts time.Duration) (until time.Time, err error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return until, err
	}
	if lasts <= 0 || lasts > longestOpen {
		return until, fleet.Errorf(fleet.Invalid, "that can last for a week at most").WithHint("an hour is enough for a boot")
	}
	until = m.Now().Add(lasts)
	if err := m.Store.OpenDisksOf(ctx, s.ID, until); err != nil {
		return until, err
	}
	return until, m.Store.Audit(ctx, actor, "disk.window", "server", s.ID, "encrypted disks of "+s.Name+" may be opened from any address for "+fleet.FormatDuration(lasts))
}

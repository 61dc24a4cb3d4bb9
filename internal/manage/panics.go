package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/store"
)

const lastPanicSetting = "last panic"

// RecordPanic raises the alert for a recovered panic.
func (m *Manager) RecordPanic(ctx context.Context, component string) error {
	return m.Store.SetJSONSetting(ctx, lastPanicSetting, condition.Panic{Component: component, At: m.Now()})
}

func loadLastPanic(ctx context.Context, s *store.Store) (p condition.Panic, err error) {
	err = s.JSONSetting(ctx, lastPanicSetting, &p)
	return p, err
}

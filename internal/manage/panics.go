package manage

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/store"
)

const lastPanicSetting = "last panic"

// RecordPanic raises the alert for a recovered panic.
func (m *Manager) RecordPanic(ctx context.Context, component string) error {
	text, err := json.Marshal(condition.Panic{Component: component, At: m.Now()})
	if err != nil {
		return err
	}
	return m.Store.SetSetting(ctx, lastPanicSetting, string(text))
}

func loadLastPanic(ctx context.Context, s *store.Store) (p condition.Panic, err error) {
	text, err := s.Setting(ctx, lastPanicSetting)
	if text != "" {
		err = json.Unmarshal([]byte(text), &p)
	}
	return p, err
}

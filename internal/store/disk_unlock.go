package store

import (
	"context"
	"encoding/json"
	"time"
)

// diskUnlockSetting maps server IDs to the time until which their disks may be unlocked from any address.
const diskUnlockSetting = "disks.open"

// DiskUnlockWindows returns, by server ID, until when its encrypted disks may be unlocked from any address.
func (s *Store) DiskUnlockWindows(ctx context.Context) (map[string]time.Time, error) {
	var all map[string]time.Time
	err := s.JSONSetting(ctx, diskUnlockSetting, &all)
	return all, err
}

// AllowDiskUnlock lets a server's encrypted disks be unlocked from any address until the given time.
func (s *Store) AllowDiskUnlock(ctx context.Context, serverID string, until time.Time) error {
	for {
		old, err := s.Setting(ctx, diskUnlockSetting)
		if err != nil {
			return err
		}
		all := map[string]time.Time{}
		if old != "" {
			if err := json.Unmarshal([]byte(old), &all); err != nil {
				return err
			}
		}
		for id, at := range all {
			if at.Before(s.now()) {
				delete(all, id)
			}
		}
		all[serverID] = until.UTC()
		text, err := json.Marshal(all)
		if err != nil {
			return err
		}
		if done, err := s.CompareAndSwapSetting(ctx, diskUnlockSetting, old, string(text)); done || err != nil {
			return err
		}
	}
}

package store

import (
	"context"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A cluster is rebuilding from the moment that a recovery gives up all its control planes until etcd runs again. The
// mark holds the time of the bootstrap, so that it does not outlive a destroyed cluster whose record is reused.

func rebuildMark(c fleet.Cluster) (key, value string) {
	return "rebuilding." + c.ID, strconv.FormatInt(toMicros(c.BootstrappedAt), 10)
}

// SetRebuilding records whether the control planes of a bootstrapped cluster wait for an etcd snapshot.
func (s *Store) SetRebuilding(ctx context.Context, c fleet.Cluster, is bool) error {
	key, value := rebuildMark(c)
	if !is {
		value = ""
	}
	return s.SetSetting(ctx, key, value)
}

// IsRebuilding reports what SetRebuilding has recorded.
func (s *Store) IsRebuilding(ctx context.Context, c fleet.Cluster) (bool, error) {
	key, value := rebuildMark(c)
	stored, err := s.Setting(ctx, key)
	return stored == value, err
}

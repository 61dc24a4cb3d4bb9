package store

import (
	"bytes"
	"context"
)

// SetVolumeConfig stores the part of a machine config that a node's volumes were created with. Nil means unknown.
func (s *Store) SetVolumeConfig(ctx context.Context, id string, config []byte) error {
	return s.write(ctx, "record the volumes of server "+id, func(t *tx) error {
		known, err := s.readVolumeConfigs(ctx, t, ` AND id = $1`, id)
		if err != nil || bytes.Equal(known[id], config) {
			return err
		}
		var sealed []byte
		if config != nil {
			sealed = s.seal(config, "servers", "volumes", id)
		}
		_, err = t.ExecContext(ctx, `UPDATE servers SET volumes = $2 WHERE id = $1`, id, sealed)
		return err
	})
}

// VolumeConfigs returns what SetVolumeConfig has stored, by server ID. Servers with unknown volumes are left out.
func (s *Store) VolumeConfigs(ctx context.Context) (map[string][]byte, error) {
	known, err := s.readVolumeConfigs(ctx, s.reader, "")
	return known, s.wrapError("read the volumes of nodes", err)
}

func (s *Store) readVolumeConfigs(ctx context.Context, q queryer, condition string, args ...any) (map[string][]byte, error) {
	known := map[string][]byte{}
	_, err := queryAll(ctx, q, func(r row) (id string, err error) {
		var config []byte
		err = r.Scan(&id, s.scanSealed(&config, "servers", "volumes", &id))
		known[id] = config
		return id, err
	}, `SELECT id, volumes FROM servers WHERE volumes IS NOT NULL`+condition, args...)
	return known, err
}

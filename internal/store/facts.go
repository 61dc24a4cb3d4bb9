package store

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetFacts stores a server's facts. Their architecture replaces the guess from the product name.
func (s *Store) SetFacts(ctx context.Context, id string, facts fleet.Facts) error {
	return s.write(ctx, "record the facts of server "+id, func(t *tx) error {
		cores, memory, disks := hardwareTotals(facts)
		n, err := t.update(ctx, "servers", id, columns{
			{"facts", mustJSON(facts)},
			{"uuid", strings.ToLower(strings.TrimSpace(sanitize(facts.UUID)))},
			{"uuid_bad", hasBadUUID(facts)},
			{"cores", cores},
			{"memory_bytes", memory},
			{"disk_bytes", disks},
			columnIfSet("architecture", nullIfEmpty(string(facts.Architecture))),
		})
		if err := requireRow(n, err, "server", id); err != nil {
			return err
		}
		t.markChanged("servers", id)
		return setSerials(ctx, t, id, facts)
	})
}

// hardwareTotals returns a machine's cores, and its memory and disk space in bytes.
func hardwareTotals(f fleet.Facts) (cores int, memory, disks int64) {
	for _, d := range f.Disks {
		disks += d.SizeBytes
	}
	return f.Cores, f.MemoryBytes, disks
}

// hasBadUUID reports whether fleet.CheckUUID rejects the board's UUID.
func hasBadUUID(f fleet.Facts) bool { return fleet.CheckUUID("", f.UUID) != nil }

// storedSerials returns the distinct serial numbers of a machine's board and disks, in their stored form.
func storedSerials(f fleet.Facts) []string {
	all := []string{f.Serial}
	for _, d := range f.Disks {
		all = append(all, d.Serial)
	}
	for i := range all {
		all[i] = encodeSerial(all[i])
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(serial string) bool { return serial == "" })
}

// encodeSerial returns the stored form of a serial number: lower case, in hex. It is truncated, because index entries have a size limit.
func encodeSerial(serial string) string {
	b := []byte(strings.ToLower(strings.TrimSpace(sanitize(serial))))
	return encodeHex(b[:min(len(b), 200)])
}

// setSerials replaces the serial numbers by which a server can be found.
func setSerials(ctx context.Context, t *tx, id string, facts fleet.Facts) error {
	if _, err := t.ExecContext(ctx, `DELETE FROM server_serials WHERE server_id = $1`, id); err != nil {
		return err
	}
	for _, serial := range storedSerials(facts) {
		if _, err := t.ExecContext(ctx, `INSERT INTO server_serials (server_id, serial) VALUES ($1, $2)`, id, serial); err != nil {
			return err
		}
	}
	return nil
}

// ServersBySerial lists the servers with a board or disk whose serial number has this prefix, ignoring case.
func (s *Store) ServersBySerial(ctx context.Context, prefix string, limit int) ([]fleet.Server, error) {
	encoded := encodeSerial(prefix)
	all, err := selectAll(ctx, s.reader, serverColumns, `servers
		WHERE id IN (SELECT server_id FROM server_serials WHERE serial >= $1 AND serial < $2) ORDER BY `+s.sortKeySQL("name")+`, id LIMIT $3`,
		encoded, encoded+"g", limit) // g sorts after every hex digit
	return all, s.wrapError("look up servers with serial number "+prefix, err)
}

// forEachFacts calls fn with the facts of each server. Migrations use it to backfill new columns.
func (s *Store) forEachFacts(ctx context.Context, t *tx, fn func(id string, facts fleet.Facts) error) error {
	ids, err := queryAll(ctx, t, scanText, `SELECT id FROM servers WHERE facts <> '' ORDER BY id`)
	if err != nil {
		return err
	}
	for _, id := range ids { // one at a time, because all facts together are large
		var facts fleet.Facts
		if err := t.QueryRowContext(ctx, `SELECT facts FROM servers WHERE id = $1`, id).Scan(jsonAdapter{&facts}); err != nil {
			return err
		}
		if err := fn(id, facts); err != nil {
			return err
		}
	}
	return nil
}

// backfillCapacity fills the columns that migration 0009 adds.
func (s *Store) backfillCapacity(ctx context.Context, t *tx) error {
	return s.forEachFacts(ctx, t, func(id string, facts fleet.Facts) error {
		cores, memory, disks := hardwareTotals(facts)
		_, err := t.ExecContext(ctx, `UPDATE servers SET cores = $2, memory_bytes = $3, disk_bytes = $4 WHERE id = $1`, id, cores, memory, disks)
		return err
	})
}

// backfillSerials fills the serial numbers and the column that migration 0010 adds.
func (s *Store) backfillSerials(ctx context.Context, t *tx) error {
	return s.forEachFacts(ctx, t, func(id string, facts fleet.Facts) error {
		if _, err := t.ExecContext(ctx, `UPDATE servers SET uuid_bad = $2 WHERE id = $1`, id, hasBadUUID(facts)); err != nil {
			return err
		}
		return setSerials(ctx, t, id, facts)
	})
}

package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// addToHistory adds the latest samples in a table to the running mean of each rollup.
// An unknown value leaves its mean as it is.
func (t *tx) addToHistory(ctx context.Context, table, key string, ids []string, at time.Time) error {
	measures := measureColumns(&usage.Sample{})
	// A node that has moved to another cluster starts over.
	const mean = `, %s = CASE WHEN h.cluster_id <> excluded.cluster_id THEN excluded.%[1]s
		ELSE COALESCE(h.%[1]s + (excluded.%[1]s - h.%[1]s) / (h.samples + 1), h.%[1]s, excluded.%[1]s) END`
	means := lists.Map(measures, func(c column) string { return fmt.Sprintf(mean, c.name) })
	add := `
		INSERT INTO usage_history AS h (span, start, subject_id, cluster_id, samples, ` + measures.names() + `)
		SELECT $1, $2, ` + key + `, cluster_id, 1, ` + measures.names() + ` FROM ` + table + `
		WHERE ` + key + ` IN (SELECT key FROM json_each($3)) AND memory_used IS NOT NULL
		ON CONFLICT (span, start, subject_id) DO UPDATE SET cluster_id = excluded.cluster_id,
			samples = CASE WHEN h.cluster_id <> excluded.cluster_id THEN 1 ELSE h.samples + 1 END` + strings.Join(means, "")

	for span, r := range usage.Rollups(t.store.SampleInterval()) {
		if _, err := t.ExecContext(ctx, add, string(span), toMicros(at.Truncate(r.Step)), jsonSet(ids)); err != nil {
			return err
		}
	}
	return nil
}

// UsageSamples returns the history of a cluster, or of a node in its current cluster. The points are evenly spaced,
// and end with the unfinished step. Time is the start of a step, and a gap has nothing else.
func (s *Store) UsageSamples(ctx context.Context, id string, span client.UsageRange) ([]usage.Sample, error) {
	rollup, ok := usage.Rollups(s.SampleInterval())[span]
	if !ok {
		return nil, fleet.Errorf(fleet.Invalid, "unknown range %q", span).WithHint("use 1h, 24h or 30d")
	}
	var points []usage.Sample
	var starts []any
	for _, start := range rollup.Starts(s.now()) {
		points = append(points, usage.Sample{Usage: client.Usage{Time: start}})
		starts = append(starts, toMicros(start))
	}

	f := filter{}
	f.and("span = $? AND subject_id = $?", string(span), id)
	f.and("start IN "+placeholders(len(starts)), starts...) // a range would read the points of all nodes
	f.and("cluster_id IN (subject_id, (SELECT cluster_id FROM servers WHERE id = $?))", id)
	stored, err := selectAll(ctx, s.reader, func(u *usage.Sample) columns {
		return append(measureColumns(u), column{"start", timeAdapter{&u.Time}})
	}, `usage_history`+f.where(), f.args...)
	for _, p := range stored {
		points[p.Time.Sub(points[0].Time)/rollup.Step] = p
	}
	return points, s.wrapError("read the usage history", err)
}

// UsageHistory is like UsageSamples, with only the values that charts show.
func (s *Store) UsageHistory(ctx context.Context, id string, span client.UsageRange) ([]client.Usage, error) {
	samples, err := s.UsageSamples(ctx, id, span)
	return lists.Map(samples, func(u usage.Sample) client.Usage { return u.Usage }), err
}

// NodeBoots returns the boot times that samples of a node have shown in its current cluster, oldest first.
func (s *Store) NodeBoots(ctx context.Context, serverID string) ([]time.Time, error) {
	all, err := selectAll(ctx, s.reader, func(at *time.Time) columns { return columns{{"booted_at", timeAdapter{at}}} }, `
		node_boots WHERE server_id = $1 AND cluster_id = (SELECT cluster_id FROM servers WHERE id = $1)
		ORDER BY booted_at`, serverID)
	return all, s.wrapError("list the boots of a node", err)
}

// ExpireUsage deletes the points and boots that have left their range.
func (s *Store) ExpireUsage(ctx context.Context) error {
	return s.write(ctx, "delete old usage", func(t *tx) error {
		for span, r := range usage.Rollups(s.SampleInterval()) {
			_, err := t.ExecContext(ctx, `DELETE FROM usage_history WHERE span = $1 AND start < $2`,
				string(span), toMicros(s.now().Add(-r.Length)))
			if err != nil {
				return err
			}
		}
		_, err := t.ExecContext(ctx, `DELETE FROM node_boots WHERE booted_at < $1`, toMicros(s.now().Add(-usage.Retention)))
		return err
	})
}

// PruneUsage deletes expired usage, and the history of deleted servers. A foreign key would need an index by server,
// and each round would write all over that.
func (s *Store) PruneUsage(ctx context.Context) error {
	deleted, err := queryAll(ctx, s.reader, scanText, `
		SELECT DISTINCT subject_id FROM usage_history EXCEPT SELECT id FROM servers EXCEPT SELECT id FROM clusters`)
	if len(deleted) > 0 {
		_, err = s.writer.ExecContext(ctx, `
			DELETE FROM usage_history WHERE subject_id IN (SELECT key FROM json_each($1))`, jsonSet(deleted))
	}
	return errors.Join(s.wrapError("delete the usage of deleted servers", err), s.ExpireUsage(ctx))
}

package store

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// usageBatchSize is how many nodes one transaction writes. On SQLite, all other writes wait for it.
const usageBatchSize = 100

// SetSampleInterval sets the time between samples of usage, which decides when they are stale. 0 disables sampling.
func (s *Store) SetSampleInterval(d time.Duration) { s.sampleInterval.Store(int64(d)) }

// SampleInterval returns the time between samples of usage, or 0 if sampling is disabled.
func (s *Store) SampleInterval() time.Duration { return time.Duration(s.sampleInterval.Load()) }

// SamplingDisabled reports whether usage and pods are not collected.
func (s *Store) SamplingDisabled() bool { return s.SampleInterval() == 0 }

// usageCutoff returns the value of sampled_at below which a sample is stale.
func (s *Store) usageCutoff() int64 {
	return toMicros(s.now().Add(-max(3*s.SampleInterval(), 30*time.Second)))
}

// measureColumns lists the values that have a history.
func measureColumns(u *usage.Sample) columns {
	return columns{
		{"cpu_used", &u.CPU.Used},
		{"cpu_requested", &u.CPU.Requested},
		{"cpu_capacity", &u.CPU.Capacity},
		{"memory_used", &u.Memory.Used},
		{"memory_requested", &u.Memory.Requested},
		{"memory_capacity", &u.Memory.Capacity},
		{"disk_used", &u.Disk.Used},
		{"disk_requested", &u.Disk.Requested},
		{"disk_capacity", &u.Disk.Capacity},
		{"ephemeral_used", &u.Ephemeral.Used},
		{"ephemeral_capacity", &u.Ephemeral.Capacity},
		{"received", &u.Received},
		{"sent", &u.Sent},
	}
}

// usageRow is the latest sample of a node or cluster.
type usageRow struct {
	usage.Sample
	id        string
	unsampled int
}

func sampleColumns(u *usage.Sample) columns {
	return append(measureColumns(u), column{"sampled_at", timeAdapter{&u.Time}}, column{"pods", &u.Pods})
}

func nodeUsageColumns(r *usageRow) columns {
	return append(sampleColumns(&r.Sample), column{"server_id", &r.id})
}

func clusterUsageColumns(r *usageRow) columns {
	return append(sampleColumns(&r.Sample), column{"cluster_id", &r.id}, column{"unsampled", &r.unsampled})
}

// SaveUsage stores the samples of all nodes of a cluster, by server ID, and their sum. It uses several transactions,
// and publishes no change. It skips servers and clusters that were deleted in the meantime.
func (s *Store) SaveUsage(ctx context.Context, clusterID string, at time.Time, nodes map[string]usage.Sample) error {
	found, err := queryAll(ctx, s.reader, scanText, `SELECT id FROM clusters WHERE id = $1`, clusterID)
	if len(found) == 0 {
		return s.wrapError("save the usage of a cluster", err)
	}

	for batch := range slices.Chunk(slices.Sorted(maps.Keys(nodes)), usageBatchSize) {
		err := s.write(ctx, "save the usage of nodes", func(t *tx) error {
			ids, err := queryAll(ctx, t, scanText, `
				SELECT id FROM servers WHERE id IN (SELECT key FROM json_each($1)) ORDER BY id`, jsonSet(batch))
			if err != nil {
				return err
			}
			for _, id := range ids {
				sample := nodes[id]
				sample.Time = at
				if err := t.saveNodeUsage(ctx, clusterID, id, sample); err != nil {
					return err
				}
			}
			return t.addToHistory(ctx, "node_usage", "server_id", ids, at)
		})
		if err != nil {
			return err
		}
	}

	sum := usageRow{id: clusterID}
	sum.Sample, sum.unsampled = usage.Sum(nodes)
	sum.Time = at
	return s.write(ctx, "save the usage of a cluster", func(t *tx) error {
		if err := t.upsert(ctx, "cluster_usage", "cluster_id", nil, clusterUsageColumns(&sum)); err != nil {
			return err
		}
		return t.addToHistory(ctx, "cluster_usage", "cluster_id", []string{clusterID}, at)
	})
}

func (t *tx) saveNodeUsage(ctx context.Context, clusterID, serverID string, sample usage.Sample) error {
	values := append(sampleColumns(&sample), column{"cluster_id", clusterID})
	err := t.upsert(ctx, "node_usage", "server_id", columns{{"server_id", serverID}}, values)
	if err != nil || sample.Booted.IsZero() {
		return err
	}
	_, err = t.ExecContext(ctx, `
		INSERT INTO node_boots (server_id, cluster_id, booted_at) SELECT $1, $2, $3
		WHERE NOT EXISTS (SELECT 1 FROM node_boots WHERE server_id = $1 AND ABS(booted_at - $3) <= $4)`,
		serverID, clusterID, toMicros(sample.Booted), usage.BootTolerance.Microseconds())
	return err
}

// NodeUsages returns the current usage of nodes by server ID, without the stale ones. An empty clusterID means all
// clusters, and no serverIDs means all their nodes.
func (s *Store) NodeUsages(ctx context.Context, clusterID string, serverIDs ...string) (map[string]client.Usage, error) {
	f := filter{}
	f.and("sampled_at >= $?", s.usageCutoff())
	f.and("cluster_id = (SELECT cluster_id FROM servers WHERE id = server_id)")
	if clusterID != "" {
		f.and("cluster_id = $?", clusterID)
	}
	whereIDIn(&f, "server_id", serverIDs)
	rows, err := selectAll(ctx, s.reader, nodeUsageColumns, `node_usage`+f.where(), f.args...)

	all := make(map[string]client.Usage, len(rows))
	for _, r := range rows {
		all[r.id] = r.Usage
	}
	return all, s.wrapError("read the usage of nodes", err)
}

// ClusterUsages returns the current sums by cluster ID, without the stale ones. It sets only Usage and Unsampled.
func (s *Store) ClusterUsages(ctx context.Context) (map[string]client.ClusterUsage, error) {
	rows, err := selectAll(ctx, s.reader, clusterUsageColumns, `cluster_usage WHERE sampled_at >= $1`, s.usageCutoff())
	all := make(map[string]client.ClusterUsage, len(rows))
	for _, r := range rows {
		all[r.id] = client.ClusterUsage{Usage: r.Usage, Unsampled: r.unsampled}
	}
	return all, s.wrapError("read the usage of clusters", err)
}

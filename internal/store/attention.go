package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// needsAttentionSQL must repeat the condition of the index servers_attention_images exactly. COALESCE keeps SQLite from
// choosing the index of all assigned servers instead.
const needsAttentionSQL = `COALESCE(cluster_id, '') <> '' AND (state = 'unhealthy' OR differs > 0 OR image_drift <> '' OR waits <> '' OR cancelled OR missing_at <> 0)`

// ServersNeedingAttention lists the servers of a cluster, or of all clusters for "", that are unhealthy, missing or cancelled, or
// have unapplied settings. It omits their facts, and reads no other server.
func (s *Store) ServersNeedingAttention(ctx context.Context, clusterID string) ([]fleet.Server, error) {
	f := filter{}
	f.and(needsAttentionSQL)
	if clusterID != "" {
		f.and("COALESCE(cluster_id, '') = $?", clusterID)
	}
	all, err := selectAll(ctx, s.reader, serverColumns, `servers`+f.where(), f.args...)
	return all, s.wrapError("list servers that need attention", err)
}

// ClusterHealths lists one cluster, or all for "", with only the fields that causes need. It unseals nothing.
// The bootstrap time is zero for a cluster without nodes, whose recorded health is outdated.
func (s *Store) ClusterHealths(ctx context.Context, clusterID string) ([]fleet.Cluster, error) {
	f := filter{}
	if clusterID != "" {
		f.and("id = $?", clusterID)
	}
	columnsOf := func(c *fleet.Cluster) columns {
		return columns{
			{"id", &c.ID},
			{"name", &c.Name},
			{"endpoint", &c.Endpoint},
			{"kubernetes_version", &c.KubernetesVersion},
			{`CASE WHEN EXISTS (SELECT 1 FROM servers WHERE cluster_id = clusters.id AND ` + isNodeSQL + `) THEN bootstrapped_at ELSE 0 END`, timeAdapter{&c.BootstrappedAt}},
			{"health", jsonAdapter{&c.Health}},
		}
	}
	all, err := selectAll(ctx, s.reader, columnsOf, `clusters`+f.where(), f.args...)
	return all, s.wrapError("read the health of clusters", err)
}

// FailingAccounts lists the accounts that have a problem, without their credentials.
func (s *Store) FailingAccounts(ctx context.Context) ([]fleet.Account, error) {
	columnsOf := func(a *fleet.Account) columns { return append(accountStatusColumns(a), column{"name", &a.Name}) }
	all, err := selectAll(ctx, s.reader, columnsOf, `accounts WHERE problem <> ''`)
	return all, s.wrapError("list failing accounts", err)
}

// ChangesOfCluster lists the events of a cluster, its config and its current servers in a period, newest first. It omits what the
// manager only observed, and reads of secrets.
func (s *Store) ChangesOfCluster(ctx context.Context, clusterID string, from, to time.Time, limit int) ([]fleet.Event, error) {
	all, err := selectAll(ctx, s.reader, eventColumns, `events
		WHERE at >= $2 AND at <= $3 AND actor <> 'talos-manager'
		AND verb NOT IN ('config.served', 'config.refused', 'config.patches.secrets', 'cluster.secrets', 'cluster.kubeconfig', 'cluster.talosconfig',
			'cluster.backup', 'backup.fetch', 'server.machine-config', 'server.support', 'disk.open')
		AND (target_id = $1 OR target_id IN (SELECT config_id FROM clusters WHERE id = $1)
			OR EXISTS (SELECT 1 FROM servers WHERE servers.id = events.target_id AND servers.cluster_id = $1))
		ORDER BY at DESC, id DESC LIMIT $4`, clusterID, toMicros(from), toMicros(to), limit)
	return all, s.wrapError("list changes to cluster "+clusterID, err)
}

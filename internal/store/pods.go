package store

import (
	"context"
	"crypto/sha256"
	"math"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func podListColumns(l *fleet.PodList) columns {
	return columns{
		{"cluster_id", &l.ClusterID},
		{"listed_at", timeAdapter{&l.ListedAt}},
		{"expires_at", timeAdapter{&l.ExpiresAt}},
		{"warnings", jsonAdapter{&l.Warnings}},
	}
}

type nodePodsRow struct {
	fleet.NodePods
	serverID, digest string
}

func podSummaryColumns(n *nodePodsRow) columns {
	return columns{{"server_id", &n.serverID}, {"digest", &n.digest}, {"requests", jsonAdapter{&n.Requests}}}
}

func nodePodsColumns(n *nodePodsRow) columns {
	return append(podSummaryColumns(n), columns{
		{"node_created_at", timeAdapter{&n.NodeCreatedAt}}, {"omitted", &n.Omitted}, {"pods", jsonAdapter{&n.Pods}},
	}...)
}

// currentNodePods selects the rows that have not expired at the time $1.
const currentNodePods = `node_pods JOIN pod_lists USING (cluster_id) WHERE expires_at > $1`

// podListCutoff returns the value of expires_at up to which a list is stale. Without sampling, all are.
func (s *Store) podListCutoff() int64 {
	if s.SamplingDisabled() {
		return math.MaxInt64
	}
	return toMicros(s.now())
}

// SavePodList replaces the pod list of a cluster. It writes only the nodes that differ, and publishes no change.
func (s *Store) SavePodList(ctx context.Context, l fleet.PodList) error {
	digests := map[string]string{} // computed first, to keep the transaction short
	for id, n := range l.Nodes {
		sum := sha256.Sum256([]byte(mustJSON(n)))
		digests[id] = encodeHex(sum[:])
	}
	return s.write(ctx, "save the pod list", func(t *tx) error {
		rows, err := selectAll(ctx, t, podSummaryColumns, `node_pods WHERE cluster_id = $1`, l.ClusterID)
		if err != nil {
			return err
		}
		stored := lists.KeyBy(rows, func(n nodePodsRow) string { return n.serverID })
		for id, n := range l.Nodes {
			if stored[id].digest != digests[id] {
				values := append(columns{{"cluster_id", &l.ClusterID}}, nodePodsColumns(&nodePodsRow{n, id, digests[id]})...)
				if err := t.upsert(ctx, "node_pods", "server_id", nil, values); err != nil {
					return err
				}
			}
			delete(stored, id)
		}
		for id := range stored {
			if _, err := t.ExecContext(ctx, `DELETE FROM node_pods WHERE server_id = $1`, id); err != nil {
				return err
			}
		}
		return t.upsert(ctx, "pod_lists", "cluster_id", nil, podListColumns(&l))
	})
}

// NodePods returns the pods of a server's node. The result is zero if its cluster has no current list of them.
func (s *Store) NodePods(ctx context.Context, serverID string) (fleet.NodePods, error) {
	withTime := func(n *nodePodsRow) columns {
		return append(columns{{"listed_at", timeAdapter{&n.ListedAt}}}, nodePodsColumns(n)...)
	}
	rows, err := selectAll(ctx, s.reader, withTime, currentNodePods+` AND server_id = $2
		AND cluster_id = (SELECT v.cluster_id FROM servers v WHERE v.id = $2)`, s.podListCutoff(), serverID)
	n, err := firstRow(rows, err, nil)
	return n.NodePods, s.wrapError("read the pods of a node", err)
}

// NodeRequests returns the requests on a cluster's nodes by server ID. It omits nodes without a current pod list.
func (s *Store) NodeRequests(ctx context.Context, clusterID string) (map[string]fleet.NodeRequests, error) {
	rows, err := selectAll(ctx, s.reader, podSummaryColumns, currentNodePods+` AND cluster_id = $2`,
		s.podListCutoff(), clusterID)
	all := map[string]fleet.NodeRequests{}
	for _, n := range rows {
		all[n.serverID] = n.Requests
	}
	return all, s.wrapError("read the requests of pods", err)
}

// NodeCreationTimes returns when Kubernetes created the nodes of these servers, as far as a pod list has shown it.
func (s *Store) NodeCreationTimes(ctx context.Context, clusterID string, ids []string) (map[string]time.Time, error) {
	rows, err := selectAll(ctx, s.reader, func(n *nodePodsRow) columns {
		return columns{{"server_id", &n.serverID}, {"node_created_at", timeAdapter{&n.NodeCreatedAt}}}
	}, `node_pods WHERE server_id IN (SELECT key FROM json_each($2)) AND cluster_id = $1`, clusterID, jsonSet(ids))
	all := map[string]time.Time{}
	for _, n := range rows {
		all[n.serverID] = n.NodeCreatedAt
	}
	return all, s.wrapError("read the ages of nodes", err)
}

// PodLists returns the current pod lists by cluster ID, without their nodes.
func (s *Store) PodLists(ctx context.Context) (map[string]fleet.PodList, error) {
	all, err := selectAll(ctx, s.reader, podListColumns, `pod_lists WHERE expires_at > $1`, s.podListCutoff())
	if err != nil || len(all) == 0 {
		return nil, s.wrapError("read the capacity warnings", err)
	}
	groups, err := s.WorkerGroups(ctx, "")
	pools := lists.KeyBy(groups, func(g fleet.WorkerGroup) string { return g.ID })
	for _, l := range all {
		for i, w := range l.Warnings {
			l.Warnings[i].ScaleUp.Pool = pools[w.ScaleUp.PoolID]
		}
	}
	return lists.KeyBy(all, func(l fleet.PodList) string { return l.ClusterID }), err
}

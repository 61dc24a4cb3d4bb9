package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NodeKey is what a table needs to sort a node.
type NodeKey struct {
	ID, Hostname string
	Role         fleet.Role

	Text      string               // for "address" and "version"
	Number    *float64             // for "pods", and the used share for "cpu", "memory" and "disk"
	Installed *fleet.InstallRecord // for "age"
	CreatedAt time.Time            // for "age": see NodeCreationTimes
	State     fleet.State          // for any other column
}

// NodeKeys lists all servers of a cluster, with the value of one column. Unknown and stale values stay zero. Reading
// all columns of thousands of nodes would be too slow for a page.
func (s *Store) NodeKeys(ctx context.Context, clusterID, by string) ([]NodeKey, error) {
	from, args := `servers`, []any{clusterID}
	measure := map[string]string{
		"pods":   `pods`,
		"cpu":    `cpu_used / NULLIF(cpu_capacity, 0)`,
		"memory": `memory_used / NULLIF(memory_capacity, 0)`,
		"disk":   `disk_used / NULLIF(disk_capacity, 0)`,
	}[by]
	if measure != "" {
		from += ` LEFT JOIN node_usage u ON u.server_id = id AND u.cluster_id = $1 AND u.sampled_at >= $2`
		args = append(args, s.usageCutoff())
	}

	all, err := selectAll(ctx, s.reader, func(n *NodeKey) columns {
		key := columns{{"id", &n.ID}, {`COALESCE(NULLIF(hostname, ''), name)`, &n.Hostname}, {"role", &n.Role}}
		value := column{"state", &n.State}
		switch {
		case measure != "":
			value = column{measure, &n.Number}
		case by == "address":
			value = column{`COALESCE(NULLIF(ipv4, ''), ipv6)`, &n.Text}
		case by == "version":
			value = column{`TRIM(talos_version || ' ' || kubernetes_version)`, &n.Text}
		case by == "age":
			value = column{"installed", jsonAdapter{&n.Installed}}
			const created = `COALESCE((SELECT node_created_at FROM node_pods p WHERE server_id = id AND p.cluster_id = $1), 0)`
			key = append(key, column{created, timeAdapter{&n.CreatedAt}})
		}
		return append(key, value)
	}, from+` WHERE servers.cluster_id = $1`, args...)
	return all, s.wrapError("list the nodes of cluster "+clusterID, err)
}

package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// Restoring an etcd snapshot brings back the nodes that have left since it was taken. So the time at which a node left is
// recorded here, outside etcd.

func nodeLeftKey(clusterID, node string) string { return "node-left." + clusterID + "." + node }

// RecordNodeLeft records that a node is leaving its cluster now.
func (r *Runner) RecordNodeLeft(ctx context.Context, clusterID, node string) error {
	return r.Store.SetSetting(ctx, nodeLeftKey(clusterID, node), r.Now().UTC().Format(time.RFC3339Nano))
}

// HasNodeLeft reports whether the manager removed a node of this name from the cluster after n registered.
func (r *Runner) HasNodeLeft(ctx context.Context, clusterID string, n kube.Node) (bool, error) {
	text, err := r.Store.Setting(ctx, nodeLeftKey(clusterID, n.Name))
	if err != nil || text == "" {
		return false, err
	}
	left, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return false, fmt.Errorf("read when node %s left: %w", n.Name, err)
	}
	return n.CreatedAt.Before(left), nil
}

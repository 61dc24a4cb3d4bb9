package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/kube"
)

// A snapshot of etcd brings back the nodes that have left since it was made. So it is recorded here, outside of etcd, when a node has left.

func leftSetting(clusterID, node string) string { return "node-left." + clusterID + "." + node }

// RecordLeft records that a node leaves its cluster now.
func (o *Runner) RecordLeft(ctx context.Context, clusterID, node string) error {
	return o.Store.SetSetting(ctx, leftSetting(clusterID, node), o.Now().UTC().Format(time.RFC3339Nano))
}

// HasLeft reports whether a node of this name was taken out of its cluster here after n had registered.
func (o *Runner) HasLeft(ctx context.Context, clusterID string, n kube.Node) (bool, error) {
	text, err := o.Store.Setting(ctx, leftSetting(clusterID, n.Name))
	if err != nil || text == "" {
		return false, err
	}
	left, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return false, fmt.Errorf("read when node %s left: %w", n.Name, err)
	}
	return n.CreatedAt.Before(left), nil
}

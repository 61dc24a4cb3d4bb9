package demo

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/client"
)

const (
	logsAddr          = "198.18.0.1:5044" // the manager's address in the simulated network
	maxLoggingServers = 20                // with more, logs would dominate the demo's work
)

// enableNodeLogs makes the cluster's nodes send their logs to the manager.
func (r *runner) enableNodeLogs(ctx context.Context, cluster string) error {
	if r.opts.Servers > maxLoggingServers {
		return nil
	}
	_, err := r.client.ApplyRecipe(ctx, "manager-logs", client.RecipeUse{
		Layer: &client.LayerRef{Scope: "cluster", Owner: cluster}, Parameters: map[string]any{"manager": fmt.Sprintf("tcp://%s/", logsAddr)},
	})
	return err
}

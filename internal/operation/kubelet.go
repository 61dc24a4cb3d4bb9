package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// KubeletFailureSuffix explains why the server's kubelet does not start, as a clause to append to a wait message. It returns "" if the
// kubelet has not failed or Talos does not answer.
func (r *Runner) KubeletFailureSuffix(ctx context.Context, s fleet.Server) string {
	why := ""
	err := r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
		why, err = node.LastServiceError(ctx, "kubelet")
		return err
	})
	if err != nil || why == "" {
		return ""
	}
	return "; the kubelet on " + s.Name + " is failing: " + why
}

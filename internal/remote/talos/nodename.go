package talos

import (
	"context"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// KubernetesNodeName reads the name under which the node's kubelet registers. It is "" while Talos has not chosen one.
func (n *Node) KubernetesNodeName(ctx context.Context) (string, error) {
	nodename, err := safe.StateGetByID[*k8s.Nodename](ctx, n.c.COSI, k8s.NodenameID)
	if state.IsNotFoundError(err) {
		return "", nil
	}
	if err != nil {
		return "", n.wrapError("node name", err)
	}
	name := nodename.TypedSpec().Nodename

	// A hostname-override in the config wins, and Nodename does not show it (controllers/k8s/kubelet_spec.go).
	kubelet, err := safe.StateGetByID[*k8s.KubeletSpec](ctx, n.c.COSI, k8s.KubeletID)
	if state.IsNotFoundError(err) {
		return name, nil
	}
	if err != nil {
		return "", n.wrapError("kubelet arguments", err)
	}
	for _, arg := range kubelet.TypedSpec().Args {
		if override, ok := strings.CutPrefix(arg, "--hostname-override="); ok && override != "" {
			name = strings.ToLower(override)
		}
	}
	return name, nil
}

package talos

import (
	"context"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
)

// StaticPodSecrets are the credentials that a control plane has generated for its static pods to use the Kubernetes API.
type StaticPodSecrets struct {
	Version                     int    // pods that use them are annotated with this version or a later one
	ControllerManagerKubeconfig []byte // secret
}

// StaticPodSecrets reads the current credentials. Talos regenerates them some seconds after the CAs in the machine config change.
func (n *Node) StaticPodSecrets(ctx context.Context) (c StaticPodSecrets, err error) {
	current, err := safe.StateGetByID[*secrets.Kubernetes](ctx, n.c.COSI, secrets.KubernetesID)
	if err != nil {
		return c, n.wrapError("Kubernetes certificates", err)
	}
	return StaticPodSecrets{int(current.Metadata().Version().Value()), []byte(current.TypedSpec().ControllerManagerKubeconfig)}, nil
}

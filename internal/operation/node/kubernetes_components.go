package node

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// componentStartTimeout is how long a Kubernetes component may take to start with a new version.
const componentStartTimeout = 5 * time.Minute

// changedComponents lists the Kubernetes components whose image differs between two machine configs. It omits kube-proxy, whose
// version comes from its DaemonSet.
func changedComponents(running, wanted []byte) (components []string, err error) {
	runningImages, err := machineconfig.KubernetesImages(running)
	if err != nil {
		return nil, err
	}
	wantedImages, err := machineconfig.KubernetesImages(wanted)
	for _, component := range fleet.KubernetesComponents() {
		if component != fleet.Proxy && wantedImages[component] != "" && wantedImages[component] != runningImages[component] {
			components = append(components, component)
		}
	}
	return components, err
}

// waitForComponents waits until the components whose version changed run the new version.
func (o *Operations) waitForComponents(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := applyKey.Get(run)
	if err != nil || len(state.Components) == 0 || req.Cluster.BootstrappedAt.IsZero() {
		return err
	}
	if state.Summary != "" && !state.Reboots && o.Now().Sub(state.SentAt) < o.Paced(operation.ServiceRestartDelay) {
		return o.Wait(strings.Join(state.Components, ", ")+" on "+req.Server.Name+" to restart", servicePollInterval)
	}
	why := ""
	err = o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		why, err = o.ComponentsPendingReason(ctx, req.Cluster, req.Server, state.Components)
		return err
	})
	if err != nil {
		if fleet.KindOf(err) != fleet.Unavailable {
			return err
		}
		why = talos.ErrorText(err)
	}
	if why == "" {
		run.Log(ctx, "%s runs the new %s", req.Server.Name, strings.Join(state.Components, ", "))
		return nil
	}
	why += o.KubeletFailureSuffix(ctx, req.Server)
	return o.WaitAtMost(req.Server.Name+" to run the new Kubernetes version: "+why,
		servicePollInterval, componentStartTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{req.Server.Name}}).
		WithHint("check its containers: %s. When it is healthy: %s", fleet.ExternalCommand("talosctl -n %s containers -k", req.Server.Address()), operation.RetryCommand(run))
}

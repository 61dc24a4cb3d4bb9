package node

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// partsGiveUp is how long a part of Kubernetes may take to start with another version.
const partsGiveUp = 5 * time.Minute

// partsBetween names the parts of Kubernetes that have another version in one machine config than in another. kube-proxy is none of them: it has
// that from its DaemonSet.
func partsBetween(running, wanted []byte) (parts []string, err error) {
	was, err := machineconfig.KubernetesImages(running)
	if err != nil {
		return nil, err
	}
	is, err := machineconfig.KubernetesImages(wanted)
	for _, part := range fleet.KubernetesComponents() {
		if part != fleet.Proxy && is[part] != "" && is[part] != was[part] {
			parts = append(parts, part)
		}
	}
	return parts, err
}

// both are the parts of two lists, each once.
func both(a, b []string) []string {
	all := slices.Clone(a)
	for _, part := range b {
		if !slices.Contains(all, part) {
			all = append(all, part)
		}
	}
	return all
}

// partsOf are those that an operation that has ended still waited for.
func (o *Operations) partsOf(ctx context.Context, id string) ([]string, error) {
	var a applied
	data, err := o.Store.OperationValue(ctx, id, applyKey)
	if err != nil || len(data) == 0 {
		return nil, err
	}
	err = json.Unmarshal(data, &a)
	return a.Parts, err
}

// waitParts waits until the parts of Kubernetes that were given another version run it.
func (o *Operations) waitParts(ctx context.Context, run *workflow.Run, in operation.Request) error {
	a, err := appliedIn(run)
	if err != nil || len(a.Parts) == 0 || in.Cluster.BootstrappedAt.IsZero() {
		return err
	}
	if a.When != "" && !a.Reboots && o.Now().Sub(a.Given) < o.Paced(restartsAfter) {
		return workflow.Wait(strings.Join(a.Parts, ", ")+" on "+in.Server.Name+" to restart", o.Paced(serviceLook))
	}
	why := ""
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		why, err = o.ComponentsPendingReason(ctx, in.Cluster, in.Server, a.Parts)
		return err
	})
	if err != nil {
		if fleet.KindOf(err) != fleet.Unavailable {
			return err
		}
		why = talos.ErrorText(err)
	}
	if why == "" {
		run.Log(ctx, "%s runs the new %s", in.Server.Name, strings.Join(a.Parts, ", "))
		return nil
	}
	why += o.KubeletFailure(ctx, in.Server)
	return workflow.Wait(in.Server.Name+" to run the new version of Kubernetes: "+why, o.Paced(serviceLook)).Within(o.Paced(partsGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{in.Server.Name}}).
		WithHint("look at what runs there: %s. When it is well: %s", fleet.ExternalCommand("talosctl -n %s containers -k", in.Server.Address()), operation.RetryCommand(run))
}

package node

import (
	"context"
	"errors"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

var errStillAttached = errors.New("volumes are still attached")

// releaseVolumes has Kubernetes delete the pods of a node whose server is off or deleted, and waits until their volumes
// are detached. Without that, they stay attached for at least six minutes, or until the node returns.
func (o *Operations) releaseVolumes(ctx context.Context, run *workflow.Run, k *kube.Cluster, node string) error {
	isOverdue := o.Now().Sub(run.StepStarted()) > o.PacedTimeout(volumeDetachTimeout)
	isSet, err := k.SetOutOfService(ctx, node)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return nil
	case err != nil:
		return err
	case !isSet && !isOverdue:
		return o.Wait("Kubernetes to notice that node "+node+" is down", drainPollInterval)
	}

	volumes, err := k.AttachedVolumes(ctx, node)
	switch {
	case err != nil || len(volumes) == 0:
		return err
	case !isOverdue:
		return o.Wait("volumes to be detached: "+strings.Join(volumes, ", "), drainPollInterval)
	}
	return fleet.Errorf(fleet.Refused, "%w to node %s: %s", errStillAttached, node, strings.Join(volumes, ", ")).
		WithCause(fleet.Cause{Code: fleet.CodeWorkloads}).
		WithHint("their pods cannot start elsewhere. Check the CSI driver: %s", fleet.Command("cluster health", run.Operation().ClusterID))
}

// releaseVolumesOfLostNode does that before the Node object is deleted, after which no taint can be set.
func (o *Operations) releaseVolumesOfLostNode(ctx context.Context, run *workflow.Run, req operation.Request, k *kube.Cluster) error {
	volumes, err := k.AttachedVolumes(ctx, req.Server.Hostname())
	if err != nil || len(volumes) == 0 || !operation.IsConfirmedOff(ctx, o.Runner, req.Server) {
		return err
	}
	err = o.releaseVolumes(ctx, run, k, req.Server.Hostname())
	if errors.Is(err, errStillAttached) { // a dead server stays removable
		run.Warn(ctx, "%v", err)
		return nil
	}
	return err
}

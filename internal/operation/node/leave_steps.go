package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// removeFromClusterSteps returns the steps that remove a wiped or lost node from etcd and Kubernetes.
func (o *Operations) removeFromClusterSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "take it out of etcd", Do: o.RequestStep(o.removeFromEtcd)},
		{Name: "delete its node", Do: o.RequestStep(o.deleteNode)},
	}
}

func (o *Operations) removeAndUnassignSteps() []workflow.Step {
	return append(o.removeFromClusterSteps(), workflow.Step{Name: operation.FreeServerStep, Do: o.unassignServer})
}

// verifyLost checks once more that a server declared lost is really gone.
func (o *Operations) verifyLost(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if err := o.checkLeave(ctx, req); err != nil {
		return err
	}
	if err := o.saveOldEndpoint(ctx, run); err != nil {
		return err
	}
	balancer.Leave(ctx, o.Runner, run, req.Server)
	return o.waitUntilKnownDead(ctx, req)
}

func memberIndexOf(view etcd.View, s fleet.Server) int {
	return slices.IndexFunc(view.Members, func(m etcd.Member) bool { return m.RunsOn(s) })
}

// removeFromEtcd removes the control plane from etcd if the others still list it. A node whose etcd was not running is
// wiped without leaving.
func (o *Operations) removeFromEtcd(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !operation.HasVote(req) {
		return nil
	}
	if err := o.checkStillLost(ctx, req); err != nil {
		return err
	}
	controlPlanes, err := o.otherControlPlanes(ctx, req)
	if err != nil {
		return err
	}
	view := o.Etcd.Inspect(ctx, req.Cluster, controlPlanes)
	unhealthy := view.Problem != "" && !view.Alarmed || len(view.Members) == 0
	if unhealthy && req.Options.(disruptionOptions).AllowsQuorumLoss() {
		run.Warn(ctx, "etcd of %s does not work without %s: %s", req.Cluster.Name, req.Server.Name, view.Problem)
		return nil
	}
	if unhealthy {
		return o.WaitAtMost("etcd of "+req.Cluster.Name+" to list its members: "+view.Problem,
			drainPollInterval, apiUnreachableTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check etcd: %s. Then: %s", fleet.Command("etcd status", req.Cluster.Name), operation.RetryCommand(run))
	}

	i := memberIndexOf(view, req.Server)
	if i < 0 {
		run.Log(ctx, "etcd of %s has %d members, and %s is not one of them", req.Cluster.Name, len(view.Members), req.Server.Name)
		return o.Etcd.RecordMembers(ctx, req.Cluster.ID, view)
	}
	if err := o.Etcd.RemoveMemberUnchecked(ctx, &req.Cluster, view, view.Members[i].ID); err != nil {
		return err
	}
	run.Log(ctx, "member %s (%x) removed from etcd", view.Members[i].Name(), view.Members[i].ID)
	return nil
}

// deleteNode deletes the node from Kubernetes, which then starts its pods elsewhere.
func (o *Operations) deleteNode(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !req.Server.Assignment.Assigned() || req.Cluster.BootstrappedAt.IsZero() {
		return nil
	}
	if err := o.checkStillLost(ctx, req); err != nil {
		return err
	}
	if err := o.RecordNodeLeft(ctx, req.Cluster.ID, req.Server.Hostname()); err != nil {
		return err
	}
	isReleasing := false
	err := o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		err := o.releaseVolumesOfLostNode(ctx, run, req, k)
		if _, isReleasing = errors.AsType[*workflow.Pause](err); err != nil {
			return err
		}
		return k.DeleteNode(ctx, req.Server.Hostname())
	})
	_, paused := errors.AsType[*workflow.Pause](err)
	switch {
	case paused && !isReleasing && req.Options.(disruptionOptions).AllowsQuorumLoss():
		run.Warn(ctx, "the Kubernetes API is unreachable: the Node object %s was not deleted", req.Server.Hostname())
		run.SetOutcome("Done, Node object not deleted")
		return nil
	case err == nil:
		run.Log(ctx, "node %s deleted from Kubernetes", req.Server.Hostname())
	}
	return err
}

func (o *Operations) unassignServer(ctx context.Context, run *workflow.Run) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	var lostAt time.Time
	if isDeclaredLost(req) {
		lostAt = o.Now()
	}
	err = manage.ReleaseServer(ctx, o.layers, run.Operation().Actor, req.Server.ID, lostAt)
	if fleet.KindOf(err) == fleet.Conflict {
		return o.Wait("another change to "+req.Server.Name+" to finish", bootPollInterval)
	}
	if err == nil {
		run.Log(ctx, "%s is unassigned", req.Server.Name)
	}
	return err
}

// releaseCordonUnlessWiping uncordons a node that was not wiped. A node that is going down keeps our cordon, because Kubernetes
// considers it Ready for most of a minute and would schedule pods on it. Package reconcile removes that cordon later.
func (o *Operations) releaseCordonUnlessWiping(ctx context.Context, run *workflow.Run) error {
	state, err := downtimeKey.Get(run)
	if err != nil || state.Node == "" {
		return err
	}
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	boot, bootErr := o.BootID(ctx, s)
	if !state.RequestedAt.IsZero() && (bootErr != nil || boot == state.BootID) {
		return nil
	}
	return o.releaseCordon(ctx, run)
}

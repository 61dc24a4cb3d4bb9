package cluster

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// recoverRetryPoint starts over with the newest remaining data, which may be the stored snapshot. If etcd is running by now,
// only the last steps remain.
func (o *Operations) recoverRetryPoint(
	ctx context.Context, op fleet.Operation, _ fleet.Server,
) (string, []workflow.Edit, error) {
	surveyStarted := func(s fleet.OperationStep) bool { return s.Name == surveyStep && s.State != fleet.Pending }
	if !slices.ContainsFunc(op.Steps, surveyStarted) { // it has not been confirmed yet
		return "", nil, nil
	}
	values := []workflow.Edit{retriedKey.To(true)}
	if op.Step != waitForEtcdStep {
		return surveyStep, values, nil
	}
	status, err := o.Etcd.Status(ctx, op.ClusterID)
	if err != nil {
		return "", nil, err
	}
	if _, hasLeader := status.Leader(); hasLeader {
		return "", nil, nil
	}
	return surveyStep, values, nil
}

// resumeIfEtcdRunning reports whether a retried recovery finds an etcd with a leader, because it was recovered by hand or regained
// its quorum. Then only the last steps remain. A roll-back starts with a leader, so the check applies to it only once
// it has asked for the restore.
func (o *Operations) resumeIfEtcdRunning(
	ctx context.Context, run *workflow.Run, req recoverRequest, previous recoveryState,
) (bool, error) {
	options := req.Options
	if retried, err := retriedKey.Get(run); err != nil || !retried || options.RollBack && previous.RestoreRequestedAt.IsZero() {
		return false, err
	}
	survey, err := o.surveyMembers(ctx, req.Cluster)
	if _, hasLeader := survey.Leader(); err != nil || !hasLeader {
		return false, err
	}

	next := recoveryState{SnapshotID: previous.SnapshotID, FoundRunning: true}
	if options.RollBack { // this is our etcd
		next.Cordons, next.RestoreRequestedAt = previous.Cordons, previous.RestoreRequestedAt
	}
	for _, report := range survey.reachable {
		next.ControlPlanes = append(next.ControlPlanes, wipeState{ServerID: report.server.ID})
	}
	var nonMembers []string // not in the running etcd; their disks hold another one
	for _, name := range options.LostServers() {
		if _, unreachable := survey.unreachable[name]; !unreachable {
			continue
		}
		next.Lost = append(next.Lost, name)
		member := func(s fleet.Server) bool {
			return s.Name == name && slices.ContainsFunc(survey.Members, func(m etcd.Member) bool { return m.RunsOn(s) })
		}
		if !slices.ContainsFunc(survey.Servers, member) {
			nonMembers = append(nonMembers, name)
		}
	}
	if err := o.markLost(ctx, run, survey, nonMembers); err != nil {
		return false, err
	}
	run.Warn(ctx, "etcd of %s is running again: it keeps its data, no snapshot is restored, and only the final steps run", req.Cluster.Name)
	return true, recoveryKey.Set(ctx, run, next)
}

// skipIfEtcdRunning wraps a step so that it does nothing if the recovery found etcd running.
func skipIfEtcdRunning(do workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		if r, err := recoveryKey.Get(run); err != nil || r.FoundRunning {
			return run.NotNeeded(err)
		}
		return do(ctx, run)
	}
}

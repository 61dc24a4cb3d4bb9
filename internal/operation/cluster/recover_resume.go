package cluster

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// recoverAgain begins anew with the newest data that is left, which may be the snapshot that is kept, unless etcd runs by now: then only what follows is
// left.
func (o *Operations) recoverAgain(ctx context.Context, op fleet.Operation, _ fleet.Server) (string, map[string]any, error) {
	begun := func(s fleet.OperationStep) bool { return s.Name == firstLook && s.State != fleet.Pending }
	if !slices.ContainsFunc(op.Steps, begun) { // nobody has agreed to it
		return "", nil, nil
	}
	after := slices.Contains([]string{"wait for etcd", "wait for the Kubernetes API", "restart the kubelets", restartSystem, "wait for the nodes"}, op.Step)
	anew := map[string]any{retriedKey: true}
	if !after {
		return firstLook, anew, nil
	}
	e, err := o.Etcd.Status(ctx, op.ClusterID)
	if err != nil {
		return "", nil, err
	}
	if _, leads := e.Leader(); leads {
		return "", nil, nil
	}
	return firstLook, anew, nil
}

// resumeIfRunning reports whether a recovery that is tried again finds an etcd with a leader: somebody has recovered it by hand, or its quorum
// is back. Then only the last steps are left. A roll-back begins with a leader, so there that proves nothing.
func (o *Operations) resumeIfRunning(ctx context.Context, run *workflow.Run, in operation.Request, was recovery) (bool, error) {
	options, retried := in.Options.(verb.RecoverOptions), false
	if _, err := run.Get(retriedKey, &retried); err != nil || !retried || options.RollBack {
		return false, err
	}
	r, err := o.ruins(ctx, in.Cluster)
	if _, leads := r.Leader(); err != nil || !leads {
		return false, err
	}

	now := recovery{Snapshot: was.Snapshot, Running: true}
	for _, w := range r.answer {
		now.Planes = append(now.Planes, ruin{Server: w.server.ID})
	}
	var outside []string // of the etcd that runs: their disks have another one
	for _, name := range options.LostServers() {
		if _, silent := r.silent[name]; !silent {
			continue
		}
		now.Lost = append(now.Lost, name)
		member := func(s fleet.Server) bool {
			return s.Name == name && slices.ContainsFunc(r.Members, func(m etcd.Member) bool { return m.Of(s) })
		}
		if !slices.ContainsFunc(r.Servers, member) {
			outside = append(outside, name)
		}
	}
	if err := o.giveUp(ctx, run, r, outside); err != nil {
		return false, err
	}
	run.Warn(ctx, "etcd of %s runs again: it keeps the data that it has, no snapshot is restored, and only the last steps are done", in.Cluster.Name)
	return true, run.Set(ctx, recoveryKey, now)
}

// unlessRunning makes a step do nothing if the recovery has found etcd running.
func unlessRunning(do func(context.Context, *workflow.Run) error) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		if r, err := recoveryOf(run); err != nil || r.Running {
			return err
		}
		return do(ctx, run)
	}
}

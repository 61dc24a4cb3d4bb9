package operation

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A control plane that is down loses its vote in etcd. Every operation that takes one down first checks that the others keep a
// quorum and that no other one is down. Two operations could pass that check at the same moment, so they also take a per-cluster
// lock that is stored in the database.

// VotesWithout queries the control planes and returns the etcd votes that would remain without req.Server.
func (r *Runner) VotesWithout(ctx context.Context, req Request) (etcd.Votes, error) {
	if !mayHaveVote(req) {
		return etcd.Votes{}, nil
	}
	view, err := r.cachedEtcdView(ctx, req)
	return view.VotesWithout(req.Server), err
}

// HasVote reports whether the server is a control plane node of a bootstrapped cluster.
func HasVote(req Request) bool {
	return req.Server.Assignment.Role == fleet.ControlPlane && req.Server.IsNode() && !req.Cluster.BootstrappedAt.IsZero()
}

// mayHaveVote reports whether the server may be an etcd voter. A server whose install has stopped may be one too; only etcd knows.
func mayHaveVote(req Request) bool {
	a := req.Server.Assignment
	return a.Role == fleet.ControlPlane && a.Assigned() && !a.Draft && !req.Cluster.BootstrappedAt.IsZero()
}

// CheckQuorumWithout returns an error if etcd would lose its quorum without req.Server. overrideHint tells the user how to proceed anyway.
func (r *Runner) CheckQuorumWithout(ctx context.Context, req Request, overrideHint fleet.Advice) error {
	if !mayHaveVote(req) {
		return nil
	}
	view, err := r.cachedEtcdView(ctx, req)
	if err != nil {
		return err
	}
	v := view.VotesWithout(req.Server)
	if !v.LosesQuorum() {
		return nil
	}
	if noVote, err := r.hasNoLiveVote(ctx, req, view); noVote || err != nil {
		return err
	}
	return QuorumLostError(req, v, overrideHint)
}

// QuorumLostError returns the refusal to take a control plane down. overrideHint tells the user how to proceed anyway.
func QuorumLostError(req Request, v etcd.Votes, overrideHint fleet.Advice) error {
	first := fleet.Advicef("check the other control planes first: %s", fleet.Command("cluster health", req.Cluster.Name))
	if v.Voters == 1 {
		first = fleet.Advicef("it is the only control plane; pods on other nodes keep running")
	}
	return fleet.Errorf(fleet.Refused, "without %s, etcd of cluster %s has no quorum (%s): the Kubernetes API would be unavailable until it is back", req.Server.Name, req.Cluster.Name, v).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{req.Server.Name}}).
		WithHint("%s. To continue anyway: %s", first, overrideHint)
}

// hasNoLiveVote reports whether the control plane is not an etcd member or is already down. If that cannot be determined, it
// returns false.
func (r *Runner) hasNoLiveVote(ctx context.Context, req Request, view etcd.View) (bool, error) {
	i := slices.IndexFunc(view.Members, func(m etcd.Member) bool { return m.Hostname == req.Server.Hostname() })
	switch {
	case view.RunsSeparateEtcd(req.Server):
		return true, nil
	case i < 0:
		return len(view.Members) > 0 || !req.Server.IsNode(), nil
	case view.Members[i].Running:
		return false, nil
	}
	why, err := r.Etcd.MaybeAliveReason(ctx, req.Cluster, view.Members[i])
	if fleet.KindOf(err) == fleet.Unavailable {
		return false, nil
	}
	return why == "", err
}

// WaitUntilSafeToStop pauses the operation until its control plane may go down: no other one is down, and etcd is healthy
// without it. Callers check again right before the shutdown, because moving pods takes time. A control plane that is already
// down does not wait.
//
// acceptsLoss reports whether the quorum may be lost; overrideHint tells the user how to accept that.
func (r *Runner) WaitUntilSafeToStop(ctx context.Context, run *workflow.Run, req Request, overrideHint fleet.Advice, acceptsLoss func(etcd.Votes) bool) error {
	if !mayHaveVote(req) {
		return nil
	}
	if !req.Server.IsNode() { // most such servers never were a member
		view, err := r.cachedEtcdView(ctx, req)
		if err != nil {
			return err
		}
		if noVote, err := r.hasNoLiveVote(ctx, req, view); noVote || err != nil {
			return err
		}
	}

	blocker := r.LockControlPlane(ctx, run, req.Cluster)
	if _, paused := errors.AsType[*workflow.Pause](blocker); blocker != nil && !paused {
		return blocker
	}
	view, err := r.refreshEtcdView(ctx, req) // query again under the lock; the state may have changed
	if err != nil {
		return err
	}
	if blocker == nil {
		v := view.VotesWithout(req.Server)
		if v.LosesQuorum() && !acceptsLoss(v) { // one missed query must not end a rollout
			if view, err = r.refreshEtcdView(ctx, req); err != nil {
				return err
			}
			v = view.VotesWithout(req.Server)
		}
		switch {
		case acceptsLoss(v):
			return nil
		case v.LosesQuorum():
			blocker = QuorumLostError(req, v, overrideHint)
		default:
			blocker = r.waitForHealthyMembers(req, view, "to be healthy without "+req.Server.Name, func(m etcd.Member) bool { return m.Hostname != req.Server.Hostname() })
		}
	}
	if blocker == nil {
		return nil
	}
	if noVote, err := r.hasNoLiveVote(ctx, req, view); noVote || err != nil {
		return err
	}
	return blocker
}

const etcdHealthyTimeout = 10 * time.Minute

// WaitForEtcdRejoin pauses the operation until its control plane votes again and has caught up, so that the next one may go down.
func (r *Runner) WaitForEtcdRejoin(ctx context.Context, req Request) error {
	if !HasVote(req) {
		return nil
	}
	view, err := r.cachedEtcdView(ctx, req)
	if err != nil {
		return err
	}
	return r.waitForHealthyMembers(req, view, "to have "+req.Server.Name+" back", func(m etcd.Member) bool { return m.Hostname == req.Server.Hostname() })
}

// waitForHealthyMembers returns a pause until all members selected by include are healthy.
func (r *Runner) waitForHealthyMembers(req Request, view etcd.View, waitingFor string, include func(etcd.Member) bool) error {
	why := view.UnsettledReason(include)
	if why == "" {
		return nil
	}
	return r.WaitAtMost("etcd of "+req.Cluster.Name+" "+waitingFor+": "+why, lockPollInterval, etcdHealthyTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check the control planes: %s", fleet.Command("cluster health", req.Cluster.Name))
}

// CheckNotEtcdMember refuses to wipe a control plane that is a member of its running cluster's etcd, which would wait for it
// forever and lose its quorum sooner. Call it before the reboot: a two-member etcd stops answering once one member is down. It
// also refuses while the server could join the wrong etcd; see CheckSafeToJoinEtcd.
func (r *Runner) CheckNotEtcdMember(ctx context.Context, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane {
		return nil
	}
	cluster, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err
	}
	if err := r.CheckSafeToJoinEtcd(ctx, cluster, s); err != nil {
		return err
	}
	isRebuilding, err := r.Store.IsRebuilding(ctx, cluster)
	if err != nil || isRebuilding { // there is no etcd to ask, and the snapshot will bring no members
		return err
	}
	return r.Etcd.CheckNotMember(ctx, cluster, s)
}

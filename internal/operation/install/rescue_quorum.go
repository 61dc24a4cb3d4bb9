package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// checkQuorumForRescue refuses to stop a control plane that etcd's quorum needs. One whose etcd does not answer passes, since
// that is what the rescue system is for.
func (o *Operations) checkQuorumForRescue(ctx context.Context, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane || !s.Assignment.Assigned() || s.Provider == fleet.Manual { // the manager cannot stop a manually added server
		return nil
	}
	req, err := o.rescueRequest(ctx, s)
	if err != nil {
		return err
	}
	v, err := o.VotesWithout(ctx, req)
	if err != nil || !v.IsRunning || !v.LosesQuorum() {
		return err
	}
	return operation.QuorumLostError(req, v, shutDownFirstHint(s))
}

func (o *Operations) rescueRequest(ctx context.Context, s fleet.Server) (operation.Request, error) {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	return operation.Request{Server: s, Cluster: c}, err
}

// shutDownFirstHint explains how to accept the quorum loss: shut the server down first, after which a rescue boot costs no vote.
func shutDownFirstHint(s fleet.Server) fleet.Advice {
	off := fleet.Command("server shutdown", s.Ref(), "--pods=stop", "--lose-quorum")
	if !s.IsNode() {
		off = fleet.Command("server power", s.Ref(), "off", "--lose-quorum")
	}
	return fleet.Advicef("%s; then boot its rescue system", off)
}

// waitUntilSafeToReset has a voting control plane wait until no other one is down, and then records it as going down. For an
// install it only checks again that the server is not an etcd member, because the wait for the restart budget may have taken an
// hour.
func (o *Operations) waitUntilSafeToReset(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane || !s.Assignment.Assigned() {
		return nil
	}
	if run.Operation().Kind == verb.Install.Kind {
		return o.CheckNotEtcdMember(ctx, s)
	}
	req, err := o.rescueRequest(ctx, s)
	if err != nil {
		return err
	}
	memberRuns := false
	if err := o.WaitUntilSafeToStop(ctx, run, req, shutDownFirstHint(s), func(v etcd.Votes) bool { memberRuns = v.IsRunning; return !memberRuns }); err != nil || !memberRuns {
		return err
	}
	shutdown := operation.ShutdownRecord{RequestedAt: o.Now()}
	if shutdown.BootID, err = o.BootID(ctx, s); err != nil {
		return nil //nolint:nilerr // it has gone just now
	}
	return operation.ShutdownKey.Set(ctx, run, shutdown)
}

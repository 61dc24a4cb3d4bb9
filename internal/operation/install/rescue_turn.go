package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// mayStop refuses to stop a control plane without which etcd has no quorum. One whose etcd does not answer is what rescue is for.
func (o *Operations) mayStop(ctx context.Context, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane || !s.Assignment.Assigned() || s.Provider == fleet.Manual { // nobody stops that one from here
		return nil
	}
	in, err := o.rescued(ctx, s)
	if err != nil {
		return err
	}
	v, err := o.VotesWithout(ctx, in)
	if err != nil || !v.IsRunning || !v.LosesQuorum() {
		return err
	}
	return operation.QuorumLostError(in, v, shutDownFirst(s))
}

func (o *Operations) rescued(ctx context.Context, s fleet.Server) (operation.Request, error) {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	return operation.Request{Server: s, Cluster: c}, err
}

// shutDownFirst is how the loss of the quorum is accepted: of a server that is off, nothing is lost.
func shutDownFirst(s fleet.Server) fleet.Advice {
	off := fleet.Command("server shutdown", s.Name, "--pods=stop", "--lose-quorum")
	if !s.IsNode() {
		off = fleet.Command("server power", s.Name, "off", "--lose-quorum")
	}
	return fleet.Advicef("%s; then boot its rescue system", off)
}

// awaitTurn has a control plane that still votes wait until no other one is away. One that is to be wiped has no vote: the budget of
// restarts may have come back an hour after that was looked at first.
func (o *Operations) awaitTurn(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane || !s.Assignment.Assigned() {
		return nil
	}
	if run.Operation().Kind == verb.Install.Kind {
		return o.CheckNotEtcdMember(ctx, s)
	}
	in, err := o.rescued(ctx, s)
	if err != nil {
		return err
	}
	runs := false
	if err := o.WaitUntilSafeToStop(ctx, run, in, shutDownFirst(s), func(v etcd.Votes) bool { runs = v.IsRunning; return !runs }); err != nil || !runs {
		return err
	}
	ended := operation.ShutdownRecord{RequestedAt: o.Now()}
	if ended.BootID, err = o.BootID(ctx, s); err != nil {
		return nil //nolint:nilerr // it has gone just now
	}
	return run.Set(ctx, operation.ShutdownKey, ended)
}

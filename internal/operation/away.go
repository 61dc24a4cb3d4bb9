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

// A control plane that is away takes its vote in etcd with it. Whatever takes one away asks here first: whether the others have a
// quorum, and whether another one is away already. Who only looks may see what a second one sees at the same moment, and both would
// go on; so there is one place for it in a cluster, and who has it is written down.

// VotesWithout asks the control planes of a cluster how its etcd would do without one of them.
func (o *Runner) VotesWithout(ctx context.Context, in Order) (etcd.Votes, error) {
	if !mayVote(in) {
		return etcd.Votes{}, nil
	}
	look, err := o.lookAround(ctx, in)
	return look.Without(in.Server), err
}

// HasVote says whether a server is a control plane of an etcd that runs.
func HasVote(in Order) bool {
	return in.Server.Assignment.Role == fleet.ControlPlane && in.Server.IsNode() && !in.Cluster.BootstrappedAt.IsZero()
}

// mayVote says whether a server may have a vote: one whose install has stopped may as well, so that only etcd can tell.
func mayVote(in Order) bool {
	a := in.Server.Assignment
	return a.Role == fleet.ControlPlane && a.Assigned() && !a.Draft && !in.Cluster.BootstrappedAt.IsZero()
}

// MayTakeAway refuses to take a server away from its cluster if etcd has no quorum without it. way is how to do it all the same.
func (o *Runner) MayTakeAway(ctx context.Context, in Order, way fleet.Advice) error {
	if !mayVote(in) {
		return nil
	}
	look, err := o.lookAround(ctx, in)
	if err != nil {
		return err
	}
	v := look.Without(in.Server)
	if !v.Lost() {
		return nil
	}
	if gone, err := o.gone(ctx, in, look); gone || err != nil {
		return err
	}
	return QuorumLost(in, v, way)
}

// QuorumLost refuses to take a control plane away. way is how to do it all the same.
func QuorumLost(in Order, v etcd.Votes, way fleet.Advice) error {
	return fleet.Errorf(fleet.Refused, "without %s, etcd of cluster %s has no quorum (%s): the Kubernetes API would not answer until it is back", in.Server.Name, in.Cluster.Name, v).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{in.Server.Name}}).
		WithHint("look at the other control planes first: %s. To do it all the same: %s", fleet.Command("cluster health", in.Cluster.Name), way)
}

// gone says that a control plane has no vote that could be taken away: etcd does not have it as a member, or it is down already. Where
// nobody can tell, it counts as there.
func (o *Runner) gone(ctx context.Context, in Order, look etcd.Look) (bool, error) {
	i := slices.IndexFunc(look.Members, func(m etcd.Member) bool { return m.Hostname == in.Server.Hostname() })
	switch {
	case look.Apart(in.Server):
		return true, nil
	case i < 0:
		return len(look.Members) > 0 || !in.Server.IsNode(), nil
	case look.Members[i].Running:
		return false, nil
	}
	why, err := o.Etcd.Lives(ctx, in.Cluster, look.Members[i])
	if fleet.KindOf(err) == fleet.Unavailable {
		return false, nil
	}
	return why == "", err
}

// AwaitTurn has a control plane wait until it may be taken away: until no other one is, and etcd is well without it. Whatever takes one
// away comes by here, and again right before it does: moving pods takes its time. What is away already waits for nobody.
//
// accepts says whether the quorum may be lost; way is how to have that accepted.
func (o *Runner) AwaitTurn(ctx context.Context, run *workflow.Run, in Order, way fleet.Advice, accepts func(etcd.Votes) bool) error {
	if !mayVote(in) {
		return nil
	}
	if !in.Server.IsNode() { // most of these never were a member
		look, err := o.lookAround(ctx, in)
		if err != nil {
			return err
		}
		if gone, err := o.gone(ctx, in, look); gone || err != nil {
			return err
		}
	}

	against := o.TakePlace(ctx, run, in.Cluster)
	if _, taken := errors.AsType[*workflow.Pause](against); against != nil && !taken {
		return against
	}
	look, err := o.lookAnew(ctx, in) // with the lock: what was seen without it may have changed
	if err != nil {
		return err
	}
	if against == nil {
		v := look.Without(in.Server)
		switch {
		case accepts(v):
			return nil
		case v.Lost():
			against = QuorumLost(in, v, way)
		default:
			against = o.unsettled(in, look, "to be well without "+in.Server.Name, func(m etcd.Member) bool { return m.Hostname != in.Server.Hostname() })
		}
	}
	if against == nil {
		return nil
	}
	if gone, err := o.gone(ctx, in, look); gone || err != nil {
		return err
	}
	return against
}

const othersPatient = 10 * time.Minute

// AwaitBack waits until a control plane votes again and has caught up: the next one may go then.
func (o *Runner) AwaitBack(ctx context.Context, in Order) error {
	if !HasVote(in) {
		return nil
	}
	look, err := o.lookAround(ctx, in)
	if err != nil {
		return err
	}
	return o.unsettled(in, look, "to have "+in.Server.Name+" back", func(m etcd.Member) bool { return m.Hostname == in.Server.Hostname() })
}

// unsettled waits until nothing is against the members that count.
func (o *Runner) unsettled(in Order, look etcd.Look, what string, counts func(etcd.Member) bool) error {
	why := look.Unsettled(counts)
	if why == "" {
		return nil
	}
	return workflow.Wait("etcd of "+in.Cluster.Name+" "+what+": "+why, o.Paced(placeLook)).Within(o.Paced(othersPatient)).
		Because(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at the control planes: %s", fleet.Command("cluster health", in.Cluster.Name))
}

// NoMember refuses to wipe a control plane that etcd of its running cluster counts as a member: etcd would wait for it
// for ever, and lose its quorum the sooner. It is asked before the machine is rebooted: two members without one of them
// answer no more. It also refuses while the server could join the wrong etcd: see MayJoinEtcd.
func (o *Runner) NoMember(ctx context.Context, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane {
		return nil
	}
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err
	}
	if err := o.MayJoinEtcd(ctx, cluster, s); err != nil {
		return err
	}
	return o.Etcd.CheckNotMember(ctx, cluster, s)
}

package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A control plane that is away takes its vote in etcd with it. Whatever takes one away asks here first: whether the others have a
// quorum, and whether another one is away already. Who only looks may see what a second one sees at the same moment, and both would
// go on; so there is one place for it in a cluster, and who has it is written down.

// Votes are those in the etcd of a cluster while one control plane is away.
type Votes struct {
	Voters, Left int
	Own          bool   // one of the voters is its own: not where somebody took that out before, or etcd was recovered without it
	Runs         bool   // its own member does, and its node says so
	Apart        bool   // it runs an etcd of its own, that the others have no part in
	Why          string // etcd is not well as it is
}

// Lost says that etcd would have no quorum, or that nobody can tell.
func (v Votes) Lost() bool { return v.Left < v.needed() }

func (v Votes) needed() int { return v.Voters/2 + 1 }

// String says how many there would be.
func (v Votes) String() string {
	if v.Why != "" {
		return v.Why
	}
	return fmt.Sprintf("%d of %d members would run, %d are needed", v.Left, v.Voters, v.needed())
}

// GoesOn says that etcd has a quorum once a control plane has left it for good.
func (v Votes) GoesOn() bool { return v.Why == "" && v.Left > 0 && v.Left >= v.Others()/2+1 }

// Others are how many voters there are beside its own.
func (v Votes) Others() int {
	if v.Own {
		return v.Voters - 1
	}
	return v.Voters
}

// Remaining says how many members etcd has once a control plane has left it for good.
func (v Votes) Remaining() string {
	if v.Why != "" {
		return v.Why
	}
	if v.Others() == 1 && v.Left == 1 {
		return "1 member remains, and runs"
	}
	return fmt.Sprintf("%d members remain, and %d of them run", v.Others(), v.Left)
}

// VotesWithout asks the control planes of a cluster how its etcd would do without one of them.
func (o *Operations) VotesWithout(ctx context.Context, in Order) (Votes, error) {
	if !mayVote(in) {
		return Votes{}, nil
	}
	look, err := o.lookAround(ctx, in)
	return look.without(in.Server), err
}

func (l EtcdLook) without(s fleet.Server) Votes {
	v := Votes{Why: l.Why, Apart: l.Apart(s)}
	for _, m := range l.Members {
		own := m.Hostname == s.Hostname()
		v.Runs = v.Runs || own && m.Running
		if m.Learner {
			continue
		}
		v.Voters++
		v.Own = v.Own || own
		if m.Running && !own {
			v.Left++
		}
	}
	return v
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
func (o *Operations) MayTakeAway(ctx context.Context, in Order, way fleet.Advice) error {
	if !mayVote(in) {
		return nil
	}
	look, err := o.lookAround(ctx, in)
	if err != nil {
		return err
	}
	v := look.without(in.Server)
	if !v.Lost() {
		return nil
	}
	if gone, err := o.gone(ctx, in, look); gone || err != nil {
		return err
	}
	return QuorumLost(in, v, way)
}

// QuorumLost refuses to take a control plane away. way is how to do it all the same.
func QuorumLost(in Order, v Votes, way fleet.Advice) error {
	return fleet.Errorf(fleet.Refused, "without %s, etcd of cluster %s has no quorum (%s): the Kubernetes API would not answer until it is back", in.Server.Name, in.Cluster.Name, v).
		Because(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{in.Server.Name}}).
		WithHint("look at the other control planes first: %s. To do it all the same: %s", fleet.Do("cluster health", in.Cluster.Name), way)
}

// gone says that a control plane has no vote that could be taken away: etcd does not have it as a member, or it is down already. Where
// nobody can tell, it counts as there.
func (o *Operations) gone(ctx context.Context, in Order, look EtcdLook) (bool, error) {
	i := slices.IndexFunc(look.Members, func(m EtcdMember) bool { return m.Hostname == in.Server.Hostname() })
	switch {
	case look.Apart(in.Server):
		return true, nil
	case i < 0:
		return len(look.Members) > 0 || !in.Server.IsNode(), nil
	case look.Members[i].Running:
		return false, nil
	}
	why, err := o.Lives(ctx, in.Cluster, look.Members[i])
	if fleet.KindOf(err) == fleet.Unavailable {
		return false, nil
	}
	return why == "", err
}

// AwaitTurn has a control plane wait until it may be taken away: until no other one is, and etcd is well without it. Whatever takes one
// away comes by here, and again right before it does: moving pods takes its time. What is away already waits for nobody.
//
// accepts says whether the quorum may be lost; way is how to have that accepted.
func (o *Operations) AwaitTurn(ctx context.Context, run *workflow.Run, in Order, way fleet.Advice, accepts func(Votes) bool) error {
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
		v := look.without(in.Server)
		switch {
		case accepts(v):
			return nil
		case v.Lost():
			against = QuorumLost(in, v, way)
		default:
			against = o.unsettled(in, look, "to be well without "+in.Server.Name, func(m EtcdMember) bool { return m.Hostname != in.Server.Hostname() })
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

const (
	mostBehind    = 1000 // changes: those of a moment, between two members that were asked one after the other
	othersPatient = 10 * time.Minute
)

// Lags says whether a member has yet to catch up with the others.
func (m EtcdMember) Lags() bool { return m.Running && m.Behind > mostBehind }

// Unsettled says why etcd is not well, or one of the members that count; "" if nothing is against them.
func (l EtcdLook) Unsettled(counts func(EtcdMember) bool) string {
	switch {
	case l.Why != "":
		return l.Why
	case l.Electing:
		return "it elects a leader"
	case slices.ContainsFunc(l.Members, func(m EtcdMember) bool { return len(m.Missed) > 0 }):
		return "its members do not agree on who they are"
	}
	for _, m := range l.Members {
		name := cmp.Or(m.Hostname, "a new member")
		switch {
		case !counts(m):
		case m.Learner || m.Hostname == "":
			return name + " has no vote yet"
		case !m.Running:
			return name + " does not run"
		case m.Lags():
			return fmt.Sprintf("%s has %d changes to catch up with", name, m.Behind)
		}
	}
	return ""
}

// AwaitBack waits until a control plane votes again and has caught up: the next one may go then.
func (o *Operations) AwaitBack(ctx context.Context, in Order) error {
	if !HasVote(in) {
		return nil
	}
	look, err := o.lookAround(ctx, in)
	if err != nil {
		return err
	}
	return o.unsettled(in, look, "to have "+in.Server.Name+" back", func(m EtcdMember) bool { return m.Hostname == in.Server.Hostname() })
}

// unsettled waits until nothing is against the members that count.
func (o *Operations) unsettled(in Order, look EtcdLook, what string, counts func(EtcdMember) bool) error {
	why := look.Unsettled(counts)
	if why == "" {
		return nil
	}
	return workflow.Wait("etcd of "+in.Cluster.Name+" "+what+": "+why, o.Paced(placeLook)).Within(o.Paced(othersPatient)).
		Because(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at the control planes: %s", fleet.Do("cluster health", in.Cluster.Name))
}

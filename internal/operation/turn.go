package operation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// TakeTurn gives an operation the turn of its cluster to take away a node whose pods move, until it is over: of two nodes that go at the
// same time, none can take the pods of the other. A roll-out that takes away several at a time has it for all of them.
func (o *Runner) TakeTurn(ctx context.Context, run *workflow.Run, in Order) error {
	if parent := run.Operation().ParentID; parent != "" {
		holder, err := o.Store.Setting(ctx, turnOf(in.Cluster))
		if err != nil || strings.HasPrefix(holder, parent+" ") {
			return err
		}
	}
	return o.takeOnly(ctx, run, turnOf(in.Cluster), "another node of "+in.Cluster.Name+" to be back", func(last fleet.Operation) error {
		return o.cameBack(ctx, run, last)
	})
}

func turnOf(c fleet.Cluster) string { return "node-away." + c.ID }

// GiveTurn ends the turn that a roll-out has, before it is over: others may take away a node while none of its own is.
func (o *Runner) GiveTurn(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	was, err := o.Store.Setting(ctx, turnOf(cluster))
	if err != nil || !strings.HasPrefix(was, run.ID()+" ") {
		return err
	}
	_, err = o.Store.ChangeSetting(ctx, turnOf(cluster), was, "")
	return err
}

// AwaitLost waits as TakeTurn does for a node that was lost, and takes nothing.
func (o *Runner) AwaitLost(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	_, last, err := o.holder(ctx, turnOf(cluster))
	if err != nil || last == nil {
		return err
	}
	return o.cameBack(ctx, run, *last)
}

// cameBack waits for a node that an operation has lost, if ours was ordered before anybody knew: what was wrong with the first node may be
// wrong with all, and they would go one after the other.
func (o *Runner) cameBack(ctx context.Context, run *workflow.Run, last fleet.Operation) error {
	if last.State != fleet.Failed || last.FinishedAt.Before(run.Operation().CreatedAt) {
		return nil
	}
	s, err := o.Store.Server(ctx, last.ServerID)
	if fleet.KindOf(err) == fleet.NotFound || err == nil && !s.IsNode() {
		return nil
	}
	if err != nil {
		return err
	}
	why, err := o.NotReady(ctx, s)
	if err != nil {
		why = talos.ErrorText(err)
	}
	if why == "" {
		return nil
	}
	return workflow.Wait(fmt.Sprintf("node %s to be Ready (%s): its %s has failed", s.Hostname(), why, verb.Of(last.Kind).Noun), o.Paced(placeLook)).
		Meanwhile("To go on without it, cancel this and order it again").Within(o.Paced(lostPatience)).WithHint("%s", Again(run))
}

// lostPatience is how long a person has to look after a node that was lost.
const lostPatience = time.Hour

// takeOnly gives an operation a place that only one has at a time, until it is over. taken is what the others wait for; after looks at what
// the last one, which is over, has left behind.
//
// Written down is who has it, and a word that is new each time: an operation that was over, and is tried again, does not keep a place that
// somebody else takes at the same moment.
func (o *Runner) takeOnly(ctx context.Context, run *workflow.Run, place, taken string, after func(last fleet.Operation) error) error {
	was, last, err := o.holder(ctx, place)
	if err != nil {
		return err
	}

	if last != nil && last.ID != run.ID() {
		if !last.State.IsFinal() { // it may not be about to end: an exchange of authorities waits for people
			return workflow.Wait(fmt.Sprintf("%s: operation %s (%s) has its place", taken, last.ID, verb.Of(last.Kind).Noun), o.Paced(placeLook))
		}
		if err := after(*last); err != nil {
			return err
		}
	}
	if mine, err := o.Store.ChangeSetting(ctx, place, was, run.ID()+" "+fleet.NewID()); mine || err != nil {
		return err
	}
	return workflow.Wait(taken, o.Paced(placeLook))
}

// holder reads what is written down of a place, and finds the operation that has it or had it last; nil: there is none any more.
func (o *Runner) holder(ctx context.Context, place string) (was string, last *fleet.Operation, err error) {
	was, err = o.Store.Setting(ctx, place)
	id, _, _ := strings.Cut(was, " ")
	if err != nil || id == "" {
		return was, nil, err
	}
	op, err := o.Store.Operation(ctx, id)
	if fleet.KindOf(err) == fleet.NotFound {
		return was, nil, nil
	}
	return was, &op, err
}

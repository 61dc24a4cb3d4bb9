package operation_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A control plane is replaced under its own name. The install of its successor asks about the disk, refuses it, or hangs; people answer, cancel,
// retry and reboot other nodes at random, and the program dies. The old one keeps its data and its vote until the successor's disk is settled.
func TestAPredecessorStaysUntilItsSuccessorIsChecked(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { (&replaceTale{tale: newTale(t, seed)}).happens(t) })
		})
	}
}

type replaceTale struct {
	*tale
	old      *smallNode
	obstacle int
	looks    atomic.Int64
	settled  atomic.Bool // the disk of the successor is agreed on
	written  atomic.Bool
}

func (a *replaceTale) happens(t *testing.T) {
	a.old, a.obstacle = a.nodes[1+a.rand.IntN(2)], a.rand.IntN(3)
	a.installs = []workflow.Step{
		{Name: "check the records", Do: func(context.Context, *workflow.Run) error { return nil }},
		{Name: "choose the disk", Do: a.chooseDisk},
		{Name: "write the image", Do: a.write},
	}
	a.lives(t)
	op := a.ordered(t, verb.Replace, a.old.name, `{"yes": true, "with": "spare-1", "keepName": true, "pods": "stop"}`)
	for round := 0; !a.written.Load(); round++ {
		if round == 400 {
			a.never("the successor is never installed")
			break
		}
		switch a.mended = round > 25; {
		case a.mended:
			a.retries(t, op.ID)
		case a.rand.IntN(6) == 0:
			a.life.left.Store(int64(1 + a.rand.IntN(20)))
		case a.rand.IntN(12) == 0:
			_, err := a.order(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true, "pods": "stop"}`)
			a.says("reboot control-plane-1: %v", err)
		}
		a.passes(time.Duration(5+a.rand.IntN(20)) * time.Second)
		a.attends(t, a.mended || a.rand.IntN(5) == 0)
		if !a.settled.Load() && !a.oldIsWhole() {
			a.never("%s has left while the disk of its successor is not settled", a.old.name)
			break
		}
	}
	a.ends(t)
}

// retries tries an operation again if it has stopped.
func (a *replaceTale) retries(t *testing.T, id string) {
	if op, err := a.store.Operation(t.Context(), id); err == nil && op.State.Final() {
		a.says("retry at %q: %v", op.Step, a.ops.Retry(t.Context(), "test", id))
	}
}

func (a *replaceTale) oldIsWhole() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.old.member && !a.old.empty && !a.old.blank
}

func (a *replaceTale) chooseDisk(_ context.Context, run *workflow.Run) error {
	_, answered := run.Answer()
	switch looks := a.looks.Add(1); {
	case a.settled.Load():
	case a.obstacle == 0 && !answered:
		return workflow.Ask(fleet.Question{Title: "Delete the data?", Text: "Delete the data?", Answers: []string{"sda"}})
	case a.obstacle == 1 && looks == 1:
		return fleet.Errorf(fleet.Refused, "the disk is too small")
	case a.obstacle == 2 && looks < 5:
		return workflow.Wait("the rescue system", a.ops.Paced(time.Minute))
	}
	a.settled.Store(true)
	return nil
}

// write is where the successor would get its config: by then it has the name, and nobody else has.
func (a *replaceTale) write(ctx context.Context, run *workflow.Run) error {
	s, _, err := a.ops.Server(ctx, run)
	if err != nil {
		return err
	}
	if s.Hostname() != a.old.name || a.oldIsWhole() {
		a.never("the successor is installed as %s; %s is still a member: %t", s.Hostname(), a.old.name, a.oldIsWhole())
	}
	a.written.Store(true)
	return nil
}

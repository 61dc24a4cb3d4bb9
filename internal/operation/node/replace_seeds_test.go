package node_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A control plane is replaced under its own name. The successor's install asks about the disk, rejects it, or hangs. Users
// answer, cancel, retry and reboot other nodes at random, and the manager crashes. The old node must keep its data and its vote
// until the successor's disk is confirmed.
func TestAPredecessorStaysUntilItsSuccessorIsChecked(t *testing.T) {
	operationtest.EachSeed(t, 10, func(t *testing.T, seed uint64) { (&replaceScenario{SmallLab: operationtest.NewSmall(t, seed)}).run(t) })
}

type replaceScenario struct {
	*operationtest.SmallLab
	old           *operationtest.SmallNode
	obstacle      int
	attempts      atomic.Int64
	diskConfirmed atomic.Bool
	written       atomic.Bool
}

func (a *replaceScenario) run(t *testing.T) {
	a.old, a.obstacle = a.Nodes[1+a.Rand.IntN(2)], a.Rand.IntN(3)
	a.InstallSteps = []workflow.Step{
		{Name: "check the records", Do: func(context.Context, *workflow.Run) error { return nil }},
		{Name: "choose the disk", Do: a.chooseDisk},
		{Name: "write the image", Do: a.write},
	}
	a.StartManager(t)
	op := a.Start(t, verb.Replace, a.old.Name, `{"yes": true, "with": "spare-1", "keepName": true, "pods": "stop"}`)
	for round := 0; !a.written.Load(); round++ {
		if round == 400 {
			a.RecordViolation("the successor is never installed")
			break
		}
		switch a.Healed = round > 25; {
		case a.Healed:
			a.retryIfStopped(t, op.ID)
		case a.Rand.IntN(6) == 0:
			a.Crash.WritesLeft.Store(int64(1 + a.Rand.IntN(20)))
		case a.Rand.IntN(12) == 0:
			_, err := a.TryStart(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true, "pods": "stop"}`)
			a.RecordEvent("reboot control-plane-1: %v", err)
		}
		a.Sleep(time.Duration(5+a.Rand.IntN(20)) * time.Second)
		a.Supervise(t, a.Healed || a.Rand.IntN(5) == 0)
		if !a.diskConfirmed.Load() && !a.oldIsIntact() {
			a.RecordViolation("%s has left while the disk of its successor is not settled", a.old.Name)
			break
		}
	}
	a.CheckEnd(t)
}

func (a *replaceScenario) retryIfStopped(t *testing.T, id string) {
	if op, err := a.Store.Operation(t.Context(), id); err == nil && op.State.IsFinal() {
		a.RecordEvent("retry at %q: %v", op.Step, a.Ops.Retry(t.Context(), "test", id))
	}
}

func (a *replaceScenario) oldIsIntact() bool {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	return a.old.Member && !a.old.EtcdEmpty && !a.old.Blank
}

func (a *replaceScenario) chooseDisk(_ context.Context, run *workflow.Run) error {
	_, answered := run.Answer()
	switch looks := a.attempts.Add(1); {
	case a.diskConfirmed.Load():
	case a.obstacle == 0 && !answered:
		return workflow.Ask(fleet.Question{Title: "Delete the data?", Text: "Delete the data?", Answers: []string{"sda"}})
	case a.obstacle == 1 && looks == 1:
		return fleet.Errorf(fleet.Refused, "the disk is too small")
	case a.obstacle == 2 && looks < 5:
		return workflow.Wait("the rescue system", a.Ops.Paced(time.Minute))
	}
	a.diskConfirmed.Store(true)
	return nil
}

// write is the step at which the successor would get its config. By then only the successor may have the name.
func (a *replaceScenario) write(ctx context.Context, run *workflow.Run) error {
	s, _, err := a.Ops.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if s.Hostname() != a.old.Name || a.oldIsIntact() {
		a.RecordViolation("the successor is installed as %s; %s is still a member: %t", s.Hostname(), a.old.Name, a.oldIsIntact())
	}
	a.written.Store(true)
	return nil
}

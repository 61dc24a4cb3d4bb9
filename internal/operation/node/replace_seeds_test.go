package node_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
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

func (sc *replaceScenario) run(t *testing.T) {
	sc.old, sc.obstacle = sc.Nodes[1+sc.Rand.IntN(2)], sc.Rand.IntN(3)
	sc.InstallSteps = []workflow.Step{
		{Name: "check the records", Do: func(context.Context, *workflow.Run) error { return nil }},
		{Name: "choose the disk", Do: sc.chooseDisk},
		{Name: "write the image", Do: sc.write},
	}
	sc.StartManager(t)
	op := sc.Start(t, verb.Replace, sc.old.Name, `{"yes": true, "with": "spare-1", "keepName": true, "pods": "stop"}`)
	for round := 0; !sc.written.Load(); round++ {
		if round == 400 {
			sc.RecordViolation("the successor is never installed")
			break
		}
		switch sc.FaultsCleared = round > 25; {
		case sc.FaultsCleared:
			sc.retryIfStopped(t, op.ID)
		case sc.Rand.IntN(6) == 0:
			sc.Crash.WritesLeft.Store(int64(1 + sc.Rand.IntN(20)))
		case sc.Rand.IntN(12) == 0:
			_, err := sc.TryStart(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true, "pods": "stop"}`)
			sc.RecordEvent("reboot control-plane-1: %v", err)
		}
		sc.Sleep(time.Duration(5+sc.Rand.IntN(20)) * time.Second)
		sc.ActAsUser(t, sc.FaultsCleared || sc.Rand.IntN(5) == 0)
		if !sc.diskConfirmed.Load() && !sc.oldIsIntact() {
			sc.RecordViolation("%s has left while the disk of its successor is not settled", sc.old.Name)
			break
		}
	}
	sc.CheckFinalState(t)
}

func (sc *replaceScenario) retryIfStopped(t *testing.T, id string) {
	if op, err := sc.Store.Operation(t.Context(), id); err == nil && op.State.IsFinal() {
		sc.RecordEvent("retry at %q: %v", op.Step, sc.Ops.Retry(t.Context(), "test", id))
	}
}

func (sc *replaceScenario) oldIsIntact() bool {
	sc.Mu.Lock()
	defer sc.Mu.Unlock()
	return sc.old.Member && !sc.old.EtcdEmpty && !sc.old.Blank
}

func (sc *replaceScenario) chooseDisk(_ context.Context, run *workflow.Run) error {
	_, answered := run.Answer()
	switch attempt := sc.attempts.Add(1); {
	case sc.diskConfirmed.Load():
	case sc.obstacle == 0 && !answered:
		return workflow.Ask(fleet.Question{Title: "Delete the data?", Text: "Delete the data?", Answers: []string{"sda"}})
	case sc.obstacle == 1 && attempt == 1:
		return fleet.Errorf(fleet.Refused, "the disk is too small")
	case sc.obstacle == 2 && attempt < 5:
		return workflow.Wait("the rescue system", sc.Ops.Paced(time.Minute))
	}
	sc.diskConfirmed.Store(true)
	return nil
}

// write is the step at which the successor would get its config. By then only the successor may have the name.
func (sc *replaceScenario) write(ctx context.Context, run *workflow.Run) error {
	s, _, err := sc.Ops.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if s.Hostname() != sc.old.Name || sc.oldIsIntact() {
		sc.RecordViolation("the successor is installed as %s; %s is still a member: %t", s.Hostname(), sc.old.Name, sc.oldIsIntact())
	}
	sc.written.Store(true)
	return nil
}

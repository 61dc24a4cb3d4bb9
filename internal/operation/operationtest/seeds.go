package operationtest

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// seedsVariable overrides the seeds of a test: "17", or "1-5000".
const seedsVariable = "TALOS_MANAGER_TEST_SEEDS"

// EachSeed runs test in parallel for the seeds 1 to n, each in a bubble of testing/synctest. A seed that fails logs the command that
// repeats it.
func EachSeed(t *testing.T, n uint64, test func(t *testing.T, seed uint64)) {
	t.Parallel()
	first, last := uint64(1), n
	if chosen := os.Getenv(seedsVariable); chosen != "" {
		from, to, many := strings.Cut(chosen, "-")
		first, _ = strconv.ParseUint(from, 10, 64)
		if last = first; many {
			last, _ = strconv.ParseUint(to, 10, 64)
		}
	}

	name := t.Name()
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("to repeat it: %s=%d go test -run '^%s$' ./internal/operation/...", seedsVariable, seed, name)
				}
			})
			synctest.Test(t, func(t *testing.T) { test(t, seed) })
		})
	}
}

// RecordEvent adds an event to the list that is logged if the test fails.
func (a *SmallLab) RecordEvent(format string, args ...any) {
	a.events = append(a.events, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// RecordViolation records that a safety rule was violated.
func (a *SmallLab) RecordViolation(format string, args ...any) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	a.Violations = append(a.Violations, fmt.Sprintf(format, args...))
}

// InjectFault breaks a node, the Kubernetes API, etcd or the manager at random.
func (a *SmallLab) InjectFault() {
	n, lasts := a.Nodes[a.Rand.IntN(len(a.Nodes))], time.Now().Add(a.World.RealDuration(time.Duration(1+a.Rand.IntN(10))*time.Minute))
	what := a.Rand.IntN(6)
	if what == 0 {
		a.CutPower(n)
		return
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	switch what {
	case 1:
		n.Machine.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		a.RecordEvent("%s does not boot any more", n.Name)
	case 2:
		a.apiDownUntil = lasts
		a.RecordEvent("the Kubernetes API is silent until %s", lasts.Format(time.TimeOnly))
	case 3:
		a.etcdSlowUntil = lasts
		a.RecordEvent("etcd is slow until %s", lasts.Format(time.TimeOnly))
	default:
		a.Crash.WritesLeft.Store(int64(1 + a.Rand.IntN(30)))
		a.RecordEvent("the program is about to die")
	}
}

// Heal undoes all faults, and stops Supervise from cancelling and retrying.
func (a *SmallLab) Heal() {
	a.Mu.Lock()
	a.apiDownUntil, a.etcdSlowUntil = time.Time{}, time.Time{}
	for _, n := range a.Nodes {
		n.lagsUntil = time.Time{}
	}
	a.Healed = true
	a.RecordEvent("all is mended")
	a.Mu.Unlock()
	for _, n := range a.Nodes {
		a.Mu.Lock()
		lost := n.faultInjected && !n.Machine.IsOn()
		a.Mu.Unlock()
		hangs := n.Machine.CurrentFaults().TalosBootHangs && n.Machine.IsOn() && n.Machine.System() == nil
		n.Machine.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
		if hangs {
			n.Machine.CutPower()
		}
		if hangs || lost {
			n.Machine.PowerOn()
		}
	}
}

// ActiveOperations returns the operations of the cluster that have not ended.
func (a *SmallLab) ActiveOperations(t testing.TB) []fleet.Operation {
	t.Helper()
	all, err := a.Store.Operations(t.Context(), store.OperationFilter{ClusterID: a.Cluster.ID})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return op.State.IsFinal() })
}

// Supervise restarts a crashed manager and acts as a user: it answers questions if answerQuestions is set, and cancels and
// retries operations at random.
func (a *SmallLab) Supervise(t testing.TB, answerQuestions bool) {
	t.Helper()
	if a.Crash.Dead.Load() {
		a.RecordEvent("the program died, and starts again")
		a.StartManager(t)
	}
	all, err := a.Store.Operations(t.Context(), store.OperationFilter{ClusterID: a.Cluster.ID})
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range all {
		switch {
		case op.State == fleet.Asking && answerQuestions:
			answer := op.Question.Answers[0]
			if can := func(answer string) bool { return a.Healed && slices.Contains(op.Question.Answers, answer) }; can("leave") {
				answer = "leave"
			} else if can("skip") {
				answer = "skip"
			} else if len(op.Question.Answers) > 1 {
				answer = op.Question.Answers[a.Rand.IntN(len(op.Question.Answers))]
			}
			a.RecordEvent("%s: answer %s: %v", op.ID, answer, a.Ops.Approve(t.Context(), "test", op.ID, answer))
		case a.Healed:
		case !op.State.IsFinal() && a.Rand.IntN(12) == 0:
			a.RecordEvent("%s: cancel at %q: %v", op.ID, op.Step, a.Ops.Cancel(t.Context(), "test", op.ID))
		case (op.State == fleet.Failed || op.State == fleet.Cancelled) && a.Rand.IntN(8) == 0:
			a.RecordEvent("%s: retry at %q: %v", op.ID, op.Step, a.Ops.Retry(t.Context(), "test", op.ID))
		}
	}
}

// IsCordonExplained reports whether a node is schedulable, or an operation accounts for its cordon.
func (a *SmallLab) IsCordonExplained(t testing.TB, n *SmallNode) bool {
	t.Helper()
	a.Mu.Lock()
	cordoned, holder := n.Cordoned, n.cordonedBy
	a.Mu.Unlock()
	if !cordoned {
		return true
	}
	all, err := a.Store.Operations(t.Context(), store.OperationFilter{ServerID: a.ServerID(t, n.Name)})
	if err != nil {
		t.Fatal(err)
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	says := func(op fleet.Operation) bool {
		drains := op.Kind == verb.Drain.Kind && (op.State == fleet.Succeeded || !op.State.IsFinal())
		leaves := time.Since(op.FinishedAt) < a.Ops.Paced(2*time.Minute) // the node may still be shutting down
		return drains || op.ID == holder && (!op.State.IsFinal() || leaves || a.lastOutage.After(op.CreatedAt))
	}
	return !n.Cordoned || n.cordonedBy != holder || slices.ContainsFunc(all, says)
}

// CheckEnd is CheckViolations, and also fails the test if an operation has left a node cordoned.
func (a *SmallLab) CheckEnd(t testing.TB) {
	t.Helper()
	a.Mu.Lock()
	for _, n := range a.Nodes {
		if n.cordonedBy != "" {
			a.Violations = append(a.Violations, n.Name+" is left cordoned")
		}
	}
	a.Mu.Unlock()
	a.CheckViolations(t)
}

// CheckViolations fails the test, with the log of every operation, if a safety rule was violated.
func (a *SmallLab) CheckViolations(t testing.TB) {
	t.Helper()
	a.Mu.Lock()
	defer a.Mu.Unlock()
	if len(a.Violations) == 0 {
		return
	}
	all, err := a.Store.Operations(t.Context(), store.OperationFilter{ClusterID: a.Cluster.ID})
	if err != nil {
		t.Error(err)
	}
	for _, op := range all {
		t.Logf("%s %s of %s is %s at %q", op.ID, op.Kind, op.ServerID, op.State, op.Step)
		a.LogOperation(t, op)
	}
	t.Error(strings.Join(slices.Compact(a.Violations), "\n"))
}

// CheckRecords records a violation if etcd has no quorum, or a free server still has data, a member of etcd or a node. Lost servers are
// exempt, because they may have come back.
func (a *SmallLab) CheckRecords(t testing.TB) {
	t.Helper()
	all, err := a.Store.Servers(t.Context(), store.ServerFilter{})
	if err != nil {
		t.Fatal(err)
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	if a.Leader == 0 {
		a.Violations = append(a.Violations, "etcd has lost its quorum")
	}
	for _, s := range all {
		n := a.Node(s.Name)
		if s.Assignment.Assigned() || strings.Contains(s.StateReason, "lost as a node") {
			continue
		}
		switch {
		case !n.Blank:
			a.Violations = append(a.Violations, s.Name+" is free, and has its data")
		case n.Member:
			a.Violations = append(a.Violations, s.Name+" is free, and a member of etcd")
		case !n.Deleted:
			a.Violations = append(a.Violations, s.Name+" is free, and Kubernetes has its node")
		}
	}
}

// WantNotWiped checks that nothing on these nodes was ever wiped.
func (a *SmallLab) WantNotWiped(t *testing.T, names ...string) {
	t.Helper()
	a.Mu.Lock()
	defer a.Mu.Unlock()
	for _, name := range names {
		if n := a.Node(name); n.WipeCount != [4]int{} || n.EtcdEmpty {
			t.Errorf("the data of %s was deleted", name)
		}
	}
}

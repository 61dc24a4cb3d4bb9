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

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
)

// seedsVariable overrides the seeds of a test: "17", or "1-5000".
const seedsVariable = "TALOS_MANAGER_TEST_SEEDS"

// EachSeed runs test in parallel for the seeds 1 to n, each in a bubble of testing/synctest. A seed that fails logs the command that
// repeats it.
func EachSeed(t *testing.T, n uint64, test func(t *testing.T, seed uint64)) {
	t.Parallel()
	first, last := uint64(1), n
	if chosen := os.Getenv(seedsVariable); chosen != "" {
		from, to, isRange := strings.Cut(chosen, "-")
		first, _ = strconv.ParseUint(from, 10, 64)
		if last = first; isRange {
			last, _ = strconv.ParseUint(to, 10, 64)
		}
	}

	name := t.Name()
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if seed > first {
				tier.Integration(t, tier.Slow)
			}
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
func (l *SmallLab) RecordEvent(format string, args ...any) {
	l.events = append(l.events, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (l *SmallLab) RecordViolation(format string, args ...any) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Violations = append(l.Violations, fmt.Sprintf(format, args...))
}

// InjectRandomFault breaks a node, the Kubernetes API, etcd or the manager at random.
func (l *SmallLab) InjectRandomFault() {
	n, until := l.Nodes[l.Rand.IntN(len(l.Nodes))], time.Now().Add(l.World.RealDuration(time.Duration(1+l.Rand.IntN(10))*time.Minute))
	choice := l.Rand.IntN(6)
	if choice == 0 {
		l.CutPower(n)
		return
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	switch choice {
	case 1:
		n.Machine.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		l.RecordEvent("%s does not boot any more", n.Name)
	case 2:
		l.apiDownUntil = until
		l.RecordEvent("the Kubernetes API is silent until %s", until.Format(time.TimeOnly))
	case 3:
		l.etcdSlowUntil = until
		l.RecordEvent("etcd is slow until %s", until.Format(time.TimeOnly))
	default:
		l.Crash.WritesLeft.Store(int64(1 + l.Rand.IntN(30)))
		l.RecordEvent("the program is about to die")
	}
}

// ClearFaults undoes all injected faults, and stops ActAsUser from cancelling and retrying.
func (l *SmallLab) ClearFaults() {
	l.Mu.Lock()
	l.apiDownUntil, l.etcdSlowUntil = time.Time{}, time.Time{}
	for _, n := range l.Nodes {
		n.lagsUntil = time.Time{}
	}
	l.FaultsCleared = true
	l.RecordEvent("all is mended")
	l.Mu.Unlock()
	for _, n := range l.Nodes {
		l.Mu.Lock()
		lost := n.faultInjected && !n.Machine.IsOn()
		l.Mu.Unlock()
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
func (l *SmallLab) ActiveOperations(t testing.TB) []fleet.Operation {
	t.Helper()
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ClusterID: l.Cluster.ID})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return op.State.IsFinal() })
}

// ActAsUser restarts a crashed manager, answers questions if answerQuestions is set, and cancels and retries operations at random.
func (l *SmallLab) ActAsUser(t testing.TB, answerQuestions bool) {
	t.Helper()
	if l.Crash.Crashed.Load() {
		l.RecordEvent("the program died, and starts again")
		l.StartManager(t)
	}
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ClusterID: l.Cluster.ID})
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range all {
		switch {
		case op.State == fleet.Asking && answerQuestions:
			answer := op.Question.Answers[0]
			if offers := func(answer string) bool { return l.FaultsCleared && slices.Contains(op.Question.Answers, answer) }; offers("leave") {
				answer = "leave"
			} else if offers("skip") {
				answer = "skip"
			} else if len(op.Question.Answers) > 1 {
				answer = op.Question.Answers[l.Rand.IntN(len(op.Question.Answers))]
			}
			l.RecordEvent("%s: answer %s: %v", op.ID, answer, l.Ops.Approve(t.Context(), "test", op.ID, answer))
		case l.FaultsCleared:
		case !op.State.IsFinal() && l.Rand.IntN(12) == 0:
			l.RecordEvent("%s: cancel at %q: %v", op.ID, op.Step, l.Ops.Cancel(t.Context(), "test", op.ID))
		case (op.State == fleet.Failed || op.State == fleet.Cancelled) && l.Rand.IntN(8) == 0:
			l.RecordEvent("%s: retry at %q: %v", op.ID, op.Step, l.Ops.Retry(t.Context(), "test", op.ID))
		}
	}
}

// IsCordonExplained reports whether a node is schedulable, or an operation accounts for its cordon.
func (l *SmallLab) IsCordonExplained(t testing.TB, n *SmallNode) bool {
	t.Helper()
	l.Mu.Lock()
	cordoned, holder := n.Cordoned, n.cordonedBy
	l.Mu.Unlock()
	if !cordoned {
		return true
	}
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ServerID: l.ServerID(t, n.Name)})
	if err != nil {
		t.Fatal(err)
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	explains := func(op fleet.Operation) bool {
		drains := op.Kind == verb.Drain.Kind && (op.State == fleet.Succeeded || !op.State.IsFinal())
		cordons := op.Kind == verb.Cordon.Kind                                 // a cancel does not undo it
		justFinished := time.Since(op.FinishedAt) < l.Ops.Paced(2*time.Minute) // the node may still be shutting down
		return drains || cordons || op.ID == holder && (!op.State.IsFinal() || justFinished || l.lastOutage.After(op.CreatedAt))
	}
	return !n.Cordoned || n.cordonedBy != holder || slices.ContainsFunc(all, explains)
}

// CheckFinalState is like CheckViolations but also fails the test if an operation has left a node cordoned.
func (l *SmallLab) CheckFinalState(t testing.TB) {
	t.Helper()
	l.Mu.Lock()
	for _, n := range l.Nodes {
		if n.cordonedBy != "" {
			l.Violations = append(l.Violations, n.Name+" is left cordoned")
		}
	}
	l.Mu.Unlock()
	l.CheckViolations(t)
}

// CheckViolations fails the test, with the log of every operation, if a safety rule was violated.
func (l *SmallLab) CheckViolations(t testing.TB) {
	t.Helper()
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if len(l.Violations) == 0 {
		return
	}
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ClusterID: l.Cluster.ID})
	if err != nil {
		t.Error(err)
	}
	for _, op := range all {
		t.Logf("%s %s of %s is %s at %q", op.ID, op.Kind, op.ServerID, op.State, op.Step)
		l.LogOperation(t, op)
	}
	t.Error(strings.Join(slices.Compact(l.Violations), "\n"))
}

// CheckRecords records a violation if etcd has no quorum, or if an unassigned server still has data, an etcd member or a
// Kubernetes node. Lost servers are exempt, because they may have come back.
func (l *SmallLab) CheckRecords(t testing.TB) {
	t.Helper()
	all, err := l.Store.Servers(t.Context(), store.ServerFilter{})
	if err != nil {
		t.Fatal(err)
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if l.Leader == 0 {
		l.Violations = append(l.Violations, "etcd has lost its quorum")
	}
	for _, s := range all {
		n := l.Node(s.Name)
		if s.Assignment.Assigned() || strings.Contains(s.StateReason, "lost as a node") {
			continue
		}
		switch {
		case !n.Blank:
			l.Violations = append(l.Violations, s.Name+" is free, and has its data")
		case n.Member:
			l.Violations = append(l.Violations, s.Name+" is free, and a member of etcd")
		case !n.Deleted:
			l.Violations = append(l.Violations, s.Name+" is free, and Kubernetes has its node")
		}
	}
}

// WantNotWiped checks that nothing on these nodes was ever wiped.
func (l *SmallLab) WantNotWiped(t *testing.T, names ...string) {
	t.Helper()
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, name := range names {
		if n := l.Node(name); n.WipeCount != [4]int{} || n.EtcdEmpty {
			t.Errorf("the data of %s was deleted", name)
		}
	}
}

package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
)

// An invariant is a promise to the applications. docs/development/lifecycle-test.md has the exact terms.
type invariant string

const (
	budgetsHold         invariant = "planned work violates no PDB"
	maintenanceFinishes invariant = "maintenance finishes"
	webAnswers          invariant = "the web application answers during maintenance"
	volumesSurvive      invariant = "no volume is deleted or stranded"
	statusTells         invariant = "status names an application that cannot start"
)

// A violation is a broken invariant, and the PDB, claim or application that it concerns.
type violation struct {
	invariant invariant
	subject   string
}

// expectedFailures are the manager's known bugs, each with the step of the scenario that must show it. Other steps and
// seeds may show them too. Remove a row when its bug is fixed.
var expectedFailures = map[violation]string{
	// A pod on a local volume stops with its node, whatever its PDB allows.
	{budgetsHold, "queue"}: "reboot at the limit of a PDB",
	// The manager asks about a PDB before it cordons, so the operator never switches over.
	{maintenanceFinishes, "database-primary"}: "reboot the cluster",
	// A drain evicts a pod that tolerates the cordon again and again.
	{maintenanceFinishes, "tolerant"}: "reboot under a pod that tolerates the cordon",
	// Without an answer from Kubernetes, a scale-down assumes that no node has a local volume.
	{volumesSurvive, "unseen"}: "scale down while cut off",
	// --yes deletes the last node in a Cloud volume's location.
	{volumesSurvive, "archive"}: "delete the last pool of a location",
	// --yes rolls a member with a local volume.
	{volumesSurvive, "rolled"}: "roll a pool with a local volume",
	// Health ignores pods that match no node, or wait for a claim or for a volume that a dead node holds.
	{statusTells, "misplaced"}: "deploy what cannot start",
	{statusTells, "unbound"}:   "deploy what cannot start",
	{statusTells, "files"}:     "power off the node with a volume",
	// cluster health warns of a pod that is too large for every node, but status does not.
	{statusTells, "oversized"}: "deploy what cannot start",
}

// findings collects violations, from any goroutine.
type findings struct {
	mu      sync.Mutex
	current map[violation]string // of this step, with the first evidence
	byStep  map[string][]violation
}

func (f *findings) report(broken invariant, subject, format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == nil {
		f.current = map[violation]string{}
	}
	if v := (violation{broken, subject}); f.current[v] == "" {
		f.current[v] = fmt.Sprintf(format, args...)
	}
}

// endStep fails the test for each violation of the step that is not expected.
func (f *findings) endStep(t testing.TB, step string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for v, evidence := range f.current {
		if expectedFailures[v] == "" {
			t.Errorf("%s: violated: %s (%s): %s", step, v.invariant, v.subject, evidence)
		} else {
			t.Logf("%s: expected failure: %s (%s): %s", step, v.invariant, v.subject, evidence)
		}
	}
	if f.byStep == nil {
		f.byStep = map[string][]violation{}
	}
	f.byStep[step], f.current = slices.AppendSeq(f.byStep[step], maps.Keys(f.current)), nil
}

// wantExpectedFailures fails the test for each expected failure that its step has not shown.
func (f *findings) wantExpectedFailures(t testing.TB) {
	for v, step := range expectedFailures {
		if !slices.Contains(f.byStep[step], v) {
			t.Errorf("%s: passed: %s (%s). Remove it from expectedFailures", step, v.invariant, v.subject)
		}
	}
}

// failureCounter counts the failures of a test, in place of reporting them.
type failureCounter struct {
	testing.TB
	failures int
}

func (c *failureCounter) Errorf(string, ...any) { c.failures++ }
func (c *failureCounter) Logf(string, ...any)   {}

func TestExpectedFailuresMustFailAndNoOthersMay(t *testing.T) {
	var f findings
	result := &failureCounter{TB: t}
	if f.wantExpectedFailures(result); result.failures != len(expectedFailures) {
		t.Errorf("%d of %d expected failures were missed", result.failures, len(expectedFailures))
	}

	result.failures = 0
	for v, step := range expectedFailures {
		f.report(v.invariant, v.subject, "as expected")
		f.endStep(result, step)
	}
	if f.wantExpectedFailures(result); result.failures != 0 {
		t.Errorf("the expected failures caused %d failures", result.failures)
	}

	f.report(budgetsHold, "new", "not expected")
	if f.endStep(result, "any step"); result.failures != 1 {
		t.Errorf("a new violation caused %d failures, want 1", result.failures)
	}
}

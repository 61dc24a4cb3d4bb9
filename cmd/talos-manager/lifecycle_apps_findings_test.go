package main

import (
	"fmt"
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

// findings collects violations, from any goroutine.
type findings struct {
	mu      sync.Mutex
	current map[violation]string // of this step, with the first evidence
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

// endStep fails the test for each violation of the step.
func (f *findings) endStep(t testing.TB, step string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for v, evidence := range f.current {
		t.Errorf("%s: violated: %s (%s): %s", step, v.invariant, v.subject, evidence)
	}
	f.current = nil
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// testID names a test or subtest, or a whole package if Test is empty.
type testID struct{ Package, Test string }

// event is a line of go test -json.
type event struct {
	testID
	Action, Output, Key, Value string
}

// report prints the events of go test as it would without -v, and collects what the tests declare.
type report struct {
	out     io.Writer
	pending map[testID][]string // the output of running tests
	needs   map[testID][]tier.Need
	ended   map[testID]bool
	passed  int
	failed  []string
}

func newReport(out io.Writer) *report {
	return &report{out: out, pending: map[testID][]string{}, needs: map[testID][]tier.Need{}, ended: map[testID]bool{}}
}

func (r *report) read(events io.Reader) error {
	for decoder := json.NewDecoder(events); ; {
		var e event
		switch err := decoder.Decode(&e); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the output of go test: %w", err)
		}
		r.add(e)
	}
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "attr":
		if e.Key == tier.Attribute {
			r.needs[e.testID] = append(r.needs[e.testID], tier.Need(e.Value))
		}
	case "output":
		if e.Output == tier.RaceAllLine {
			r.needs[testID{Package: e.Package}] = []tier.Need{tier.RaceDetector}
		} else if !strings.HasPrefix(e.Output, "=== ") {
			r.pending[e.testID] = append(r.pending[e.testID], e.Output)
		}
	case "pass", "fail", "skip":
		r.ended[e.testID] = true
		lines := r.pending[e.testID]
		delete(r.pending, e.testID)
		if e.Test == "" {
			r.endPackage(e, lines)
		} else {
			r.endTest(e, lines)
		}
	}
}

func (r *report) endTest(e event, lines []string) {
	switch {
	case e.Action == "pass":
		r.passed++
	case e.Action == "fail":
		r.failed = append(r.failed, e.Test)
		r.print(lines)
	case !slices.ContainsFunc(r.needs[e.testID], skipsShortRun): // no later tier makes up for this skip
		r.print(lines)
	}
}

func skipsShortRun(n tier.Need) bool { return n != tier.RaceDetector }

func (r *report) endPackage(e event, lines []string) {
	switch e.Action {
	case "pass":
		r.print(lines[max(0, len(lines)-1):])
	case "fail":
		for id, unfinished := range r.pending { // after a panic or a timeout
			if id.Package == e.Package {
				r.print(unfinished)
			}
		}
		r.print(lines)
	}
}

func (r *report) print(lines []string) { fmt.Fprint(r.out, strings.Join(lines, "")) }

// checkRan guards against tests whose names differ between runs: go test passes if a pattern matches nothing.
func (r *report) checkRan(pkg string, tests []string) error {
	missed := slices.DeleteFunc(slices.Clone(tests), func(name string) bool { return r.ended[testID{pkg, name}] })
	if len(missed) > 0 {
		return fmt.Errorf("%s: planned tests did not run: %s", pkg, strings.Join(missed, ", "))
	}
	return nil
}

// isEmpty reports whether no test ran or was left to the integration tier.
func (r *report) isEmpty() bool {
	for id := range r.ended {
		if id.Test != "" {
			return false
		}
	}
	return true
}

// summary names what a short run has left to other targets.
func (r *report) summary() string {
	counts := map[tier.Need]int{}
	for _, needs := range r.needs {
		if i := slices.IndexFunc(needs, skipsShortRun); i >= 0 && needs[i] != tier.Nightly {
			counts[needs[i]]++
		}
	}
	var left []string
	for _, need := range slices.Sorted(maps.Keys(counts)) {
		left = append(left, fmt.Sprintf("%s (%d)", need, counts[need]))
	}
	left = append(left, string(tier.RaceDetector), "linters")
	text := fmt.Sprintf("%d tests and subtests passed. Left to make test-integration: %s", r.passed, strings.Join(left, ", "))
	if tests := newPlan(r.needs).tests(nightly); len(tests) > 0 {
		text += "\nLeft to make test-nightly: " + strings.Join(tests, ", ")
	}
	return text
}

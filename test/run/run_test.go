package main

import (
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const sample = "github.com/talos-manager/talos-manager/test/run/testdata/sample"

func TestJobsRunExactlyWhatTheShortRunLeft(t *testing.T) {
	var out strings.Builder
	short, err := goTest(t.Context(), &out, []string{"-short", sample})
	if err != nil {
		t.Fatal(err, out.String())
	}
	p := newPlan(short.needs)
	want := plan{
		general:      {sample: {"TestDatabases/postgres_(a|b)", "TestInBubble", "TestSeeds/1"}},
		raceTests:    {sample: {"TestRaced", "TestRaced/browser"}},
		qemu:         {sample: {"TestRenamed/true"}},
		lifecycle:    {sample: {"TestFailing"}},
		nightly:      {sample: {"TestSeeds/2"}},
		racePackages: {},
	}
	if diff := cmp.Diff(want, p); diff != "" {
		t.Fatalf("plan (-want +got):\n%s", diff)
	}
	if summary := short.summary(); !strings.HasSuffix(summary, "Left to make test-nightly: TestSeeds/2") {
		t.Errorf("the summary does not name the nightly tests: %s", summary)
	}

	run := func(j job) (*report, error) { return runPlanned(t.Context(), &out, nil, sample, p[j][sample]) }
	r, err := run(general)
	repeated := r.ended[testID{sample, "TestShort"}] || r.ended[testID{sample, "TestDatabases/sqlite"}]
	if err != nil || repeated {
		t.Errorf("ran %v, want only the planned tests; error: %v", r.ended, err)
	}
	if r.ended[testID{sample, "TestSeeds/2"}] {
		t.Error("the general job ran a nightly test")
	}
	if _, err := run(qemu); err == nil || !strings.Contains(err.Error(), "did not run: TestRenamed/true") {
		t.Errorf("got %v, want an error about the test that did not run", err)
	}
	if _, err := run(lifecycle); err == nil || !strings.Contains(out.String(), "the cause") {
		t.Errorf("got %v, want a failure with its cause in:\n%s", err, out.String())
	}
}

func TestAPatternThatMatchesNothingIsNoticed(t *testing.T) {
	for pattern, want := range map[string]bool{"Nope": true, "TestShort": false, "TestFailing": false} {
		r, err := goTest(t.Context(), io.Discard, []string{"-short", "-run", pattern, sample})
		if err != nil || r.isEmpty() != want {
			t.Errorf("-run %s: empty is %v, want %v; error: %v", pattern, r.isEmpty(), want, err)
		}
	}
}

package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/internal/base/tier"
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
		costly:       {},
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

func TestMakeTestCoversEveryLayerAndAWholeInstall(t *testing.T) {
	t.Chdir("../..")
	quick, costly, err := splitPackages(t.Context())
	if err != nil || len(costly) != len(costlyPackages) {
		t.Fatalf("of %v, only these exist: %v; error: %v", costlyPackages, costly, err)
	}
	layers, err := os.ReadDir("internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, layer := range layers {
		testsLayer := func(pkg string) bool {
			tests, _ := filepath.Glob(strings.TrimPrefix(pkg, module) + "/*_test.go")
			return len(tests) > 0 && strings.HasPrefix(pkg+"/", module+"internal/"+layer.Name()+"/")
		}
		if layer.IsDir() && !slices.ContainsFunc(quick, testsLayer) {
			t.Errorf("make test has no tests of internal/%s", layer.Name())
		}
	}
	if !slices.Contains(quick, module+"internal/cli/demo") {
		t.Error("make test leaves out the demo, which is its whole install")
	}
}

func TestAFailedJobFailsTheRunButHidesNoOther(t *testing.T) {
	tier.Integration(t, tier.Tools)
	// In a directory with only these two scripts, every job fails at once.
	dir := t.TempDir()
	scripts := fstest.MapFS{}
	for _, name := range []string{"scripts/test.mk", "scripts/job.sh"} {
		text, err := os.ReadFile(tier.Path(name))
		if err != nil {
			t.Fatal(err)
		}
		scripts[name] = &fstest.MapFile{Data: text}
	}
	if err := os.CopyFS(dir, scripts); err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "make", "-f", "scripts/test.mk", "--jobs")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "MAKEFLAGS=", "JOB=")
	out, err := cmd.CombinedOutput()
	if err == nil {
		t.Errorf("the run passed:\n%s", out)
	}
	for _, name := range []string{"test", "costly", "lint", "qemu", "lifecycle", "general", "race"} {
		if !strings.Contains(string(out), "FAIL  "+name+" ") {
			t.Errorf("the job %s did not run:\n%s", name, out)
		}
	}
}

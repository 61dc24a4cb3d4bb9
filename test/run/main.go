// Run runs the tests of one tier, and prints only their results and failures.
//
//	run short [ARGUMENTS OF go test]
//	run quick [FLAGS OF go test]
//	run JOB [FLAGS OF go test]
//
// The first form runs go test -short, and writes the integration tests that declared themselves to a plan; see package
// tier. The second does that for all packages but the costly ones, which it leaves to the job "costly". The third runs
// one job of the plan, and fails if a planned test did not run. scripts/test.mk has the jobs.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
)

const planFile = "bin/test-plan.json"

var (
	workers    = flag.Int("p", 1, "number of a job's packages that are tested in parallel")
	ownSession = flag.Bool("session", false, "run go test in its own session, for a larger share of a busy machine")
)

func main() {
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	var err error
	switch name := job(flag.Arg(0)); {
	case name == "short":
		err = runShort(ctx, plan{}, flag.Args()[1:])
	case name == "quick":
		err = runQuick(ctx, flag.Args()[1:])
	case name == costly:
		err = runCostly(ctx, flag.Args()[1:])
	case slices.Contains(jobs, name):
		err = runJob(ctx, name, *workers, flag.Args()[1:])
	default:
		err = fmt.Errorf("the first argument must be short, quick, or one of %v", jobs)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func runQuick(ctx context.Context, flags []string) error {
	quick, left, err := splitPackages(ctx)
	if err != nil {
		return err
	}
	p := plan{costly: {}}
	for _, pkg := range left {
		p[costly][pkg] = []string{""}
	}
	if err := runShort(ctx, p, slices.Concat(flags, quick)); err != nil {
		return err
	}
	names := strings.NewReplacer(module+"internal/", "", module, "").Replace(strings.Join(left, ", "))
	fmt.Println("Left to make test-integration, or make test PKG=./...: the packages", names)
	return nil
}

func runCostly(ctx context.Context, flags []string) error {
	p, err := readPlan(planFile)
	if err != nil || len(p[costly]) == 0 {
		return err
	}
	return runShort(ctx, p, slices.Concat(flags, keepPrograms, slices.Sorted(maps.Keys(p[costly]))))
}

// runShort runs short tests, and saves p with the integration tests that they declare.
func runShort(ctx context.Context, p plan, args []string) error {
	workers := strconv.Itoa(runtime.GOMAXPROCS(0) + 1) // some tests mostly wait
	r, testErr := goTest(ctx, os.Stdout, append([]string{"-short", "-p", workers}, args...))
	p.add(newPlan(r.needs))
	if err := errors.Join(testErr, p.write(planFile)); err != nil {
		return err
	}
	if r.isEmpty() {
		return errors.New("no test matches: check PKG and RUN")
	}
	fmt.Println(r.summary())
	return nil
}

func runJob(ctx context.Context, name job, workers int, flags []string) error {
	p, err := readPlan(planFile)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(workers)
	// Packages with many tests start first, so that none is left to run alone at the end.
	bySize := func(a, b string) int { return len(p[name][b]) - len(p[name][a]) }
	for _, pkg := range slices.SortedFunc(maps.Keys(p[name]), bySize) {
		flags := flags
		if isCostly(pkg) && name != raceTests && name != racePackages {
			flags = slices.Concat(flags, keepPrograms)
		}
		group.Go(func() error {
			_, err := runPlanned(ctx, os.Stdout, flags, pkg, p[name][pkg])
			return err
		})
	}
	return group.Wait()
}

func runPlanned(ctx context.Context, out io.Writer, flags []string, pkg string, tests []string) (*report, error) {
	r, err := goTest(ctx, out, slices.Concat(flags, []string{"-count=1", "-run", runPattern(tests), pkg}))
	if err != nil {
		return r, err
	}
	return r, r.checkRan(pkg, tests)
}

func goTest(ctx context.Context, out io.Writer, args []string) (*report, error) {
	r := newReport(out)
	cmd := command(ctx, "go", append([]string{"test", "-json", "-vet=off"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return r, err
	}
	if err := cmd.Start(); err != nil {
		return r, err
	}
	readErr := r.read(events)
	events.Close() // after a read error, go test must not block on its output
	if err := cmd.Wait(); err != nil {
		return r, errors.Join(readErr, fmt.Errorf("go test: %w; failed: %v", err, r.failed))
	}
	return r, readErr
}

// command returns a command that is interrupted, with its children, when ctx ends.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	// Linux can divide CPU time among sessions first; see autogroup in sched(7).
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: *ownSession, Setpgid: !*ownSession}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

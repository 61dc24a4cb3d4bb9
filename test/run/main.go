// Run runs the tests of one tier, and prints only their results and failures.
//
//	run short [ARGUMENTS OF go test]
//	run JOB [FLAGS OF go test]
//
// The first form runs go test -short, and writes the integration tests that declared themselves to a plan; see package
// tier. The second runs one job of that plan, and fails if a planned test did not run. scripts/test.mk has the jobs.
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
	"syscall"

	"golang.org/x/sync/errgroup"
)

const planFile = "bin/test-plan.json"

func main() {
	workers := flag.Int("p", 1, "number of a job's packages that are tested in parallel")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	var err error
	switch name := job(flag.Arg(0)); {
	case name == "short":
		err = runShort(ctx, flag.Args()[1:])
	case slices.Contains(jobs, name):
		err = runJob(ctx, name, *workers, flag.Args()[1:])
	default:
		err = fmt.Errorf("the first argument must be short, or one of %v", jobs)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func runShort(ctx context.Context, args []string) error {
	workers := strconv.Itoa(runtime.GOMAXPROCS(0) + 1) // some tests mostly wait
	r, testErr := goTest(ctx, os.Stdout, append([]string{"-short", "-p", workers}, args...))
	if err := errors.Join(testErr, newPlan(r.needs).write(planFile)); err != nil {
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
		return fmt.Errorf("%w; run make test first", err)
	}
	var group errgroup.Group
	group.SetLimit(workers)
	// Packages with many tests start first, so that none is left to run alone at the end.
	bySize := func(a, b string) int { return len(p[name][b]) - len(p[name][a]) }
	for _, pkg := range slices.SortedFunc(maps.Keys(p[name]), bySize) {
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
	cmd := commandInOwnSession(ctx, "go", append([]string{"test", "-json", "-vet=off"}, args...)...)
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

// commandInOwnSession returns a command that is interrupted, with its children, when ctx ends.
//
// Linux can divide CPU time among sessions first; see autogroup in sched(7). Each background manager and each Postgres
// connection has its own session, and would get as much time as all tests and their simulators together.
func commandInOwnSession(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

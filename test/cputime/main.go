// Cputime measures the CPU time of builds and tests, for scripts/bench-tests.sh.
//
//	cputime PROGRAM [ARGUMENTS]
//	cputime -report
//
// The first form is for the flags -toolexec and -exec of the go command. It runs the program, and appends its CPU time,
// including that of its children, to the file $CPUTIME_LOG. The second prints that file's sums by job and by package.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

const (
	module        = "github.com/talos-manager/talos-manager/"
	logVariable   = "CPUTIME_LOG"
	packagesShown = 30
)

var phases = []string{"compile", "vet", "link", "run"}

func main() {
	var err error
	switch {
	case len(os.Args) < 2:
		err = errors.New("usage: cputime PROGRAM [ARGUMENTS], or cputime -report")
	case os.Args[1] == "-report":
		var log []byte
		if log, err = os.ReadFile(os.Getenv(logVariable)); err == nil {
			err = report(os.Stdout, string(log))
		}
	default:
		err = measure(os.Args[1:])
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cputime:", err)
		os.Exit(1)
	}
}

func measure(args []string) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	phase, pkg := classify(args)
	log := os.Getenv(logVariable)
	if phase == "" || log == "" {
		return cmd.Run()
	}
	cmd.Env = append(os.Environ(), logVariable+"=") // a test's own builds are part of its time
	runErr := cmd.Run()
	if cmd.ProcessState == nil {
		return runErr
	}

	f, err := os.OpenFile(log, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	_, err = fmt.Fprintln(f, cmp.Or(os.Getenv("TEST_JOB"), "-"), phase, pkg, used.Seconds())
	return errors.Join(runErr, err, f.Close())
}

// classify returns the phase of a command and the package that causes it. Other commands, as of go run, have no phase.
func classify(args []string) (phase, pkg string) {
	isProgram := func(arg string) bool { return arg != "env" && !strings.Contains(arg, "=") } // see scripts/test.mk
	switch name := filepath.Base(args[max(0, slices.IndexFunc(args, isProgram))]); {
	case name == "compile", name == "asm", name == "cgo":
		return "compile", packageOf(os.Getenv("TOOLEXEC_IMPORTPATH"))
	case name == "vet", name == "link":
		return name, packageOf(os.Getenv("TOOLEXEC_IMPORTPATH"))
	case strings.HasSuffix(name, ".test"):
		return "run", currentPackage()
	}
	return "", ""
}

// packageOf charges a package that is recompiled for a test, "a [b.test]", to that test.
func packageOf(importPath string) string {
	if _, test, ok := strings.Cut(importPath, " ["); ok {
		importPath = strings.TrimSuffix(test, "]")
	}
	if pkg, ok := strings.CutPrefix(strings.TrimSuffix(importPath, ".test"), module); ok {
		return pkg
	}
	return "(dependencies)"
}

// currentPackage returns the working directory, relative to its module.
func currentPackage() string {
	dir, _ := os.Getwd() // without it, the time is still counted
	return "." + strings.TrimPrefix(dir, tier.Path("."))
}

// table holds CPU seconds by row and phase.
type table map[string]map[string]float64

func (t table) add(row, phase string, seconds float64) {
	if t[row] == nil {
		t[row] = map[string]float64{}
	}
	t[row][phase] += seconds
	t[row]["total"] += seconds
}

func (t table) print(w io.Writer, title string, limit int) {
	columns := append(slices.Clone(phases), "total")
	fmt.Fprintf(w, "%s\t%s\n", title, strings.Join(columns, "\t"))
	rows := slices.SortedFunc(maps.Keys(t), func(a, b string) int { return cmp.Compare(t[b]["total"], t[a]["total"]) })
	for _, row := range rows[:min(limit, len(rows))] {
		fmt.Fprint(w, row)
		for _, column := range columns {
			fmt.Fprintf(w, "\t%.0f", t[row][column])
		}
		fmt.Fprintln(w)
	}
}

func report(out io.Writer, log string) error {
	jobs, packages := table{}, table{}
	for line := range strings.Lines(log) {
		var job, phase, pkg string
		var seconds float64
		if _, err := fmt.Sscan(line, &job, &phase, &pkg, &seconds); err != nil {
			return fmt.Errorf("read %q: %w", line, err)
		}
		jobs.add(job, phase, seconds)
		if job != "build" {
			packages.add(strings.TrimPrefix(pkg, "./"), phase, seconds)
		}
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	jobs.print(w, "CPU seconds by job", len(jobs))
	fmt.Fprintln(w)
	packages.print(w, "CPU seconds by package, after the build", packagesShown)
	return w.Flush()
}

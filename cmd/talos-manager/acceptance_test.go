package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

// TestAcceptance runs the program of make e2e-hetzner against the simulator.
func TestAcceptance(t *testing.T) {
	t.Parallel()
	program := filepath.Join(filepath.Dir(binaryPath(t)), "acceptance")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "../../test/acceptance")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	occupyDefaultPort()

	t.Run("passes", func(t *testing.T) {
		a := acceptanceRun{lab: newLab(t, 0, 0), program: program}
		a.expect(a.token+"\nyes\n", 0, "--- PASS: reboot a control plane", "\n0 of ")
		a.wantServers(5, 0)
	})
	t.Run("refuses", func(t *testing.T) {
		a := acceptanceRun{lab: newLab(t, 0, 0), program: program}
		a.expect("", 1, "never reads HCLOUD_TOKEN")
		a.expect(a.token+"\ny\n", 1, "107.44", "a load balancer for 6.99", "nothing was bought")
		a.sim.Cloud.AddNetwork(a.token, "office", "eu-central")
		a.expect(a.token+"\nyes\n", 1, "not empty", "office")
		a.wantServers(0, 0)
	})
	t.Run("cleans up after Ctrl-C", func(t *testing.T) {
		a := acceptanceRun{lab: newLab(t, 0, 0), program: program, interruptAt: "/servers"}
		a.expect(a.token+"\nyes\n", 1, "FAIL: create the cluster", "PASS: check that nothing is left")
		a.wantServers(max(1, len(a.sim.Cloud.Ledger(a.token))), 0)
	})
	t.Run("cleans up after up and down fail", func(t *testing.T) {
		a := acceptanceRun{lab: newLab(t, 0, 0), program: program}
		a.sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/networks", BeforeSend: func() {
			a.sim.Cloud.OrderServer(a.token, "foreign", nil)
		}})
		a.sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/servers", Times: -1, Status: 403, Code: "forbidden"})
		a.sim.Cloud.Inject(hetzner.Fault{Method: "DELETE", Path: "/load_balancers/*", Status: 403, Code: "forbidden"})

		a.expect(a.token+"\nyes\n", 1, "FAIL: create the cluster", "diagnostics", "down left", "did not record [foreign")
		a.wantServers(1, 1)
		if left := len(a.sim.Cloud.LoadBalancers(a.token)) + len(a.sim.Cloud.Networks(a.token)); left > 0 {
			t.Errorf("%d load balancers and networks are left", left)
		}
	})
}

type acceptanceRun struct {
	*lab
	program     string
	interruptAt string // the program gets SIGINT at the first POST to this path of the Cloud API
}

// expect runs the program with input, and checks its exit code and output. It must leave no copy of the token behind.
func (a acceptanceRun) expect(input string, exitCode int, parts ...string) {
	t := a.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	report, tmp := filepath.Join(t.TempDir(), "report"), t.TempDir()
	cmd := exec.CommandContext(ctx, a.program, "-binary", binaryPath(t), "-manifest", exampleApp(t), "-report", report,
		"-poll", "50ms", "-timeout", waitTimeout.String(),
		"-check-firewall=false") // on loopback, the simulator cannot drop a handshake
	cmd.Env = append(a.managerEnv(), "PATH="+os.Getenv("PATH"), "TMPDIR="+tmp, "HCLOUD_TOKEN="+a.token)
	cmd.Env = append(cmd.Env, startRefusingProxy(t)...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, waitTimeout
	if a.interruptAt != "" {
		a.sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: a.interruptAt, BeforeSend: cancel})
	}

	out, err := cmd.CombinedOutput()
	isMissing := func(part string) bool { return !strings.Contains(string(out), part) }
	if cmd.ProcessState.ExitCode() != exitCode || slices.ContainsFunc(parts, isMissing) {
		t.Fatalf("got %v, want exit code %d and %q:\n%s", err, exitCode, parts, out)
	}
	written, _ := os.ReadFile(report)
	hasSteps := bytes.Contains(out, []byte("=== "))
	if bytes.Contains(written, []byte("=== ")) != hasSteps || bytes.Contains(written, []byte(a.token)) {
		t.Errorf("the report lacks the steps, or has the token:\n%s", written)
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("the manager's data is left: %v, %v", left, err)
	}
}

func (a acceptanceRun) wantServers(bought, left int) {
	a.t.Helper()
	ledger := a.sim.Cloud.Ledger(a.token)
	deleted := slices.DeleteFunc(slices.Clone(ledger), hetzner.LedgerEntry.Exists)
	if len(ledger) != bought || len(deleted) != bought-left {
		a.t.Errorf("want %d servers bought and %d left, got %+v", bought, left, ledger)
	}
}

// exampleApp returns a copy of the example application, with a port that the simulator can open without root.
func exampleApp(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "app.yaml")
	text, err := os.ReadFile("../../examples/production/app.yaml")
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(text, []byte("port: 80\n"), []byte("port: 8088\n"), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

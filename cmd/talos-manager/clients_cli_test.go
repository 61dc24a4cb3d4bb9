package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// runCLI runs talos-manager against the demo.
func (cs *clientSuite) runCLI(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(cs.ctx, binaryPath(t), args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	cmd.Env = append(os.Environ(), "TALOS_MANAGER_URL="+cs.envValues["TALOS_MANAGER_URL"], "TALOS_MANAGER_TOKEN="+cs.envValues["TALOS_MANAGER_TOKEN"])
	err := cmd.Run()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		return out.String(), errs.String(), e.ExitCode()
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.String(), errs.String(), 0
}

// testRescueSSH logs in to the rescue system with our ssh command and a pinned host key, then boots the server out of it again.
func (cs *clientSuite) testRescueSSH(t *testing.T) {
	const name = "worker-2"
	for _, step := range []struct {
		args   []string
		code   int
		stdout string
		stderr string
	}{
		{args: []string{"server", "assign", name, "--cluster", ""}},
		{args: []string{"server", "ssh", name, "--", "hostname"}, code: 6, stderr: "hint: boot one, which stops everything on the server: talos-manager server rescue " + name},
		{args: []string{"server", "rescue", name, "--wait"}},
		{args: []string{"server", "ssh", name, "--", "hostname; exit 7"}, code: 7, stdout: "rescue\n"},
		{args: []string{"server", "boot", name, "--wait"}, stderr: "Talos responds at "},
	} {
		stdout, stderr, code := cs.runCLI(t, step.args...)
		if code != step.code || !strings.Contains(stdout, step.stdout) || !strings.Contains(stderr, step.stderr) {
			t.Fatalf("%v ended with %d:\n%s%s", step.args, code, stdout, stderr)
		}
	}
}

package main

import (
	"bufio"
	"syscall"
	"testing"
)

// testOwnAccess runs the real talosctl and kubectl with certificates from the manager.
func (cs *clientSuite) testOwnAccess(t *testing.T) {
	admin := newLaptop(t, cs.envValues["TALOS_MANAGER_URL"], cs.envValues["TALOS_MANAGER_TOKEN"])
	admin.want("talos-manager talosctl demo -- get machineconfig", 0, "MachineConfig")
	admin.want("talos-manager talosctl demo -- nonsense", 1, `unknown command "nonsense" for "talosctl"`)
	admin.want("/usr/bin/env PATH=/nowhere "+binaryPath(t)+" talosctl demo -- version", 2, "talosctl is not installed")
	admin.checkSignalReachesTalosctl()

	admin.want("talos-manager cluster kubeconfig demo --user anna --rights edit --namespace default -f anna.yaml", 0)
	admin.want("kubectl --kubeconfig anna.yaml get secrets", 0)
	admin.want("kubectl --kubeconfig anna.yaml get secrets -n kube-system", 1, "Forbidden")

	admin.want("talos-manager cluster kubeconfig demo --login --merge", 0)
	eventually(t, "the manager to bind its groups", func() bool { return admin.command("kubectl get secrets -n kube-system").Run() == nil })
}

// checkSignalReachesTalosctl kills the wrapper in a way that it could not pass on, and expects talosctl to end.
func (l *laptop) checkSignalReachesTalosctl() {
	cmd := l.command("talos-manager talosctl demo -- dmesg --follow")
	pipe, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		l.Fatal(err)
	}
	lines := bufio.NewScanner(pipe)
	if !lines.Scan() {
		l.Error("talosctl printed nothing")
	}

	if err := cmd.Process.Signal(syscall.SIGKILL); err != nil {
		l.Error(err)
	}
	for lines.Scan() { // until no process has the pipe
	}
	if err := cmd.Wait(); err == nil {
		l.Error("talosctl had ended by itself")
	}
}

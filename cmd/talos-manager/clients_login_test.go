package main

import (
	"bufio"
	"strings"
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

	admin.want("talos-manager cluster kubeconfig demo --user anna --role edit --namespace default -f anna.yaml", 0)
	admin.want("kubectl --kubeconfig anna.yaml get secrets", 0)
	admin.want("kubectl --kubeconfig anna.yaml get secrets -n kube-system", 1, "Forbidden")

	reader := admin.withNewToken("auditor", "--role reader --allow-secrets")
	reader.want("talos-manager talosctl demo -- get members", 0, "control-plane-1")
	reader.want("talos-manager talosctl demo -- etcd snapshot db", 1, "not authorized")
	reader.want("talos-manager talosctl demo -- --context demo health --wait-timeout 5s", 7, "talos-manager cluster health demo")

	operator := admin.withNewToken("operator", "--role operator")
	operator.want("talos-manager talosctl demo -- get manifests", 7, "join token", "talos-manager node --help")
	operator.want("talos-manager node services worker-1", 0, "kubelet")
	operator.want("talos-manager cluster kubeconfig demo --login --merge", 0)
	operator.want("kubectl cordon worker-1", 0)
	operator.want("kubectl uncordon worker-1", 0)
	operator.want("kubectl get secrets -A", 1, "Forbidden")
	admin.withNewToken("trusted", "--role operator --allow-secrets").want("talos-manager talosctl demo -- etcd snapshot db", 0)

	admin.want("talos-manager token delete operator", 0)
	operator.forgetCertificates()
	operator.want("talos-manager talosctl demo -- get members", 7, "no certificate for cluster demo: the API token is not valid")
}

// withNewToken returns another laptop, with a token that this one creates.
func (l *laptop) withNewToken(name, flags string) *laptop {
	token, err := l.command("talos-manager token create " + name + " " + flags).Output()
	if err != nil {
		l.Fatal(err)
	}
	return newLaptop(l.T, l.managerURL, strings.TrimSpace(string(token)))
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

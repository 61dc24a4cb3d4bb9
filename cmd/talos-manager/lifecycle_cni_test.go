package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
)

const ciliumManifest = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec:
      hostNetwork: true
      tolerations: [{operator: Exists}]
      containers: [{name: cilium-agent, image: quay.io/cilium/cilium}]
`

func runOwnCNIScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/own-cni")
	c := l.clusters[0]
	l.step("up without a CNI, then an inline manifest", func() {
		c.createWithoutCNI("--firewall")
		c.size = 1
		c.allow(1, c.name+"-control-plane-*", bought)
		c.wantOutput("Install your CNI now.", "up", c.name, "--yes", "--type", serverType, "--location", "fsn1", "--count", "1")
		c.wantOutput("No CNI is installed", "status")
		c.cli("cluster", "kubeconfig", c.name, "--merge")
		c.kubectl("get", "nodes")
		c.growTaintedPool()
		c.linger(replaceAfter + 2*time.Minute) // auto-repair has no consent

		patch := fmt.Sprintf("cluster: {inlineManifests: [{name: cilium, contents: %q}]}", ciliumManifest)
		c.cli("patch", "add", "role/"+c.name+"/controlplane", "cilium", patch)
		c.cli("cluster", "apply", c.name, "--yes", "--wait")
	})
	l.step("only a control plane", func() {
		c.scale(0)
		recipe := "recipe apply control-plane-workloads --layer cluster/" + c.name
		c.wantOutput(recipe, "up", c.name)
		c.wantOutput(recipe, "cluster", "health", c.name)
		c.awaitSchedulingWarning(true)
		c.cli(strings.Fields(recipe)...)
		c.cli("cluster", "apply", c.name, "--yes", "--wait")
		c.awaitSchedulingWarning(false)
	})
	l.step("change the endpoint", c.changeEndpoint)
	l.step("failing inline manifest", c.breakInlineManifest)
	l.step("upgrade Kubernetes with a conflict", c.upgradeWithConflict)
}

func (l *lifecycle) wantOutput(text string, args ...string) {
	l.t.Helper()
	l.wantExit(0, text, args...)
}

// wantExit checks a command's exit code, and that its output has text, however the lines are wrapped.
func (l *lifecycle) wantExit(want int, text string, args ...string) {
	l.t.Helper()
	out, code := l.start(binaryPath(l.t), args...)()
	if code != want || !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
		l.must(fmt.Errorf("%q exited with %d, want %d and %q:\n%s", args, code, want, text, out))
	}
}

func (c *clusterModel) awaitSchedulingWarning(want bool) {
	c.await(func() error {
		if got := c.record().Condition; got.Code != "healthy" || strings.Contains(got.Why, "no workloads") != want {
			return fmt.Errorf("the condition is %+v, want a warning: %t", got, want)
		}
		return nil
	})
}

func (c *clusterModel) hasNoRecord() bool { return !c.hasRecord }

func (c *clusterModel) upWithOwnCNI() {
	c.createWithoutCNI(pick(c.rand, "--firewall", "--firewall=false"))
	c.upAtRandom()
}

func (c *clusterModel) createWithoutCNI(firewall string) {
	endpoint := "--load-balancer=api"
	if c.dedicated != nil {
		endpoint = "--endpoint=https://" + c.dedicated.IPv4.String() + ":6443"
	}
	c.cli("cluster", "create", c.name, firewall, endpoint,
		"--talos-version", talosVersions[0], "--kubernetes-version", kubernetesVersions[0])
	c.cli("recipe", "apply", "cni-none", "--layer", "cluster/"+c.name)
	c.hasRecord = true
}

func (c *clusterModel) hasOwnCNI() bool {
	return !c.hasCiliumAddon && slices.ContainsFunc(c.nodes(), func(n talosnode.State) bool {
		return n.ControlPlane && n.Config.K8sFlannelCNIConfig() == nil
	})
}

// installCNI leaves the CNI only in etcd, as Helm does.
func (c *clusterModel) installCNI() {
	c.must(os.WriteFile(filepath.Join(c.home, "cilium.yaml"), []byte(ciliumManifest), 0o600))
	c.kubectl("create", "--validate=false", "-f", "cilium.yaml")
	c.await(c.verifyReady)
	c.wantOutput("is healthy", "up", c.name)
}

func (c *clusterModel) cniPort() uint16 {
	if c.hasOwnCNI() || c.hasCiliumAddon {
		return 8472 // Cilium's VXLAN
	}
	return simulator.FlannelPort
}

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	largerType     = "cpx32"
	maxExportLines = 60 // of a production cluster, without the patches of recipes
)

// runFilesScenario takes a production cluster from its file through every change of its control planes.
func runFilesScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/files")
	c := l.clusters[0]
	killedAfter := func(d time.Duration, action func()) func() {
		return func() {
			l.killAfter = d
			action()
		}
	}
	l.step("up from a file after sold out", func() {
		c.upFromSoldOutFile()
		killedAfter(3*time.Second, c.upFromFile)()
	})
	l.step("clone", c.clone)
	l.step("grow the control planes", killedAfter(2*time.Second, c.growControlPlanes))
	l.step("repair a control plane", func() {
		l.loseResponses()
		c.repairControlPlane()
	})
	l.step("retype the control planes", killedAfter(8*time.Second, func() {
		c.retypeToSoldOut()
		c.wantKubectlThroughout(c.retypeControlPlanes)
	}))
	l.step("restore after a repair", c.restoreAfterControlPlaneRepair)
	l.step("apply on a new manager", c.applyOnNewManager)
	l.step("take ownership", c.takeOwnership)
	l.step("open the Talos API", c.followTalosconfigWarning)
	l.step("down", func() { c.down() })
}

const clusterFileFormat = `kind: Cluster
name: %[1]s
talosVersion: %[3]s
kubernetesVersion: %[4]s
cloud:
  controlPlanes: {type: %[2]s, locations: [fsn1, nbg1, hel1], count: 1}
  createNetwork: true
  createLoadBalancer: true
firewall: {on: true}
addons: [{name: hccm}, {name: hcloud-csi}, {name: metrics-server}]
---
kind: NodePool
name: %[1]s/pool
type: %[2]s
locations: [fsn1]
count: 1
autoRepairAfter: %[5]s
`

// writeFile writes a production cluster with one control plane and one worker, and returns the flags that apply it.
func (c *clusterModel) writeFile(ofType string) []string {
	text := fmt.Appendf(nil, clusterFileFormat, c.name, ofType, talosVersions[0], c.firstKubernetes(), replaceAfter)
	c.must(os.WriteFile(filepath.Join(c.home, c.name+".yaml"), text, 0o600))
	return []string{"-f", c.name + ".yaml", "--share-token", "--max-monthly", "60"}
}

func (c *clusterModel) upFromSoldOutFile() {
	c.allow(1, "network "+c.name, bought)
	c.allow(1, c.apiLoadBalancer(), bought)
	c.whileSoldOut(hetzner.SecretlySoldOut, append([]string{"up", "--yes"}, c.writeFile(scarceType)...)...)
}

func (c *clusterModel) upFromFile() {
	c.network, c.hasPool, c.poolSize = c.name, true, 1
	for _, pattern := range []string{"network " + c.name, c.apiLoadBalancer(), c.planePattern(), c.poolPattern()} {
		c.allow(1, pattern, bought)
	}
	c.up(1, c.writeFile(serverType)...)
	c.cli("plan", "-f", c.name+".yaml", "--exit-code")
}

func (c *clusterModel) planePattern() string { return c.name + "-control-plane-*" }

func (c *clusterModel) readExport() string {
	text, err := os.ReadFile(filepath.Join(c.home, "export", "fleet.yaml"))
	c.must(err)
	return string(text)
}

// clone creates a second cluster from the export, and deletes it again.
func (c *clusterModel) clone() {
	export := c.readExport()
	intent := regexp.MustCompile(`(?m)^patches:\n(  .*\n)+`).ReplaceAllString(export, "")
	if lines := strings.Count(intent, "\n"); lines > maxExportLines {
		c.t.Errorf("the export has %d lines:\n%s", lines, export)
	}

	clone := &clusterModel{lifecycle: c.lifecycle, name: "stage", hasPool: true, poolSize: c.poolSize}
	text := regexp.MustCompile(`(?m)^name: `+c.name).ReplaceAllString(export, "name: "+clone.name)
	text = regexp.MustCompile(`(?m)^secrets:.*\n(  .*\n)*`).ReplaceAllString(text, "")
	c.must(os.WriteFile(filepath.Join(c.home, "clone.yaml"), []byte(text), 0o600))
	created := []string{"network " + clone.name, clone.apiLoadBalancer(), clone.planePattern(), clone.poolPattern()}
	for _, pattern := range created {
		c.allow(1, pattern, bought)
	}
	clone.up(c.size, "-f", "clone.yaml", "--share-token", "--max-monthly", "60")
	c.must(c.verifyReady())

	for _, pattern := range created {
		c.allow(1, pattern, deleted)
	}
	c.cli("down", clone.name, "--yes")
	c.kubectl("get", "nodes")
}

// hasSpec reports whether the manager has ordered all control planes, and knows their spec.
func (c *clusterModel) hasSpec() bool {
	return c.isUp() && c.dedicated == nil && !c.inherited && c.record().Spec != nil
}

func (c *clusterModel) canGrowControlPlanes() bool { return c.hasSpec() && c.size == 1 }
func (c *clusterModel) canChangeControlPlanes() bool {
	return c.hasSpec() && c.isHighlyAvailable() && c.record().Endpoint == c.record().BalancerEndpoint
}

// controlPlaneCommand writes the export with other control planes, and returns the command that applies it.
func (c *clusterModel) controlPlaneCommand(ofType string, replaced ...*world.Machine) []string {
	spec := regexp.MustCompile(`(?s)(\ncloud:.*?type: )\w+(.*?count: )\d`)
	text := spec.ReplaceAllString(c.readExport(), fmt.Sprintf("${1}%s${2}%d", ofType, c.size))
	c.must(os.WriteFile(filepath.Join(c.home, "changed.yaml"), []byte(text), 0o600))
	command := []string{"apply", "-f", "changed.yaml", "--yes", "--wait", "--max-monthly", "150"}
	for _, m := range replaced {
		command = append(command, "--allow-delete", m.Name)
	}
	return command
}

func (c *clusterModel) planeType() string { return c.record().Spec.ControlPlanes.Type }

func (c *clusterModel) growControlPlanes() {
	c.size = 3
	c.allow(2, c.planePattern(), bought)
	c.change(c.verifySize, c.controlPlaneCommand(c.planeType())...)
}

func (c *clusterModel) repairControlPlane() {
	m := pick(c.rand, c.machines(c.planePattern())...)
	c.deleteAtProvider(m)
	c.linger(replaceAfter)
	c.checkConsent() // nothing is bought without a plan
	c.await(func() error {
		if out, _ := c.start(binaryPath(c.t), "cluster", "health", c.name)(); !strings.Contains(out, "cluster control-planes") {
			return fmt.Errorf("no remedy for %s:\n%s", m.Name, out)
		}
		return nil
	})

	c.allow(1, c.planePattern(), bought)
	c.change(c.verifySize, c.controlPlaneCommand(c.planeType())...)
}

func (c *clusterModel) retypeToSoldOut() {
	c.whileSoldOut(hetzner.SecretlySoldOut, c.controlPlaneCommand(scarceType, c.machines(c.planePattern())...)...)
}

func (c *clusterModel) retypeControlPlanes() {
	old, to := c.machines(c.planePattern()), largerType
	if c.planeType() == largerType {
		to = serverType
	}
	c.agreedCents[largerType] = 3599
	c.allow(c.size, c.planePattern(), bought, deleted, wiped)
	c.change(func() error {
		if i := slices.IndexFunc(old, func(m *world.Machine) bool { return !c.isDeleted(m) }); i >= 0 {
			return fmt.Errorf("%s still exists", old[i].Name)
		}
		return c.verifySize()
	}, c.controlPlaneCommand(to, old...)...)
}

// restoreAfterControlPlaneRepair restores records that have a deleted control plane, and lack its successor.
func (c *clusterModel) restoreAfterControlPlaneRepair() {
	c.restoreManager(backupRestore, c.repairControlPlane)
	c.start(binaryPath(c.t), c.controlPlaneCommand(c.planeType())...)()
	c.wantExit(6, "cluster adopt", "cluster", "control-planes", c.name, "--yes")
	c.resumeClusters()
	c.change(c.verifySize, "cluster", "control-planes", c.name, "--yes", "--wait")
}

// wantKubectlThroughout fails the test if kubectl fails once during the action.
func (c *clusterModel) wantKubectlThroughout(action func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var user sync.WaitGroup
	defer user.Wait()
	defer cancel()
	user.Go(func() {
		for wait.Sleep(ctx, 200*time.Millisecond) {
			cmd := exec.CommandContext(ctx, "kubectl", "--kubeconfig", filepath.Join(c.home, ".kube", "config"),
				"--context", "admin@"+c.name, "get", "--raw", "/api/v1/nodes")
			cmd.Env = append(slices.Clone(c.manager.env), "HOME="+c.home)
			if out, err := cmd.CombinedOutput(); err != nil && ctx.Err() == nil {
				c.t.Errorf("kubectl failed: %v: %s", err, out)
			}
		}
	})
	action()
}

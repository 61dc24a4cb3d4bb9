package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func runUsageScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/usage")
	c := l.clusters[0]
	l.step("up with a firewall", func() {
		c.upInCloud(1, "--firewall")
		c.scale(1)
	})
	l.step("run out of capacity", c.runOutOfCapacity)
	l.step("reboot a node, and restart the manager", func() {
		c.cli("server", "reboot", c.pickPoolMember().Name, "--yes", "--wait")
		c.awaitUsage(time.Now())
		l.manager.kill()
		l.manager.start()
		c.awaitUsage(time.Now())
	})
	l.step("node off", c.powerOffPoolMember)
}

// nodeUsage returns the row of a server, or a zero value.
func nodeUsage(u client.ClusterUsage, m *world.Machine) client.Usage {
	for _, n := range u.Nodes {
		if n.Server.Name == m.Name {
			return n.Usage
		}
	}
	return client.Usage{}
}

// awaitTop waits until verify accepts the output of cluster top.
func (c *clusterModel) awaitTop(verify func(client.ClusterUsage) error) {
	c.await(func() error {
		u, err := c.manager.client.ClusterUsage(c.t.Context(), c.name)
		if c.must(err); verify(u) == nil { // polling with the CLI would cost a process each time
			u = client.ClusterUsage{}
			c.must(json.Unmarshal([]byte(c.cli("cluster", "top", c.name, "-o", "json")), &u))
		}
		return verify(u)
	})
}

// awaitUsage waits until each running node has a complete sample from after a time, which fits its hardware.
func (c *clusterModel) awaitUsage(after time.Time) {
	if c.isDown() {
		return
	}
	fits := func(r client.ResourceUsage, capacity float64) bool {
		return r.Used != nil && *r.Used > 0 && *r.Used < capacity && *r.Capacity == capacity
	}
	c.awaitTop(func(all client.ClusterUsage) error {
		for _, n := range c.nodes() {
			m, u := n.Machine, nodeUsage(all, n.Machine)
			isComplete := u.Disk.Used != nil && u.CPU.Requested != nil && u.Pods != nil
			isPlausible := fits(u.CPU, float64(m.Cores)) && fits(u.Memory, float64(m.MemoryBytes))
			if !isComplete || !isPlausible || u.Time.Before(after) {
				text, _ := json.Marshal(u)
				return fmt.Errorf("the usage of %s is %s", m.Name, text)
			}
		}
		return nil
	})
}

func (c *clusterModel) awaitNoUsage(off *world.Machine) {
	c.awaitTop(func(all client.ClusterUsage) error {
		if u := nodeUsage(all, off); u.CPU.Used != nil || u.Memory.Used != nil || u.Disk.Used != nil {
			return fmt.Errorf("%s is off, but has a sample from %s", off.Name, u.Time)
		}
		return nil
	})
	c.wantOutput("talos-manager cluster health "+c.name, "cluster", "top", c.name)
}

// Each pod of greedyDeployment needs a pool member of its own.
const greedyDeployment = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: greedy}
spec:
  replicas: 2
  selector: {matchLabels: {app: greedy}}
  template:
    metadata: {labels: {app: greedy}}
    spec:
      nodeSelector: {workload: greedy}
      containers: [{name: greedy, image: nginx, resources: {requests: {cpu: "1"}}}]
`

func (c *clusterModel) hasOnePoolMember() bool { return c.poolSize == 1 }

// runOutOfCapacity deploys one pod too many, and follows the warning's remedy. cluster health must keep exiting with 0.
func (c *clusterModel) runOutOfCapacity() {
	c.cli("pool", "update", c.name, "pool", "--label", "workload=greedy")
	c.must(os.WriteFile(filepath.Join(c.home, "greedy.yaml"), []byte(greedyDeployment), 0o600))
	c.kubectl("apply", "--validate=false", "-f", "greedy.yaml")
	c.await(c.objectHas("1", "{.status.readyReplicas}", "deployment/greedy"))

	out := c.awaitCapacityWarning(true)
	remedy := strings.Fields(regexp.MustCompile(`pool scale .*`).FindString(out))
	if price := fmt.Sprint(agreedCents / 100.0); len(remedy) == 0 || !strings.Contains(out, price) {
		c.t.Fatalf("the warning lacks a remedy, or its price of %s:\n%s", price, out)
	}
	c.allow(1, c.poolPattern(), bought)
	c.poolSize++
	c.change(c.verifyPool, append(remedy, "--yes", "--wait")...)
	c.await(c.objectHas("2", "{.status.readyReplicas}", "deployment/greedy"))
	c.awaitCapacityWarning(false)

	c.awaitTop(func(all client.ClusterUsage) error {
		for _, m := range c.machines(c.poolPattern()) {
			cpu := nodeUsage(all, m).CPU
			if cpu.Used == nil || *cpu.Used < 0.5 || cpu.Requested == nil || *cpu.Requested < 1 {
				return fmt.Errorf("the usage of %s does not show its pod", m.Name)
			}
		}
		return nil
	})
	c.kubectl("delete", "-f", "greedy.yaml")
}

func (c *clusterModel) awaitCapacityWarning(want bool) (out string) {
	c.await(func() error {
		time.Sleep(checkInterval)
		if out = c.cli("cluster", "health", c.name); strings.Contains(out, "out of capacity") != want {
			return fmt.Errorf("want a capacity warning: %t, got:\n%s", want, out)
		}
		return nil
	})
	return out
}

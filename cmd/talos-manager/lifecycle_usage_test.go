package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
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
	l.step("fill a disk", c.fillDisk)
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

	out := c.awaitCapacityWarning("out of capacity", true)
	remedy := strings.Fields(regexp.MustCompile(`pool scale .*`).FindString(out))
	if price := fmt.Sprint(float64(c.agreedCents[serverType]) / 100); len(remedy) == 0 || !strings.Contains(out, price) {
		c.t.Fatalf("the warning lacks a remedy, or its price of %s:\n%s", price, out)
	}
	c.allow(1, c.poolPattern(), bought)
	c.poolSize++
	c.change(c.verifyPool, append(remedy, "--yes", "--wait")...)
	c.await(c.objectHas("2", "{.status.readyReplicas}", "deployment/greedy"))
	c.awaitCapacityWarning("out of capacity", false)
	c.awaitCapacityWarning("no spare capacity", true)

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

// fillDisk stores the history of a disk that has filled steadily, because waiting for it would take six hours.
func (c *clusterModel) fillDisk() {
	ctx, name := c.t.Context(), c.pickPoolMember().Name
	c.manager.kill()
	box, err := seal.ParseBox(sealKey)
	c.must(err)
	db, err := store.Open(ctx, store.Options{DataDir: c.dataDir, DatabaseURL: c.databaseURL, Box: box})
	c.must(err)
	s, err := db.Server(ctx, name)
	c.must(err)
	day, err := db.UsageSamples(ctx, s.ID, client.LastDay)
	c.must(err)
	first := slices.IndexFunc(day, func(s usage.Sample) bool { return s.Ephemeral.Used != nil })
	sample := day[first]
	for _, earlier := range slices.Backward(day[:first]) {
		// The disk is almost empty, so it must have been larger to have had more free space.
		*sample.Disk.Capacity += 1e9
		*sample.Ephemeral.Capacity += 1e9
		c.must(db.SaveUsage(ctx, s.Assignment.ClusterID, earlier.Time, map[string]usage.Sample{s.ID: sample}))
	}
	c.must(db.Close())
	c.manager.start()
	c.awaitCapacityWarning("the disk of "+name+" fills within", true)
}

func (c *clusterModel) awaitCapacityWarning(text string, want bool) (out string) {
	c.await(func() error {
		time.Sleep(checkInterval)
		if out = c.cli("cluster", "health", c.name); strings.Contains(out, text) != want {
			return fmt.Errorf("want %q: %t, got:\n%s", text, want, out)
		}
		return nil
	})
	return out
}

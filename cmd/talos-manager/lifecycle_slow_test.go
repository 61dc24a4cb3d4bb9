package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// slowFor is longer than the manager waits for one answer, and shorter than its retries.
const slowFor = 12 * time.Second

func runSlowNodesScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/slow")
	c := l.clusters[0]
	l.step("up", func() {
		c.cli("cluster", "create", c.name, "--talos-version", talosVersions[0], "--kubernetes-version", kubernetesVersions[0],
			"--load-balancer", "api")
		c.upInCloud(2)
	})
	l.step("apply", c.applyWithSlowNodes)
	l.step("upgrade Talos", c.upgradeTalosWithSlowNodes)
	l.step("upgrade Kubernetes", c.upgradeKubernetesWithSlowNodes)
}

func (c *clusterModel) rollOutWithSlowNodes() {
	choices := []func(){c.applyWithSlowNodes}
	if c.hasOldTalos() {
		choices = append(choices, c.upgradeTalosWithSlowNodes)
	}
	if c.hasOldKubernetes() {
		choices = append(choices, c.upgradeKubernetesWithSlowNodes)
	}
	pick(c.rand, choices...)()
}

func (c *clusterModel) applyWithSlowNodes() { c.withSlowNode("", c.patchAndApply) }

func (c *clusterModel) upgradeTalosWithSlowNodes() { c.withSlowNode("", c.upgradeTalos) }

// The kubelets are planned right after kube-proxy.
func (c *clusterModel) upgradeKubernetesWithSlowNodes() {
	c.withSlowNode("upgrade kube-proxy", c.upgradeKubernetes)
}

func (l *lifecycle) setNodeTimeout(d time.Duration) {
	l.note("serve restarts with NODE_TIMEOUT=%s", d)
	l.manager.kill()
	l.manager.env = append(l.manager.env, fmt.Sprint("NODE_TIMEOUT=", d))
	l.manager.start()
}

// withSlowNode runs an action while the last node's Talos API is slow for a while: from a step on, or from the start for "".
func (c *clusterModel) withSlowNode(step string, action func()) {
	c.setNodeTimeout(3 * time.Second) // the default; the lab's is longer than slowFor
	defer c.setNodeTimeout(probe.MaxTimeout)
	nodes, api := c.nodes(), c.manager.client
	m := nodes[len(nodes)-1].Machine
	c.note("%s is slow for %s, from step %q", m.Name, slowFor, step)

	ctx, cancel := context.WithCancel(c.t.Context())
	var fault sync.WaitGroup
	defer fault.Wait()
	defer cancel()
	fault.Go(func() {
		_ = wait.Until(ctx, "the step", 20*time.Millisecond, func(ctx context.Context) (bool, error) {
			active, _ := api.Operations(ctx, client.OperationFilter{States: []string{"active"}}) // the manager may be restarting
			return step == "" || slices.ContainsFunc(active.Items, func(op client.Operation) bool { return op.Step == step }), nil
		})
		m.SetFaults(func(f *world.Faults) { f.TalosDelay = slowFor })
		select {
		case <-time.After(slowFor):
		case <-ctx.Done():
		}
		m.SetFaults(func(f *world.Faults) { f.TalosDelay = 0 })
	})
	action()
}

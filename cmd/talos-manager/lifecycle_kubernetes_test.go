package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// breakInlineManifest applies a manifest whose namespace is missing, and then fixes it.
func (c *clusterModel) breakInlineManifest() {
	name, layer := fmt.Sprint("app-", c.rand.Uint32()), "role/"+c.name+"/controlplane"
	patch := func(namespace string) string {
		object := fmt.Sprintf("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s, namespace: %s}", name, namespace)
		return fmt.Sprintf("cluster: {inlineManifests: [{name: %s, contents: %q}]}", name, object)
	}
	const cause = `namespaces "missing" not found`
	c.cli("patch", "add", layer, name, patch("missing"), "--modernise")
	c.wantExit(11, cause, "cluster", "apply", c.name, "--yes", "--wait")
	c.cli("operation", "cancel", c.name)
	c.settle()
	c.wantExit(1, cause, "cluster", "health", c.name)
	c.awaitCondition("degraded", cause)

	c.cli("patch", "update", layer, name, patch("default"), "--modernise")
	c.change(c.objectHas(name, "{.metadata.name}", "configmap", name), "cluster", "apply", c.name, "--yes", "--wait")
	for line := range strings.Lines(c.cli("cluster", "health", c.name)) {
		if _, names, ok := strings.Cut(line, " order cancel "); ok { // an earlier step left an unfilled order
			c.cli(append([]string{"order", "cancel"}, strings.Fields(names)...)...)
		}
	}
	c.awaitCondition("healthy", "")
}

func (c *clusterModel) awaitCondition(code, why string) {
	c.await(func() error {
		if got := c.record().Condition; got.Code != code || !strings.Contains(got.Why, why) {
			return fmt.Errorf("the condition is %+v, want %s with %q", got, code, why)
		}
		return nil
	})
}

// objectHas returns a check of one field of the object that the arguments of kubectl get name.
func (c *clusterModel) objectHas(want, jsonPath string, object ...string) func() error {
	return func() error {
		got := c.kubectl(append([]string{"get", "--ignore-not-found", "-o", "jsonpath=" + jsonPath}, object...)...)
		if !strings.HasPrefix(got, want) {
			return fmt.Errorf("%s of %v is %q, want %q", jsonPath, object, got, want)
		}
		return nil
	}
}

// upgradeWithConflict upgrades Kubernetes after kubectl has changed CoreDNS. Only --force-conflicts reverts that.
func (c *clusterModel) upgradeWithConflict() {
	const custom, named = "example.com/coredns:custom", "kube-system/coredns (changed by kubectl-set)"
	hasImage := func(prefix string) func() error {
		return c.objectHas(prefix, "{.spec.template.spec.containers[0].image}", "-n", "kube-system", "deployment/coredns")
	}
	upgrade := []string{"cluster", "kubernetes", c.name, "--to", c.nextKubernetes()}
	c.kubectl("set", "image", "-n", "kube-system", "deployment/coredns", "coredns="+custom)
	c.wantOutput(named, append(upgrade, "--dry-run")...)
	c.upgradeKubernetes()
	c.wantOutput(named, "operation", "logs", c.name)
	c.wantExit(6, "--yes", append(upgrade, "--force-conflicts", "--wait")...)
	c.must(hasImage(custom)())
	c.change(hasImage("registry.k8s.io/"), append(upgrade, "--force-conflicts", "--yes", "--wait")...)
}

func (c *clusterModel) controlPlaneEndpoint() string {
	return "https://" + c.nodes()[0].Machine.IPv4.String() + ":6443"
}

func (c *clusterModel) canChangeEndpoint() bool {
	return c.isUp() && c.dedicated == nil && c.record().Endpoint != c.controlPlaneEndpoint()
}

// changeEndpoint moves the endpoint to a control plane and back. Each time, up must update its kubectl context.
func (c *clusterModel) changeEndpoint() {
	original, direct := c.record().Endpoint, c.controlPlaneEndpoint()
	c.setEndpoint(direct)
	c.kubectl("config", "set-cluster", "other", "--server", direct, "--insecure-skip-tls-verify")
	c.kubectl("config", "set-context", "other", "--cluster", "other", "--user", "admin@"+c.name)
	c.kubectl("config", "use-context", "other")
	c.wantOutput("Updated context admin@"+c.name, "up", c.name, "--yes") // skips unfilled orders
	c.checkContext(direct, "while another context works")
	if current := strings.TrimSpace(c.kubectl("config", "current-context")); current != "other" {
		c.t.Errorf("up switched to context %s", current)
	}
	c.kubectl("config", "delete-context", "other")

	c.setEndpoint(original)
	c.wantExit(8, "Updated context admin@"+c.name, "up", c.name, "--yes", "--timeout", "1ns")
	c.checkContext(original, "after the health wait timed out")
}

func (c *clusterModel) setEndpoint(url string) {
	c.change(c.allNodes("the endpoint "+url, configContains("endpoint: "+url)),
		"cluster", "endpoint", c.name, url, "--invalidate-tokens", "--yes", "--wait")
}

func (c *clusterModel) checkContext(endpoint, when string) {
	if got := c.kubectl("config", "view", "--minify", "-o", "jsonpath={..server}"); got != endpoint {
		c.t.Errorf("%s, the context of up has the endpoint %s, want %s", when, got, endpoint)
	}
	c.kubectl("get", "nodes")
}

// wantTaintedThroughout runs an action that adds a pool member. In every revision of a member's node, either the rule's
// taint or the startup taint must keep pods away.
func (c *clusterModel) wantTaintedThroughout(key string, action func()) {
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(
		&clientcmd.ClientConfigLoadingRules{ExplicitPath: filepath.Join(c.home, ".kube", "config")},
		&clientcmd.ConfigOverrides{CurrentContext: "admin@" + c.name}).ClientConfig()
	c.must(err)
	config.Dial = c.sim.Dial // an outage must not end the watch
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	events, err := coreclient.NewForConfigOrDie(config).Nodes().Watch(ctx, metav1.ListOptions{})
	c.must(err)

	blocksPods := func(t corev1.Taint) bool { return t.Key == key || t.Key == "talos-manager/rules-pending" }
	members := c.poolSize + 1
	watcher.Go(func() {
		seen := map[string]bool{}
		for event := range events.ResultChan() {
			n, ok := event.Object.(*corev1.Node)
			if !ok || !strings.Contains(n.Name, "-pool-") {
				continue
			}
			if seen[n.Name] = true; !slices.ContainsFunc(n.Spec.Taints, blocksPods) {
				c.t.Errorf("node %s had only the taints %v", n.Name, n.Spec.Taints)
			}
		}
		if len(seen) != members {
			c.t.Errorf("the watch saw %v, want %d pool members", seen, members)
		}
	})
	action()
}

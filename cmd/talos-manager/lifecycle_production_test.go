package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func runProductionScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/production")
	c := l.clusters[0]
	l.step("up for production", func() {
		l.loseResponses()
		c.upForProduction(3, "flannel")
	})
	l.step("deploy an application", c.deployApp)
	l.step("cost", c.checkCost)
	l.step("each control plane off", c.powerOffEachControlPlane)
	l.step("a server outside the network", c.refuseSpare)
	l.step("a dedicated server joins through the vSwitch", c.takeSpare)
	l.step("add a pool", func() { c.scale(1) })
	l.step("keep a removed server", c.keepPoolMember)
	l.step("upgrade an add-on", c.upgradeAddon)
	l.step("remove an add-on", c.removeAddon)
	l.step("install an add-on", c.installAddon)
	l.step("detach an add-on", c.detachAddon)
	l.step("down with volumes", func() { c.down("--delete-volumes") })
	l.step("up", func() { c.upInCloud(1, "--firewall") })
	l.step("create a load balancer", c.createLoadBalancer)
	l.step("the dedicated server joins a public cluster", c.takeSpare)
	l.step("down", func() { c.down() })
}

func (c *clusterModel) canUpForProduction() bool { return !c.hasRecord && c.dedicated == nil }
func (c *clusterModel) isHighlyAvailable() bool  { return c.size == 3 && c.record().LoadBalancer != "" }
func (c *clusterModel) canDeployApp() bool       { return c.isUp() && c.hasAddon(client.AddonCSI) }
func (c *clusterModel) hasMetrics() bool         { return c.isUp() && c.hasAddon(client.AddonMetricsServer) }
func (c *clusterModel) lacksMetrics() bool       { return c.isUp() && !c.hasMetrics() }

func (c *clusterModel) lacksLoadBalancer() bool {
	return c.isUp() && c.dedicated == nil && c.record().LoadBalancer == ""
}

func (c *clusterModel) hasAddon(name string) bool {
	all, err := c.manager.client.Addons(c.t.Context(), c.name)
	c.must(err)
	return slices.ContainsFunc(all.Items, func(a client.Addon) bool {
		return a.Name == name && a.State == client.AddonInstalled
	})
}

func (c *clusterModel) upForProductionAtRandom() {
	c.upForProduction(pick(c.rand, 1, 3), pick(c.rand, "flannel", "cilium"))
}

func (c *clusterModel) upForProduction(count int, cni string) {
	c.network, c.hasCiliumAddon = c.name, cni == "cilium"
	c.allow(1, "network "+c.name, bought)
	c.allow(1, c.apiLoadBalancer(), bought)
	c.upInCloud(count, "--production", "--share-token", "--schedule-on-control-planes", "--cni", cni,
		"--talos-version", talosVersions[0], "--kubernetes-version", c.firstKubernetes())

	addresses := c.kubectl("get", "nodes", "-o", `jsonpath={..addresses[?(@.type=="InternalIP")].address}`)
	if strings.Count(" "+addresses, " 10.0.") != count {
		c.t.Fatalf("want %d private node addresses, got %s", count, addresses)
	}
}

func (c *clusterModel) createLoadBalancer() {
	c.allow(1, c.apiLoadBalancer(), bought)
	c.change(func() error {
		for _, b := range c.sim.Cloud.LoadBalancers(c.token) {
			if endpoint := "endpoint: https://" + b.PublicNet.IPv4.IP + ":"; b.Name == c.name+"-api" {
				return c.allNodes(endpoint, configContains(endpoint))()
			}
		}
		return fmt.Errorf("%s has no load balancer", c.name)
	}, "cluster", "endpoint", c.name, "--create-load-balancer", "--invalidate-tokens", "--yes", "--wait")
	c.cli("up", c.name, "--yes")
	c.checkContext(c.record().Endpoint, "with a new load balancer")
}

func (c *clusterModel) deployApp() {
	c.kubectl("apply", "--validate=false", "-f", exampleApp(c.t))
	c.await(c.objectHas("Bound", "{.status.phase}", "pvc/hello"))
	c.await(c.objectHas("1", "{.status.readyReplicas}", "deployment/hello"))
	c.await(c.objectHas("127.", "{.status.loadBalancer.ingress[0].ip}", "service/hello"))
}

func (c *clusterModel) powerOffEachControlPlane() {
	const healthCheck = time.Minute // Hetzner notices within this time that a target is down, or back
	for _, m := range c.machines(c.planePattern()) {
		c.powerOff(m)
		c.linger(healthCheck)
		for range c.size {
			c.kubectl("create", "configmap", fmt.Sprint("written-", c.rand.Uint32()))
		}
		c.change(c.verifySize, "server", "poweron", m.Name, "--yes", "--wait")
		c.await(c.verifyReady)
		c.linger(healthCheck)
	}
}

// hasForeignNetwork reports whether the manager would refuse to couple the cluster's network with a vSwitch.
func (c *clusterModel) hasForeignNetwork() bool {
	isOwn := func(r cloudResource) bool {
		return r.title == "network "+c.network && r.labels[provider.ClusterLabel] == c.record().ID
	}
	return c.network != "" && !slices.ContainsFunc(slices.Collect(maps.Values(c.listResources())), isOwn)
}

func (c *clusterModel) lacksVSwitch() bool {
	return c.isUp() && c.network != "" && c.record().VSwitch == nil
}

func (c *clusterModel) setVSwitch() {
	id := c.cli("vswitch", "list", "-o", "jsonpath={.items[0].id}")
	c.cli("cluster", "update", c.name, "--vswitch", strings.TrimSpace(id))
}

// refuseSpare tries to add a dedicated server to a cluster whose network has no vSwitch.
func (c *clusterModel) refuseSpare() {
	m := c.sim.AddDedicated(c.login.User, fmt.Sprint("outside-", c.rand.Uint32()))
	c.cli("server", "sync")
	c.wantExit(6, "vSwitch", append([]string{"up", c.name, "--servers", m.Name, "--yes"}, diskAnswer(m)...)...)
	if written := m.Disks[0].BytesWritten(); written > 0 {
		c.t.Fatalf("%d bytes were written to %s", written, m.Name)
	}
}

// hasMetricsReplicas returns a check of the add-on's Deployment. "" stands for none.
func (c *clusterModel) hasMetricsReplicas(want string) func() error {
	return func() error {
		if got := c.metricsField("{.spec.replicas}"); got != want {
			return fmt.Errorf("metrics-server has %q replicas, want %q", got, want)
		}
		return nil
	}
}

func (c *clusterModel) metricsField(path string) string {
	return c.kubectl("get", "--ignore-not-found", "-n", "kube-system", "deployment/metrics-server", "-o", "jsonpath="+path)
}

func (c *clusterModel) changeAddon(action, replicas string, flags ...string) {
	command := []string{"addon", action, c.name, client.AddonMetricsServer, "--yes", "--wait"}
	c.change(c.hasMetricsReplicas(replicas), append(command, flags...)...)
}

func (c *clusterModel) installAddon() {
	replicas := "1"
	if c.record().Servers.ControlPlanes >= 3 {
		replicas = "2"
	}
	c.changeAddon("install", replicas)
}

func (c *clusterModel) removeAddon() { c.changeAddon("remove", "") }

func (c *clusterModel) upgradeAddon() {
	replicas := pick(c.rand, "2", "3")
	c.must(os.WriteFile(filepath.Join(c.home, "values.yaml"), []byte("replicas: "+replicas), 0o600))
	c.changeAddon("upgrade", replicas, "--values", "values.yaml")
}

func (c *clusterModel) detachAddon() {
	const revision = "{.metadata.uid} {.metadata.generation}"
	before := c.metricsField(revision)
	c.cli("addon", "detach", c.name, client.AddonMetricsServer, "--yes")
	c.linger(2 * time.Minute)
	if after := c.metricsField(revision); after != before || c.hasMetrics() {
		c.t.Fatalf("the add-on is still managed, or its Deployment changed from %s to %s", before, after)
	}
}

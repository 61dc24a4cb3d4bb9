package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// cloudResource is a load balancer, a network or a volume.
type cloudResource struct {
	title  string // like "network lan", which consents match
	labels map[string]string
}

func (r cloudResource) isOfManager() bool {
	return !r.isVolume() && r.labels[provider.ManagerLabel] != ""
}
func (r cloudResource) isOfService() bool { return r.labels["hcloud-ccm/service-uid"] != "" }
func (r cloudResource) isVolume() bool    { return strings.HasPrefix(r.title, "volume ") }

func (c *clusterModel) apiLoadBalancer() string { return "load balancer " + c.name + "-api" }

// listResources returns the project's resources by their paths in the API.
func (l *lifecycle) listResources() map[string]cloudResource {
	all := map[string]cloudResource{}
	for _, b := range l.sim.Cloud.LoadBalancers(l.token) {
		all[fmt.Sprint("/load_balancers/", b.ID)] = cloudResource{"load balancer " + b.Name, b.Labels}
	}
	for _, n := range l.sim.Cloud.Networks(l.token) {
		all[fmt.Sprint("/networks/", n.ID)] = cloudResource{"network " + n.Name, n.Labels}
	}
	for _, v := range l.sim.Cloud.Volumes(l.token) {
		all[fmt.Sprint("/volumes/", v.ID)] = cloudResource{"volume " + v.Name, v.Labels}
	}
	return all
}

// checkResourceConsent is checkConsent for all but servers.
func (l *lifecycle) checkResourceConsent() {
	now := l.listResources()
	for path, r := range now {
		if _, existed := l.resources[path]; !existed && r.isOfManager() {
			l.useConsent(bought, r.title)
		}
	}
	for path, r := range l.resources {
		if _, exists := now[path]; !exists {
			l.useConsent(deleted, r.title)
		}
	}
	l.resources = now
}

// allowDeletions consents to the resources that a down command may delete, and returns their paths.
func (c *clusterModel) allowDeletions(command []string) (paths []string) {
	if command[0] != "down" || c.dedicated != nil {
		return nil
	}
	deletesVolumes := slices.Contains(command, "--delete-volumes")
	for path, r := range c.listResources() {
		isOfClaim := r.labels["managed-by"] == "csi-driver"
		if r.isOfManager() || r.isOfService() || isOfClaim && deletesVolumes {
			c.allow(1, r.title, deleted)
			paths = append(paths, path)
		}
	}
	return paths
}

// wantDeleted fails if one of the resources still exists.
func (c *clusterModel) wantDeleted(paths []string) {
	for path, r := range c.listResources() {
		if slices.Contains(paths, path) {
			c.t.Fatalf("%s still exists", r.title)
		}
	}
}

// deleteOrphanedResources does what a user does with the list of orphaned resources.
func (c *clusterModel) deleteOrphanedResources() {
	if c.dedicated != nil {
		return
	}
	all := c.listResources()
	for _, path := range slices.Sorted(maps.Keys(all)) {
		r := all[path]
		if r.isOfService() || r.labels["managed-by"] != "" || r.isOfManager() && !c.hasRecord {
			c.note("%s is deleted in the Hetzner Console", r.title)
			c.allow(1, r.title, deleted)
			// A server that was just deleted holds its volumes a little longer.
			c.await(func() error { return c.sim.Cloud.Call(c.token, "DELETE", path, nil, nil) })
		}
	}
}

// checkTokenIsSecret fails if the project's token is in a machine config, the export or the audit log.
func (l *lifecycle) checkTokenIsSecret() {
	_, grepCode := l.start("grep", "-rq", l.token, "export")()
	isInConfig := slices.ContainsFunc(l.sim.Nodes(), configContains(l.token))
	isAudited := strings.Contains(l.cli("audit", "list", "-o", "json"), l.token)
	if isExported := grepCode != 1; isExported || isInConfig || isAudited {
		l.t.Fatalf("the token is in the export: %t, a machine config: %t, the audit log: %t", isExported, isInConfig, isAudited)
	}
}

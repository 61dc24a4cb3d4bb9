package extract

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// secretPaths lists the fields and documents that come from the secrets bundle. The nodes' certificates show whether the bundle
// is the right one.
var secretPaths = []string{
	"machine.token", "machine.ca", "cluster.id", "cluster.secret", "cluster.token", "cluster.ca", "cluster.aggregatorCA", "cluster.serviceAccount",
	"cluster.etcd.ca", "cluster.secretboxEncryptionSecret", "cluster.aescbcEncryptionSecret",
	"KubeAPIServerCAConfig", "KubeAggregatorCAConfig", "KubeServiceAccountConfig", "KubeEtcdEncryptionConfig", "DiscoveryIdentityConfig",
}

// recordPaths lists the fields that records decide, or that mean nothing to an installed node: its name and its disk. The
// machine type follows the role, because a node of the legacy type init would start its own etcd when reinstalled.
var recordPaths = []string{
	"machine.type", "cluster.controlPlane.endpoint", "KubeClusterConfig.endpoint", "machine.network.hostname", "HostnameConfig",
	"machine.install.disk", "machine.install.diskSelector", "machine.install.wipe", "UnattendedInstallConfig",
}

// addsDomain reports whether a change adds a domain to the hostname. Records store only the name, so a patch must keep the domain.
func addsDomain(path string, c diff.Change) bool {
	if path != "machine.network.hostname" && path != "HostnameConfig.hostname" {
		return false
	}
	ours, _ := c.Old.(string) // empty if ours uses the other form
	theirs, _ := c.New.(string)
	name, _, hasDomain := strings.Cut(theirs, ".")
	return hasDomain && (ours == "" || ours == name)
}

// isUnderAny reports whether path equals or lies under one of the prefixes.
func isUnderAny(path string, prefixes []string) bool {
	path = strings.TrimSuffix(path, ".")
	return slices.ContainsFunc(prefixes, func(p string) bool {
		rest, ok := strings.CutPrefix(path, p)
		return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
	})
}

// isImageVersionChange reports whether a change affects only an image's version, which the cluster record decides.
func isImageVersionChange(c diff.Change) bool {
	a, _ := c.Old.(string)
	b, _ := c.New.(string)
	before, _ := splitImage(a)
	after, tag := splitImage(b)
	return (c.Path == "image" || strings.HasSuffix(c.Path, ".image")) && tag != "" && before == after
}

// All nodes of a cluster must agree on clusterScopePaths. serverScopePaths are specific to one server.
var (
	clusterScopePaths = []string{"cluster.clusterName", "KubeClusterConfig", "cluster.network", "cluster.discovery", "machine.network.kubespan", "KubeNetworkConfig", "DiscoveryServiceConfig", "KubeSpanConfig"}
	serverScopePaths  = []string{
		"machine.network.interfaces", "machine.disks", "LinkConfig", "LinkAliasConfig", "VLANConfig", "BondConfig", "BridgeConfig", "DummyLinkConfig", "DHCPv4Config",
		"DHCPv6Config", "EthernetConfig", "WireguardConfig", "machine.network.hostname", "HostnameConfig",
	}
)

func scopeOf(kind, path string) fleet.Scope {
	if kind != "" {
		path = kind
	}
	switch {
	case isUnderAny(path, clusterScopePaths):
		return fleet.ScopeCluster
	case isUnderAny(path, serverScopePaths):
		return fleet.ScopeServer
	}
	return fleet.ScopeRole
}

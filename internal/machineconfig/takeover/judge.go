package takeover

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// secrets are the fields and documents that are made of the secrets bundle. Whether that is the right one, the nodes' certificates
// say.
var secrets = []string{
	"machine.token", "machine.ca", "cluster.id", "cluster.secret", "cluster.token", "cluster.ca", "cluster.aggregatorCA", "cluster.serviceAccount",
	"cluster.etcd.ca", "cluster.secretboxEncryptionSecret", "cluster.aescbcEncryptionSecret",
	"KubeAPIServerCAConfig", "KubeAggregatorCAConfig", "KubeServiceAccountConfig", "KubeEtcdEncryptionConfig", "DiscoveryIdentityConfig",
}

// records are the fields that records decide, or that say nothing of a node that is installed: its name and its disk. The type of a node is its
// role: one of the old type init would start an etcd of its own when it is installed again.
var records = []string{
	"machine.type", "cluster.controlPlane.endpoint", "KubeClusterConfig.endpoint", "machine.network.hostname", "HostnameConfig",
	"machine.install.disk", "machine.install.diskSelector", "machine.install.wipe", "UnattendedInstallConfig",
}

// addsDomain reports whether a change gives the hostname a domain. The records have the name only, so a patch has to keep the domain.
func addsDomain(path string, c diff.Change) bool {
	if path != "machine.network.hostname" && path != "HostnameConfig.hostname" {
		return false
	}
	ours, _ := c.Old.(string) // "" where ours is in the other of the two places
	theirs, _ := c.New.(string)
	name, _, hasDomain := strings.Cut(theirs, ".")
	return hasDomain && (ours == "" || ours == name)
}

// under says whether a path is one of these, or below one.
func under(path string, all []string) bool {
	path = strings.TrimSuffix(path, ".")
	return slices.ContainsFunc(all, func(p string) bool {
		rest, ok := strings.CutPrefix(path, p)
		return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
	})
}

// sameImage says whether two images differ in their version only: versions are in the record of the cluster.
func sameImage(c diff.Change) bool {
	a, _ := c.Old.(string)
	b, _ := c.New.(string)
	before, _ := splitImage(a)
	after, tag := splitImage(b)
	return (c.Path == "image" || strings.HasSuffix(c.Path, ".image")) && tag != "" && before == after
}

// ofCluster are settings that all nodes of a cluster have to agree on; ofNode those that name one machine.
var (
	ofCluster = []string{"cluster.clusterName", "KubeClusterConfig", "cluster.network", "cluster.discovery", "machine.network.kubespan", "KubeNetworkConfig", "DiscoveryServiceConfig", "KubeSpanConfig"}
	ofNode    = []string{
		"machine.network.interfaces", "machine.disks", "LinkConfig", "LinkAliasConfig", "VLANConfig", "BondConfig", "BridgeConfig", "DummyLinkConfig", "DHCPv4Config",
		"DHCPv6Config", "EthernetConfig", "WireguardConfig", "machine.network.hostname", "HostnameConfig",
	}
)

func scopeOf(kind, path string) fleet.Scope {
	if kind != "" {
		path = kind
	}
	switch {
	case under(path, ofCluster):
		return fleet.ScopeCluster
	case under(path, ofNode):
		return fleet.ScopeServer
	}
	return fleet.ScopeRole
}

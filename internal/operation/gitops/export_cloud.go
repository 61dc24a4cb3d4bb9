package gitops

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// withSpec adds the field cloud to the document of a cluster with a spec.
func (x *exporter) withSpec(doc fleetfile.Cluster, c fleet.Cluster) fleetfile.Cluster {
	spec := x.specs[c.ID]
	if doc.Cloud = clusterspec.ForAPI(spec, x.accounts[spec.AccountID].Name); doc.Cloud == nil {
		return doc
	}
	if c.Endpoint == fleet.PendingEndpoint {
		doc.Endpoint = ""
	}
	if x.intentOnly {
		return x.withIntentOnly(doc, c)
	}
	return doc
}

// withIntentOnly omits what follows from the spec, so that the document stays valid through repairs, and can be copied.
// A plan does not, because opting in would look like a removal.
func (x *exporter) withIntentOnly(doc fleetfile.Cluster, c fleet.Cluster) fleetfile.Cluster {
	if c.Endpoint == c.Cloud.Balancer.Endpoint || c.HasSingleEndpoint(x.controlPlanesOf(c.ID)) {
		doc.Endpoint = ""
	}
	if doc.Cloud.CreateLoadBalancer && c.LoadBalancer == fleet.ResourceName(c.Name, fleet.BalancerOrder) {
		doc.LoadBalancer = ""
	}
	if !doc.Cloud.CreateNetwork || c.CloudNetwork != fleet.ResourceName(c.Name, fleet.NetworkOrder) {
		return doc
	}
	if doc.CloudNetwork = ""; c.PrivateNetwork == fleet.NewNetworkRange {
		doc.PrivateNetwork = ""
	}
	delete(doc.Variables, fleet.NodeNetworkVariable)
	doc.Patches = slices.DeleteFunc(doc.Patches, func(p fleetfile.Patch) bool { return p.Name == machineconfig.FlannelPatch })
	return doc
}

// isOrderedBySpec reports whether the manager has ordered a server for a cluster with a spec. It comes and goes with
// repairs and rolls.
func (x *exporter) isOrderedBySpec(serverID string) bool {
	s, isServer := x.servers[serverID]
	clusterID := x.ordered[serverID].ClusterID
	return isServer && x.specs[clusterID].Exists() && cmp.Or(s.Assignment.ClusterID, clusterID) == clusterID
}

// orderedServerNotes names what is lost with the documents of ordered servers.
func (x *exporter) orderedServerNotes() (notes []string) {
	var standalone, customized []string
	for id, s := range x.servers {
		if !x.isOrderedBySpec(id) || !s.Assignment.Assigned() {
			continue
		}
		if s.Assignment.Role == fleet.Worker && x.orderedByGroup[id] == "" {
			standalone = append(standalone, s.Name)
		}
		layer := x.Layer(fleet.ScopeServer, id)
		isCustom := func(p fleet.Patch) bool { return !machineconfig.IsServerNetworkPatch(p.Name) }
		if len(layer.Variables) > 0 || slices.ContainsFunc(layer.Patches, isCustom) {
			customized = append(customized, s.Name)
		}
	}
	for text, names := range map[string][]string{
		"ordered workers outside node pools are not exported: %s. To export them, add them to a pool":    standalone,
		"the patches of ordered servers are not exported: %s. Move them to a role or to a pool's config": customized,
	} {
		if slices.SortFunc(names, fleet.CompareNames); len(names) > 0 {
			notes = append(notes, fmt.Sprintf(text, fleet.JoinTruncated(names, 5)))
		}
	}
	return notes
}

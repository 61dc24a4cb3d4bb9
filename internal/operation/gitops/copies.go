package gitops

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// checkCopies refuses a cluster that shares with a running one what only one may have. Its nodes would join the other's
// etcd, or its retention would delete the other's backups.
func (a *applier) checkCopies(docs []fleetfile.Cluster) {
	running := lists.Filter(values(a.after.Clusters), func(c fleet.Cluster) bool {
		return !a.before.Clusters[c.ID].BootstrappedAt.IsZero()
	})
	for _, doc := range docs {
		c, _ := a.findCluster(doc.Name)
		old := a.before.Clusters[c.ID]
		if !old.BootstrappedAt.IsZero() || a.imported != nil {
			continue
		}
		folder := strings.TrimRight(a.after.backups[c.ID].Destination, "/")
		for _, other := range running {
			refuse := func(path, what, hint string) {
				err := fleet.Errorf(fleet.Refused, "cluster %s has the same %s as the running cluster %s", c.Name, what, other.Name)
				a.refuse(doc.Source.At(path), err.WithHint("%s", hint))
			}
			if !slices.Equal(c.Secrets, old.Secrets) && doc.Secrets != (fleetfile.Value{}) && machineconfig.CAMatcher(&c)(&other) {
				refuse("secrets", "CA", "for an independent copy, remove this line")
			}
			if c.Endpoint != old.Endpoint && c.Endpoint == other.Endpoint {
				refuse("endpoint", "endpoint", "give it its own. With the field cloud, remove this line")
			}
			if doc.Cloud != nil && folder != "" && folder == strings.TrimRight(a.after.backups[other.ID].Destination, "/") {
				refuse("backups.to", "backup folder", "give it its own, such as "+folder+"-"+c.Name)
			}
		}
	}
}

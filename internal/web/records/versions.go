package records

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Version is the version of Talos or Kubernetes that a cluster runs, and the upgrade that it is offered.
type Version struct {
	Running string
	Newer   string // "" if there is none, or it is not known yet
	Href    string // the page of the upgrade to Newer
	Blocker string // why there is no Href: "v1.37 needs Talos v1.14"
}

// ClusterVersions returns the versions of a cluster. It never waits for the network.
func (s *Site) ClusterVersions(_ context.Context, c fleet.Cluster) (talos, kubernetes Version) {
	return Version{Running: c.TalosVersion}, Version{Running: c.KubernetesVersion}
}

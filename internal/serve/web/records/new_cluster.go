package records

import (
	"context"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// ClusterDefaults are the defaults and choices for a new cluster.
type ClusterDefaults struct {
	Name, Talos, Kubernetes string
	Schematics              []page.Option
}

// LoadClusterDefaults proposes a cluster beside those that exist.
func (s *Site) LoadClusterDefaults(ctx context.Context, existing []fleet.Cluster) (d ClusterDefaults, err error) {
	d.Name, d.Talos = freeClusterName(existing), s.Manager.DefaultTalos(ctx)
	d.Kubernetes = machineconfig.DefaultKubernetesFor(d.Talos)
	d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "Plain Talos"})
	return d, err
}

func freeClusterName(all []fleet.Cluster) string {
	name := "prod"
	for n := 2; slices.ContainsFunc(all, func(c fleet.Cluster) bool { return c.Name == name }); n++ {
		name = "cluster-" + strconv.Itoa(n)
	}
	return name
}

// CloudProjects returns the IDs and names of the accounts in which servers can be created.
func (s *Site) CloudProjects(ctx context.Context) (all []page.Option, err error) {
	accounts, err := s.Store.Accounts(ctx)
	for _, a := range accounts {
		if a.Provider == fleet.HetznerCloud {
			all = append(all, page.Option{Value: a.ID, Name: a.Name})
		}
	}
	return all, err
}

package records

import (
	"context"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// CreateClusterPath is the page that asks how to create a cluster. Below /clusters, it would hide a cluster's name.
const CreateClusterPath = "/create-cluster"

// ClusterDefaults are the defaults and choices for a new cluster.
type ClusterDefaults struct {
	Name, Talos                    string
	Versions                       manage.VersionChoices
	Configs, Schematics, VSwitches []page.Option
}

// LoadClusterDefaults proposes a cluster beside those that exist.
func (s *Site) LoadClusterDefaults(ctx context.Context, existing []fleet.Cluster) (d ClusterDefaults, err error) {
	d.Name, d.Talos = freeClusterName(existing), s.Manager.DefaultTalos(ctx)
	d.Versions = s.Manager.ListVersions(ctx)
	if d.Configs, err = s.ConfigOptions(ctx, page.Option{Name: "None"}); err != nil {
		return d, err
	}
	if d.VSwitches, err = s.VSwitchOptions(ctx, "", ""); err != nil {
		return d, err
	}
	d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "Plain Talos"})
	return d, err
}

func versionOptions(defaultName string, versions []string) []page.Option {
	option := func(version string) page.Option { return page.Option{Value: version, Name: version} }
	return page.BuildOptions([]page.Option{{Name: defaultName}}, versions, option)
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

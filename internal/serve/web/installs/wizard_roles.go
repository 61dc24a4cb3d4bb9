package installs

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// hasControlPlanes reports whether c has control planes other than the given servers. A new cluster has none.
func (s *Site) hasControlPlanes(ctx context.Context, c fleet.Cluster, except []fleet.Server) (bool, error) {
	if c.ID == "" {
		return false, nil
	}
	planes, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, Role: fleet.ControlPlane, WithoutFacts: true})
	return fleet.HasOtherControlPlanes(planes, except), err
}

// roleOptions returns the choices for a server with this default role.
func roleOptions(role fleet.Role) []page.Option {
	options := records.RoleOptions()[1:]
	if role == fleet.AutomaticRole {
		return append([]page.Option{{Value: string(fleet.AutomaticRole), Name: "Automatic"}}, options...)
	}
	return options
}

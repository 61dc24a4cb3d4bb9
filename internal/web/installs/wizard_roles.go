package installs

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// automaticRole leaves a server's role to resolveRoles, because it depends on which other servers are ticked.
const automaticRole fleet.Role = "auto"

// hasControlPlanes reports whether c has control planes other than the given servers. A new cluster has none.
func (s *Site) hasControlPlanes(ctx context.Context, c fleet.Cluster, except []fleet.Server) (bool, error) {
	if c.ID == "" {
		return false, nil
	}
	planes, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, Role: fleet.ControlPlane, WithoutFacts: true})
	ids := records.ServerIDs(except)
	return slices.ContainsFunc(planes, func(v fleet.Server) bool { return !slices.Contains(ids, v.ID) }), err
}

// defaultRoles returns each server's assigned role, or the role that its name suggests. If that leaves the cluster without a
// control plane, the roles of unassigned servers are automatic.
func defaultRoles(servers []fleet.Server, hasPlanes bool) []fleet.Role {
	roles := make([]fleet.Role, len(servers))
	for i, v := range servers {
		if roles[i] = v.Assignment.Role; !v.Assignment.Assigned() {
			roles[i] = fleet.GuessRole(v.Name)
		}
	}
	if hasPlanes || slices.Contains(roles, fleet.ControlPlane) {
		return roles
	}
	for i, v := range servers {
		if !v.Assignment.Assigned() {
			roles[i] = automaticRole
		}
	}
	return roles
}

// resolveRoles replaces the automatic roles. A cluster without control planes gets three, or one if it has fewer than three
// servers: two survive no more losses than one.
func resolveRoles(roles []fleet.Role, hasPlanes bool) {
	missing := 3
	switch {
	case hasPlanes:
		missing = 0
	case len(roles) < 3:
		missing = 1
	}
	for _, role := range roles {
		if role == fleet.ControlPlane {
			missing--
		}
	}

	for i, role := range roles {
		if role != automaticRole {
			continue
		}
		if roles[i] = fleet.Worker; missing > 0 {
			roles[i] = fleet.ControlPlane
			missing--
		}
	}
}

// roleOptions returns the choices for a server with this default role.
func roleOptions(role fleet.Role) []page.Option {
	options := records.RoleOptions()[1:]
	if role == automaticRole {
		return append([]page.Option{{Value: string(automaticRole), Name: "Automatic"}}, options...)
	}
	return options
}

package manage

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// errNeedsApproval marks the refusal of a change that needs a second person's yes.
var errNeedsApproval = errors.New("requires approval")

func (m *Manager) CheckNoApprovalRequired(ctx context.Context, clusterID, what string) error {
	if required, err := m.Store.RequiresApproval(ctx, clusterID); err != nil || !required {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%s %w", what, errNeedsApproval).WithHint("files cannot request approval: make this change with its CLI command or in the console")
}

// CheckStaysUnderApproval refuses an assignment that takes a server's data out of the care of a cluster that requires approval.
// Afterwards one person could wipe it, or stop what was a control plane.
func (m *Manager) CheckStaysUnderApproval(ctx context.Context, s fleet.Server, to fleet.Assignment) error {
	from := s.Assignment
	mayRun := s.IsUnadopted() || s.State == fleet.Broken
	demoted := mayRun && from.Role == fleet.ControlPlane && to.Role != from.Role
	if !verb.MayHoldClusterData(s) || to.ClusterID == from.ClusterID && !demoted {
		return nil
	}
	return m.CheckNoApprovalRequired(ctx, from.ClusterID, describeRelease(s))
}

// describeRelease has the server's ID, because a yes must not pass to another server that takes the name.
func describeRelease(s fleet.Server) string {
	return "taking server " + s.Name + " (" + s.ID + ") out of its place in the cluster"
}

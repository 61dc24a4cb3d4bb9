package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DismissPrecaution removes p from a cluster's checklist for good. An alert channel is dismissed for all clusters.
func (m *Manager) DismissPrecaution(ctx context.Context, actor, ref string, p fleet.Precaution) error {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return err
	}
	if p.Goal() == "" {
		return fleet.Errorf(fleet.Invalid, "%q cannot be taken off the checklist", string(p))
	}
	clusterID, text := c.ID, c.Name+" is fine without "+p.Goal()
	if p == fleet.PrecautionAlertChannel {
		clusterID, text = "", "all clusters are fine without "+p.Goal()
	}
	if err := m.Store.DismissPrecaution(ctx, clusterID, p); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "checklist.dismiss", "cluster", c.ID, text)
}

package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetPrecautionDismissed removes p from a cluster's checklist, or puts it back. The alert channel counts for all clusters.
func (m *Manager) SetPrecautionDismissed(ctx context.Context, actor string, c fleet.Cluster, p fleet.Precaution, dismissed bool) error {
	if p.Goal() == "" {
		return fleet.Errorf(fleet.Invalid, "%q cannot be dismissed from the checklist", string(p))
	}
	clusterID, subject := c.ID, c.Name+" is"
	if p == fleet.PrecautionAlertChannel {
		clusterID, subject = "", "all clusters are"
	}
	write, verb, text := m.Store.DismissPrecaution, "checklist.dismiss", subject+" no longer checked for "+p.Goal()
	if !dismissed {
		write, verb, text = m.Store.RestorePrecaution, "checklist.restore", subject+" checked for "+p.Goal()+" again"
	}
	if err := write(ctx, clusterID, p); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, verb, "cluster", c.ID, text)
}

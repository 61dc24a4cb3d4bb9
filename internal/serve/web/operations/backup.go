package operations

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// loadBackup adds the key to save and the next steps to the run of a backup. For other operations, the key's part is hidden.
func (s *Site) loadBackup(ctx context.Context, op fleet.Operation, d *operationData) error {
	d.BackupKey = records.BackupKeyPart(fleet.Cluster{}, fleet.BackupPlan{})
	if op.Kind != verb.Backup.Kind {
		return nil
	}
	c, err := s.Store.Cluster(ctx, op.ClusterID)
	if err != nil && fleet.KindOf(err) == fleet.NotFound { // an operation outlives its cluster
		return nil
	}
	if err != nil {
		return err
	}
	plan, err := s.Store.BackupPlan(ctx, c.ID)
	d.BackupKey = records.BackupKeyPart(c, plan)
	if err != nil || op.State != fleet.Succeeded {
		return err
	}

	rows, err := s.BackupFollowUps(ctx, c)
	for _, row := range rows {
		if row.Action.Href != "" {
			d.Next.Offers = append(d.Next.Offers, offer{Title: row.Title, Meaning: row.Meaning, Actions: []page.Action{row.Action}})
		}
	}
	return err
}

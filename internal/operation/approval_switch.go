package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ApprovalSetting returns whether a cluster requires approval.
func (r *Runner) ApprovalSetting(ctx context.Context, clusterID string) (s client.Approval, err error) {
	if s.Required, err = r.Store.RequiresApproval(ctx, clusterID); err != nil || !s.Required {
		return s, err
	}
	if s.Administrators, err = r.approvers(ctx, rights.Level{Role: rights.Administrator}, clusterID, ""); err != nil {
		return s, err
	}
	if len(s.Administrators) < 2 {
		s.Warnings = append(s.Warnings, "The cluster has no second administrator, so each loss of data needs a written reason.")
	}
	channels, err := r.Store.Notifiers(rights.Unscoped(ctx))
	if len(channels) == 0 {
		s.Warnings = append(s.Warnings, "There is no alert channel, so only the pages show that somebody waits for a yes or has gone on alone.")
	}
	return s, err
}

// RequireApproval switches approvals of a cluster on or off. Switching them off needs approval.
func (r *Runner) RequireApproval(ctx context.Context, actor string, c fleet.Cluster, required bool) error {
	if was, err := r.Store.RequiresApproval(ctx, c.ID); err != nil || was == required {
		return err
	}
	write := func(ctx context.Context) error {
		text := c.Name + " no longer requires a second person's yes"
		if required {
			text = c.Name + " requires a second person's yes"
		}
		return r.Store.Edit(ctx, "set the approvals of cluster "+c.Name, nil, func(e *store.Edit) error {
			if err := e.RequireApproval(ctx, c.ID, required); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "cluster.approval", "cluster", c.ID, text)
		})
	}
	if required {
		return write(ctx)
	}
	return r.WithApproval(ctx, actor, c.ID, "set-approval", "switching off the approvals of cluster "+c.Name,
		"From then on, one person can delete its data and take its control planes away.", write)
}

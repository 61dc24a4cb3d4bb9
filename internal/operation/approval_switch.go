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
		s.Warnings = append(s.Warnings, "The cluster has no second administrator, so every destructive operation needs a break-glass override.")
	}
	channels, err := r.Store.Notifiers(rights.Unscoped(ctx))
	if len(channels) == 0 {
		s.Warnings = append(s.Warnings, "No alert channel is configured, so approval requests and overrides appear only in the console.")
	}
	return s, err
}

// RequireApproval switches approvals of a cluster on or off. Switching them off needs approval.
func (r *Runner) RequireApproval(ctx context.Context, actor string, c fleet.Cluster, required bool) error {
	if was, err := r.Store.RequiresApproval(ctx, c.ID); err != nil || was == required {
		return err
	}
	write := func(ctx context.Context) error {
		text := c.Name + " no longer requires approvals"
		if required {
			text = c.Name + " requires approvals"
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
	return r.WithApproval(ctx, actor, c.ID, "set-approval", "disabling approvals for cluster "+c.Name,
		"A single user can then delete its data and remove its control planes.", write)
}

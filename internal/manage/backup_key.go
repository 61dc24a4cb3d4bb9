package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// CreateBackupPlan is like SetBackupPlan for a cluster without a plan, and generates the key. The returned secret is its only copy;
// if it is not empty, the plan was saved, even if there is an error. It returns fleet.Conflict if the cluster has a plan.
func (m *Manager) CreateBackupPlan(ctx context.Context, actor, ref string, p fleet.BackupPlan) (secret string, err error) {
	if secret, p.Recipient, err = backup.GenerateKey(); err != nil {
		return "", err
	}
	c, p, err := m.checkBackupPlan(ctx, ref, p)
	if err != nil {
		return "", err
	}
	p.KeyMadeAt = m.Now()
	_, err = m.Store.UpdateBackupPlan(ctx, c.ID, func(old fleet.BackupPlan) (fleet.BackupPlan, error) {
		if old.Destination != "" {
			return old, fleet.Errorf(fleet.Conflict, "backups of %s are already configured", c.Name)
		}
		return p, nil
	})
	if err != nil {
		return "", err
	}
	return secret, m.auditBackupPlan(ctx, actor, c, p)
}

// ReplaceBackupKey generates a key for a cluster's future backups, and returns its secret as CreateBackupPlan does. It returns
// fleet.Conflict unless the current public key is oldRecipient, so that a repeated request does not replace the new key.
func (m *Manager) ReplaceBackupKey(ctx context.Context, actor string, c fleet.Cluster, oldRecipient string) (secret string, err error) {
	secret, recipient, err := backup.GenerateKey()
	if err != nil {
		return "", err
	}
	_, err = m.Store.UpdateBackupPlan(ctx, c.ID, func(old fleet.BackupPlan) (fleet.BackupPlan, error) {
		if old.Destination == "" || old.Recipient != oldRecipient {
			return old, fleet.Errorf(fleet.Conflict, "the backup key of %s has changed since this page was loaded", c.Name)
		}
		updated := old
		updated.Recipient, updated.KeyMadeAt, updated.KeySavedAt = recipient, m.Now(), time.Time{}
		return updated, nil
	})
	if err != nil {
		return "", err
	}
	return secret, m.Store.Audit(ctx, actor, "backup.key", "cluster", c.ID, "new backup key for "+c.Name+": "+recipient)
}

// MarkBackupKeySaved records that the user has downloaded secret. It returns fleet.NotFound unless that is the plan's key.
func (m *Manager) MarkBackupKeySaved(ctx context.Context, actor string, c fleet.Cluster, secret string) error {
	_, err := m.Store.UpdateBackupPlan(ctx, c.ID, func(p fleet.BackupPlan) (fleet.BackupPlan, error) {
		if p.Recipient == "" || p.Recipient != backup.RecipientOf(secret) {
			return p, fleet.Errorf(fleet.NotFound, "this is not the backup key of %s", c.Name)
		}
		p.KeySavedAt = m.Now()
		return p, nil
	})
	if err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "backup.key", "cluster", c.ID, "backup key of "+c.Name+" downloaded")
}

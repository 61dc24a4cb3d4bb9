package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ExtractSecrets builds a secrets bundle from a file of an existing cluster. See machineconfig.ExtractSecrets.
func (m *Manager) ExtractSecrets(text []byte) ([]byte, error) {
	return machineconfig.ExtractSecrets(text, m.Now())
}

// ReplaceSecrets replaces a cluster's secrets bundle. It fails once any machine may have the old secrets, because that machine
// would become inaccessible.
func (m *Manager) ReplaceSecrets(ctx context.Context, actor, ref string, bundle []byte) error {
	return m.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		c, err := t.Records().FindCluster(ref)
		if err != nil {
			return nil, err
		}
		reason, err := m.InUseReason(ctx, c)
		if err != nil {
			return nil, err
		}
		if reason != "" {
			return nil, fleet.Errorf(fleet.Refused, "cluster %s: %s", c.Name, reason).
				WithHint("its machines already use its secrets. Create another cluster with yours: %s", fleet.Command("cluster create", fleet.NamePlaceholder, "--endpoint", "https://HOST:6443", "--secrets", "@secrets.yaml"))
		}
		if err := machineconfig.CheckSecrets(bundle, c.TalosVersion); err != nil {
			return nil, err
		}
		c.Secrets = bundle
		if _, err := t.StageCluster(ctx, c, "these secrets for cluster "+c.Name); err != nil {
			return nil, err
		}
		if err := t.Check(ctx); err != nil {
			return nil, err
		}
		return &patches.PendingWrite{Action: "replace the secrets of cluster " + c.Name, Write: func(e *store.Edit) error {
			if err := e.ReplaceSecrets(ctx, c.ID, bundle); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "cluster.secrets", "cluster", c.ID, "replaced the secrets of "+c.Name)
		}}, nil
	})
}

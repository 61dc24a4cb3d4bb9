package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// BundleOf makes a secrets bundle of what somebody has of a cluster that exists: see machineconfig.SecretsOf.
func (m *Manager) BundleOf(text []byte) ([]byte, error) {
	return machineconfig.ExtractSecrets(text, m.Now())
}

// ReplaceSecrets gives a cluster other secrets than those it was made with. It is refused as soon as a machine may have the
// old ones: nobody could log in to it any more.
func (m *Manager) ReplaceSecrets(ctx context.Context, actor, ref string, bundle []byte) error {
	return m.Write(ctx, func(t *patches.Trial) (*patches.Checked, error) {
		c, err := t.Records().FindCluster(ref)
		if err != nil {
			return nil, err
		}
		why, err := m.Begun(ctx, c)
		if err != nil {
			return nil, err
		}
		if why != "" {
			return nil, fleet.Errorf(fleet.Refused, "cluster %s: %s", c.Name, why).
				WithHint("its machines already use its secrets. Create another cluster with yours: %s", fleet.Command("cluster create", fleet.NamePlaceholder, "--endpoint", "https://HOST:6443", "--secrets", "@secrets.yaml"))
		}
		if err := machineconfig.CheckSecrets(bundle, c.TalosVersion); err != nil {
			return nil, err
		}
		c.Secrets = bundle
		if _, err := t.SetCluster(ctx, c, "these secrets for cluster "+c.Name); err != nil {
			return nil, err
		}
		if err := t.Check(ctx); err != nil {
			return nil, err
		}
		return &patches.Checked{Doing: "replace the secrets of cluster " + c.Name, Write: func(e *store.Edit) error {
			if err := e.ReplaceSecrets(ctx, c.ID, bundle); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "cluster.secrets", "cluster", c.ID, "replaced the secrets of "+c.Name)
		}}, nil
	})
}

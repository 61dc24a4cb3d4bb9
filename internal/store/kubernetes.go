package store

import (
	"context"
	"database/sql/driver"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetKubernetesVersions stores a cluster's current and wanted Kubernetes version, and the progress of its upgrade. The error is
// fleet.Conflict if either version has changed since old was read.
func (s *Store) SetKubernetesVersions(ctx context.Context, old fleet.Cluster, version, wanted string, upgrade fleet.KubernetesUpgrade) error {
	return s.write(ctx, "record the Kubernetes version of cluster "+old.Name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE clusters SET kubernetes_version = $3, wanted_kubernetes = $4, kubernetes_ahead = $5
			WHERE id = $1 AND kubernetes_version = $2 AND wanted_kubernetes = $6`,
			old.ID, old.KubernetesVersion, version, wanted, encodeUpgrade(upgrade), old.WantedKubernetes))
		if err != nil {
			return err
		}
		if n == 0 {
			return fleet.Errorf(fleet.Conflict, "the Kubernetes version of cluster %s has changed", old.Name).WithHint("try again")
		}
		t.markChanged("clusters", old.ID)
		return nil
	})
}

func encodeUpgrade(upgrade fleet.KubernetesUpgrade) string {
	if upgrade.Version == "" {
		return ""
	}
	return mustJSON(upgrade)
}

// kubernetesUpgradeColumn returns the column of c.KubernetesUpgrade. It must be scanned after the Kubernetes versions.
func kubernetesUpgradeColumn(c *fleet.Cluster) column {
	return column{"kubernetes_ahead", kubernetesUpgradeAdapter{c}}
}

type kubernetesUpgradeAdapter struct{ c *fleet.Cluster }

func (a kubernetesUpgradeAdapter) Scan(v any) error {
	err := jsonAdapter{&a.c.KubernetesUpgrade}.Scan(v)
	a.c.KubernetesUpgrade = a.c.WantedKubernetesUpgrade() // earlier releases left components marked as upgraded after an abandoned upgrade
	return err
}

func (a kubernetesUpgradeAdapter) Value() (driver.Value, error) {
	return encodeUpgrade(a.c.KubernetesUpgrade), nil
}

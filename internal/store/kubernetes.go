package store

import (
	"context"
	"database/sql/driver"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetKubernetes notes which Kubernetes a cluster has, which is wanted, and which parts are ahead. fleet.Conflict when somebody else has noted
// or wanted another version since was was read.
func (s *Store) SetKubernetes(ctx context.Context, was fleet.Cluster, version, wanted string, ahead fleet.KubernetesUpgrade) error {
	return s.write(ctx, "note the Kubernetes of cluster "+was.Name, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			UPDATE clusters SET kubernetes_version = $3, wanted_kubernetes = $4, kubernetes_ahead = $5
			WHERE id = $1 AND kubernetes_version = $2 AND wanted_kubernetes = $6`,
			was.ID, was.KubernetesVersion, version, wanted, encodeAhead(ahead), was.WantedKubernetes))
		if err != nil {
			return err
		}
		if n == 0 {
			return fleet.Errorf(fleet.Conflict, "cluster %s has another version of Kubernetes by now", was.Name).WithHint("try again")
		}
		t.changed("clusters", was.ID)
		return nil
	})
}

func encodeAhead(a fleet.KubernetesUpgrade) string {
	if a.Version == "" {
		return ""
	}
	return encode(a)
}

// aheadColumn returns the column of c.KubernetesAhead. It must be scanned after the Kubernetes versions.
func aheadColumn(c *fleet.Cluster) column { return column{"kubernetes_ahead", aheadAdapter{c}} }

type aheadAdapter struct{ c *fleet.Cluster }

func (a aheadAdapter) Scan(v any) error {
	err := document{&a.c.KubernetesUpgrade}.Scan(v)
	a.c.KubernetesUpgrade = a.c.WantedKubernetesUpgrade() // earlier releases left parts ahead when an upgrade was given up
	return err
}

func (a aheadAdapter) Value() (driver.Value, error) { return encodeAhead(a.c.KubernetesUpgrade), nil }

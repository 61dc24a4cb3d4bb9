package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func firewallColumns(f *fleet.Firewall) columns {
	return columns{{"cluster_id", &f.ClusterID}, {"settings", jsonAdapter{&f.Settings}}, {"network", jsonAdapter{&f.Network}}, {"ingress", jsonAdapter{&f.Ingress}}}
}

// Firewall returns a cluster's firewall. It is off if none was ever set.
func (s *Store) Firewall(ctx context.Context, clusterID string) (fleet.Firewall, error) {
	all, err := selectAll(ctx, s.reader, firewallColumns, `firewalls WHERE cluster_id = $1`, clusterID)
	if err != nil || len(all) == 0 {
		return fleet.Firewall{ClusterID: clusterID}, s.wrapError("read the firewall of cluster "+clusterID, err)
	}
	return all[0], nil
}

// Firewalls lists the firewalls that were ever set.
func (s *Store) Firewalls(ctx context.Context) ([]fleet.Firewall, error) {
	all, err := selectAll(ctx, s.reader, firewallColumns, `firewalls ORDER BY cluster_id`)
	return all, s.wrapError("list firewalls", err)
}

// SetFirewallSettings writes the settings of a cluster's firewall. They change no machine config until SetIngress follows.
func (e *Edit) SetFirewallSettings(ctx context.Context, clusterID string, settings fleet.FirewallSettings) error {
	e.t.watch(ctx, "firewalls", clusterID)
	_, err := e.t.ExecContext(ctx, `INSERT INTO firewalls (cluster_id, settings) VALUES ($1, $2)
		ON CONFLICT (cluster_id) DO UPDATE SET settings = excluded.settings`, clusterID, mustJSON(settings))
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", clusterID)
	}
	e.t.markChanged("clusters", clusterID)
	return err
}

// SetClusterNetwork records what Kubernetes reports about the network of a cluster that has a firewall.
func (s *Store) SetClusterNetwork(ctx context.Context, clusterID string, network fleet.ClusterNetwork) error {
	return s.write(ctx, "record the network of cluster "+clusterID, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE firewalls SET network = $2 WHERE cluster_id = $1 AND network <> $2`, clusterID, mustJSON(network))
		return err
	})
}

// SetIngress makes rules part of the machine configs of a cluster that has a firewall.
func (s *Store) SetIngress(ctx context.Context, clusterID string, ingress fleet.ClusterIngress) error {
	return s.write(ctx, "write the firewall rules of cluster "+clusterID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE firewalls SET ingress = $2 WHERE cluster_id = $1 AND ingress <> $2`, clusterID, mustJSON(ingress)))
		if n > 0 {
			t.markChanged("clusters", clusterID)
		}
		return err
	})
}

// ManagerAddresses lists the addresses from which the manager has connected to the nodes of a cluster, oldest first.
func (s *Store) ManagerAddresses(ctx context.Context, clusterID string) ([]fleet.ManagerAddress, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (a fleet.ManagerAddress, err error) {
		var local, seen string
		if err := r.Scan(&a.ClusterID, &a.Host, &local, &seen, &a.Unstable, timeAdapter{&a.FirstAt}, timeAdapter{&a.LastAt}); err != nil {
			return a, err
		}
		if err := a.Local.UnmarshalText([]byte(local)); err != nil {
			return a, err
		}
		return a, a.Seen.UnmarshalText([]byte(seen))
	}, `SELECT cluster_id, host, local_address, seen_address, unstable, first_at, last_at FROM manager_addresses
		WHERE cluster_id = $1 ORDER BY first_at, host, local_address, seen_address`, clusterID)
	return all, s.wrapError("list the addresses of the manager", err)
}

// RecordManagerAddress records that an address was in use at a.LastAt, and deletes those that were last used before expiry.
func (s *Store) RecordManagerAddress(ctx context.Context, a fleet.ManagerAddress, expiry time.Time) error {
	local, _ := a.Local.MarshalText() // never fails
	seen, _ := a.Seen.MarshalText()
	return s.write(ctx, "record an address of the manager", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM manager_addresses WHERE cluster_id = $1 AND last_at < $2`, a.ClusterID, toMicros(expiry)); err != nil {
			return err
		}
		_, err := t.ExecContext(ctx, `INSERT INTO manager_addresses (cluster_id, host, local_address, seen_address, unstable, first_at, last_at)
			VALUES ($1, $2, $3, $4, $5, $6, $6)
			ON CONFLICT (cluster_id, host, local_address, seen_address) DO UPDATE SET unstable = excluded.unstable, last_at = excluded.last_at`,
			a.ClusterID, a.Host, string(local), string(seen), a.Unstable, toMicros(a.LastAt))
		if isForeignKeyViolation(err) {
			return notFoundError("cluster", a.ClusterID)
		}
		return err
	})
}

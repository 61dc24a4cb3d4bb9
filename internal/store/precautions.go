package store

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Precautions returns the precautions of all clusters that have a control plane, by cluster ID. The number of its queries does not
// depend on the number of clusters.
func (s *Store) Precautions(ctx context.Context) (map[string]*fleet.Precautions, error) {
	planes, planesErr := queryAll(ctx, s.reader, scanControlPlaneLocation, `SELECT id, cluster_id, state, location, ipv4, ipv6, private_ip FROM servers
		WHERE role = 'controlplane' AND cluster_id IS NOT NULL AND state IN ($1, $2, $3, $4) ORDER BY cluster_id, name`,
		fleet.Installing, fleet.Configured, fleet.Ready, fleet.Unhealthy)
	plans, plansErr := queryAll(ctx, s.reader, s.scanBackupPlan, `SELECT cluster_id, plan FROM backup_plans`)
	backups, backupsErr := queryAll(ctx, s.reader, scanBackup, `SELECT id, cluster_id, what, at FROM backups WHERE id IN (
		SELECT (SELECT b.id FROM backups b WHERE b.cluster_id = c.id ORDER BY b.at DESC, b.id DESC LIMIT 1) FROM clusters c)`)
	passed, passedErr := queryAll(ctx, s.reader, scanDrill, `SELECT id, cluster_id, what, at FROM drills WHERE id IN (
		SELECT (SELECT d.id FROM drills d WHERE d.cluster_id = c.id AND d.what LIKE '%"result":"passed"%' ORDER BY d.at DESC LIMIT 1) FROM clusters c)`)
	dismissals, dismissalsErr := queryAll(ctx, s.reader, scanDismissal, `SELECT COALESCE(cluster_id, ''), precaution FROM dismissed_precautions`)
	channels, channelsErr := queryAll(ctx, s.reader, scanText, `SELECT id FROM "notifiers" LIMIT 1`)
	podLists, podsErr := s.PodLists(ctx)
	if err := errors.Join(planesErr, plansErr, backupsErr, passedErr, dismissalsErr, channelsErr, podsErr); err != nil {
		return nil, s.wrapError("read the production checklists", err)
	}

	all := map[string]*fleet.Precautions{}
	for _, plane := range planes {
		id := plane.Assignment.ClusterID
		if all[id] == nil {
			all[id] = &fleet.Precautions{HasAlertChannel: len(channels) > 0, Headroom: podLists[id].Warning(fleet.NoHeadroom)}
		}
		all[id].ControlPlanes = append(all[id].ControlPlanes, plane)
	}
	for _, plan := range plans {
		if p := all[plan.ClusterID]; p != nil {
			p.Plan = plan
		}
	}
	for _, b := range backups {
		if p := all[b.ClusterID]; p != nil {
			p.LastBackup = b
		}
	}
	for _, d := range passed {
		if p := all[d.ClusterID]; p != nil {
			p.TestPassedAt = d.At
		}
	}
	for id, p := range all {
		for _, d := range dismissals {
			if d.clusterID == "" || d.clusterID == id {
				p.Dismissed = append(p.Dismissed, d.precaution)
			}
		}
	}
	return all, nil
}

func scanControlPlaneLocation(r row) (v fleet.Server, err error) {
	err = r.Scan(&v.ID, &v.Assignment.ClusterID, &v.State, &v.Location, &v.IPv4, &v.IPv6, &v.Assignment.PrivateIP)
	return v, err
}

type dismissal struct {
	clusterID  string
	precaution fleet.Precaution
}

func scanDismissal(r row) (d dismissal, err error) {
	err = r.Scan(&d.clusterID, &d.precaution)
	return d, err
}

// DismissPrecaution removes p from the checklist of a cluster, or of all clusters if clusterID is "".
func (s *Store) DismissPrecaution(ctx context.Context, clusterID string, p fleet.Precaution) error {
	err := s.write(ctx, "dismiss "+string(p), func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO dismissed_precautions (id, cluster_id, precaution) VALUES ($1, NULLIF($2, ''), $3) ON CONFLICT (id) DO NOTHING`,
			clusterID+"/"+string(p), clusterID, string(p))
		t.markChanged("dismissed_precautions", clusterID)
		return err
	})
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", clusterID)
	}
	return err
}

// RestorePrecaution undoes DismissPrecaution.
func (s *Store) RestorePrecaution(ctx context.Context, clusterID string, p fleet.Precaution) error {
	return s.write(ctx, "restore "+string(p), func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM dismissed_precautions WHERE id = $1`, clusterID+"/"+string(p))
		t.markChanged("dismissed_precautions", clusterID)
		return err
	})
}

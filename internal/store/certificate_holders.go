package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// CertificateHolder is a user or token that was issued a certificate.
type CertificateHolder struct {
	Name       string // as in HeldRights
	LastIssued time.Time
}

// UnprivilegedTalosHolders lists who got a Talos certificate for a cluster without the permission to read secrets, which earlier
// releases allowed. The condition must stay equal to that of the index audit_log_talos_certificates.
func (s *Store) UnprivilegedTalosHolders(ctx context.Context, clusterID string) ([]CertificateHolder, error) {
	scan := func(r row) (h CertificateHolder, err error) {
		err = r.Scan(&h.Name, timeAdapter{&h.LastIssued})
		return h, err
	}
	all, err := queryAll(ctx, s.reader, scan, `
		SELECT CASE WHEN person = $2 THEN 'token ' || token ELSE person END, MAX(at) FROM audit_log
		WHERE action = 'cluster.certificate' AND role NOT LIKE '% with secrets' AND text LIKE 'certificate for the Talos API%'
		AND cluster_id = $1 GROUP BY 1 ORDER BY 1`, clusterID, rights.FirstAdministrator)
	return all, s.wrapError("list the holders of Talos certificates", err)
}

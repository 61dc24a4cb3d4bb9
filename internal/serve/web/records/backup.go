package records

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// DescribeBackupPlan returns the plan in whole sentences.
func DescribeBackupPlan(p fleet.BackupPlan) string {
	if p.Destination == "" {
		return "Backups are not set up. If etcd is lost, the cluster is lost."
	}
	when, where := "on demand only", "only on the manager’s disk, in "+p.Destination
	if p.Interval > 0 {
		when = "every " + fleet.FormatDuration(p.Interval)
	}
	if fleet.IsBucket(p.Destination) {
		where = "in " + p.Destination
	}

	kept := "All are retained."
	switch {
	case p.KeepFor > 0 && p.Keep > 0:
		kept = fmt.Sprintf("Retention: %s, up to %d backups.", fleet.FormatDuration(p.KeepFor), p.Keep)
	case p.KeepFor > 0:
		kept = "Retention: " + fleet.FormatDuration(p.KeepFor) + "."
	case p.Keep > 0:
		kept = "Retention: " + fleet.FormatCount(p.Keep, "backup") + "."
	}
	return fmt.Sprintf("Backups run %s and are stored %s. %s", when, where, kept)
}

// DescribeRestoredCopy returns a sentence about a restore test that passed.
func DescribeRestoredCopy(d fleet.Drill) string {
	return fmt.Sprintf("A copy with %s and %s started, and its %s could be decrypted.",
		fleet.FormatCount(d.Nodes, "node"), fleet.FormatCount(d.Namespaces, "namespace"), fleet.FormatCount(d.Secrets, "Secret"))
}

// BackupAction returns the action that backs up c, or the zero Action if the viewer may not.
func BackupAction(ctx context.Context, c fleet.Cluster, label string) page.Action {
	return linkToAction(ctx, page.Subject{Cluster: &c}, verb.Backup.Command(), label)
}

// RestoreTestAction returns the action that tests a backup of c, or the zero Action if the viewer may not.
func RestoreTestAction(ctx context.Context, c fleet.Cluster) page.Action {
	return linkToAction(ctx, page.Subject{Cluster: &c}, "cluster backup drill", "Test restore…")
}

// RestoreRunURL returns the address of the last restore test that a manager ran for a cluster.
func RestoreRunURL(clusterID string) string { return "/clusters/" + clusterID + "/restore-test/last" }

// BackupKeyFileURL returns the address that downloads a newly generated key.
func BackupKeyFileURL(clusterID string) string { return "/clusters/" + clusterID + "/backup-key/file" }

func BackupKeyFileName(cluster string) string { return cluster + "-backup.key" }

// backupKey is the state of a key that the manager generated.
type backupKey struct {
	ClusterID, FileName string
	Unsaved             bool
	SavedAt             time.Time
}

// BackupKeyPart returns the live part that offers a new key for download, or says when it was downloaded.
func BackupKeyPart(c fleet.Cluster, p fleet.BackupPlan) page.Part {
	return page.NewPart("backup-key", backupKey{c.ID, BackupKeyFileName(c.Name), p.HasUnsavedKey(), p.KeySavedAt}, backupKeyCard)
}

package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// destinationTimeout limits the test write to a backup destination.
const destinationTimeout = 30 * time.Second

// SetBackupPlan sets where and how often a cluster is backed up. It first writes a test file to the destination, and deletes the
// file unless the destination locks it.
func (m *Manager) SetBackupPlan(ctx context.Context, actor, ref string, p fleet.BackupPlan) (fleet.BackupPlan, error) {
	c, p, err := m.checkBackupPlan(ctx, ref, p)
	if err != nil {
		return p, err
	}
	p, err = m.Store.UpdateBackupPlan(ctx, c.ID, func(old fleet.BackupPlan) (fleet.BackupPlan, error) { return WithKeyTimes(p, old), nil })
	if err != nil {
		return p, err
	}
	return p, m.auditBackupPlan(ctx, actor, c, p)
}

// checkBackupPlan normalizes and validates p, and tests its destination.
func (m *Manager) checkBackupPlan(ctx context.Context, ref string, p fleet.BackupPlan) (fleet.Cluster, fleet.BackupPlan, error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return c, p, err
	}
	old, err := m.Store.BackupPlan(ctx, c.ID)
	if err != nil {
		return c, p, err
	}
	p = TrimBackupPlan(p)
	p.Secret = cmp.Or(p.Secret, ReusableSecret(p, old)) // the secret is never shown, so clients cannot send it back
	if p, err = ValidBackupPlan(c.ID, p); err != nil || p.Destination == "" {
		return c, p, err
	}
	return c, p, CheckDestinationWritable(ctx, p)
}

func TrimBackupPlan(p fleet.BackupPlan) fleet.BackupPlan {
	p.Destination, p.Recipient = strings.TrimSuffix(strings.TrimSpace(p.Destination), "/"), strings.TrimSpace(p.Recipient)
	return p
}

// ReusableSecret returns the stored secret if p has the same key and destination. Another destination must not get it.
func ReusableSecret(p, old fleet.BackupPlan) string {
	if p.KeyID == old.KeyID && p.Destination == old.Destination {
		return old.Secret
	}
	return ""
}

// ValidBackupPlan validates p as the plan of a cluster. A plan without a destination comes back empty.
func ValidBackupPlan(clusterID string, p fleet.BackupPlan) (fleet.BackupPlan, error) {
	if err := p.Validate(); err != nil || p.Destination == "" {
		return fleet.BackupPlan{ClusterID: clusterID}, err
	}
	p.ClusterID = clusterID
	_, err := agekey.ParseRecipient(p.Recipient)
	return p, err
}

// WithKeyTimes returns p with what is known about its key, if that is the old one.
func WithKeyTimes(p, old fleet.BackupPlan) fleet.BackupPlan {
	if p.Recipient == old.Recipient {
		p.KeyMadeAt, p.KeySavedAt = old.KeyMadeAt, old.KeySavedAt
	}
	return p
}

func (m *Manager) auditBackupPlan(ctx context.Context, actor string, c fleet.Cluster, p fleet.BackupPlan) error {
	return m.Store.Audit(ctx, actor, "backup.plan", "cluster", c.ID, DescribeBackupPlan(c, p))
}

func DescribeBackupPlan(c fleet.Cluster, p fleet.BackupPlan) string {
	if p.Destination == "" {
		return "backups disabled for " + c.Name
	}
	when := "on demand"
	if p.Interval > 0 {
		when = "every " + fleet.FormatDuration(p.Interval)
	}
	return fmt.Sprintf("backups of %s go to %s, %s", c.Name, p.Destination, when)
}

// BackupWarning returns a warning about the plan, or "". With Postgres several managers may run, and none can check that the
// others share the plan's folder.
func (m *Manager) BackupWarning(p fleet.BackupPlan) string {
	if fleet.IsBucket(p.Destination) || p.Destination == "" || m.Store.SQLite() != nil {
		return ""
	}
	return "with multiple manager replicas, each must mount " + p.Destination + " from a shared volume; otherwise use S3 storage"
}

func CheckDestinationWritable(ctx context.Context, p fleet.BackupPlan) error {
	dest, err := backup.OpenDestination(p)
	if err == nil {
		err = backup.PrepareDestination(p)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, destinationTimeout)
	defer cancel()
	localErr := func(err error) error {
		return fleet.Errorf(fleet.Unavailable, "write a test file: %w", err).
			WithHint("check %s on the manager's host: it may be full", os.TempDir())
	}
	file, err := os.CreateTemp("", "talos-manager-place-")
	if err != nil {
		return localErr(err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	const content = "Talos Manager tries whether it can write here.\n"
	if _, err := file.WriteString(content); err != nil {
		return localErr(err)
	}
	name := "talos-manager-" + fleet.NewID() + ".try"
	if err := dest.Put(ctx, name, file, int64(len(content))); err != nil {
		return err
	}
	if err := dest.Remove(ctx, name); !errors.Is(err, backup.ErrLocked) {
		return err
	}
	return nil
}

// OpenBackup returns a backup and the destination that holds its file, and audits the download. Only the backup's recipient can
// decrypt the file.
func (m *Manager) OpenBackup(ctx context.Context, actor, ref, backupID string) (b fleet.Backup, dest backup.Destination, err error) {
	c, b, err := m.findBackup(ctx, ref, backupID)
	if err != nil {
		return b, nil, err
	}
	p, err := m.Store.BackupPlan(ctx, c.ID)
	if err != nil {
		return b, nil, err
	}
	if dest, err = backup.OpenDestinationOf(p, b); err != nil {
		return b, nil, err
	}
	return b, dest, m.Store.Audit(ctx, actor, "backup.fetch", "cluster", c.ID, "backup "+b.Name+" downloaded")
}

// listTimeout keeps an unreachable destination from hiding the recorded backups.
const listTimeout = 5 * time.Second

// Backups lists a cluster's backups, newest first. It includes the files at the plan's destination that have no record,
// as after the manager was restored or rebuilt. These have no checksum, and retention never deletes them.
func (m *Manager) Backups(ctx context.Context, c fleet.Cluster) ([]fleet.Backup, error) {
	all, err := m.Store.Backups(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	p, err := m.Store.BackupPlan(ctx, c.ID)
	if err != nil || p.Destination == "" {
		return all, err
	}

	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	files, err := backup.Find(ctx, p, c.Name)
	if len(all) == 0 && fleet.KindOf(err) == fleet.Unavailable {
		return nil, fmt.Errorf("no backup of cluster %s is recorded, and the destination cannot be listed: %w", c.Name, err)
	}
	if err != nil { // an access key need not be allowed to list
		m.Log.WarnContext(ctx, "only recorded backups are listed", "cluster", c.Name, "error", err)
	}
	recorded := map[string]bool{}
	for _, b := range all {
		recorded[b.Name] = true
	}
	all = append(all, slices.DeleteFunc(files, func(b fleet.Backup) bool { return recorded[b.Name] })...)
	slices.SortStableFunc(all, func(a, b fleet.Backup) int { return b.At.Compare(a.At) })
	return all, nil
}

func (m *Manager) findBackup(ctx context.Context, ref, backupID string) (c fleet.Cluster, b fleet.Backup, err error) {
	if c, err = m.Store.Cluster(ctx, ref); err != nil {
		return c, b, err
	}
	all, err := m.Backups(ctx, c)
	if err != nil {
		return c, b, err
	}
	for _, b := range all {
		if b.ID == backupID {
			return c, b, nil
		}
	}
	return c, b, fleet.Errorf(fleet.NotFound, "cluster %s has no backup %s", c.Name, backupID).WithHint("list the backups: %s", fleet.Command("cluster backup list", c.Name))
}

// RecordDrill stores the result of a restore test.
func (m *Manager) RecordDrill(ctx context.Context, actor, ref, backupID string, d fleet.Drill) (fleet.Drill, error) {
	c, b, err := m.findBackup(ctx, ref, backupID)
	if err != nil {
		return d, err
	}
	if !slices.Contains(fleet.DrillResults(), d.Result) || d.Result != fleet.DrillPassed && d.Reason == "" {
		return d, fleet.Errorf(fleet.Invalid, "%q is not a valid restore test result, or its reason is missing", d.Result)
	}
	d.ID, d.ClusterID, d.At, d.BackupID, d.Name, d.Actor = fleet.NewID(), c.ID, m.Now(), b.ID, b.Name, actor
	if err := m.Store.AddDrill(ctx, d); err != nil {
		return d, err
	}
	return d, m.Store.Audit(ctx, actor, "backup.drill", "cluster", c.ID, fmt.Sprintf("restore test with %s: %s", b.Name, d.Summary()))
}

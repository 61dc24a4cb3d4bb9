package manage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/backup"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// placeTime is how long a place for backups has to take a small file.
const placeTime = 30 * time.Second

// SetBackupPlan says where backups of a cluster go. The place is tried first: a file is written there, and deleted again unless the place locks it.
func (m *Manager) SetBackupPlan(ctx context.Context, actor, ref string, p fleet.BackupPlan) (fleet.BackupPlan, error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return p, err
	}
	was, err := m.Store.BackupPlan(ctx, c.ID)
	if err != nil {
		return p, err
	}
	p.ClusterID, p.Destination, p.Recipient = c.ID, strings.TrimSuffix(strings.TrimSpace(p.Destination), "/"), strings.TrimSpace(p.Recipient)
	if p.Secret == "" && p.KeyID == was.KeyID && p.Destination == was.Destination { // nobody is shown the secret, so nobody sends it back
		p.Secret = was.Secret
	}
	if err := p.Validate(); err != nil {
		return p, err
	}
	if p.Destination == "" {
		return p, m.savePlan(ctx, actor, c, fleet.BackupPlan{ClusterID: c.ID}, "no backups of "+c.Name)
	}
	if _, err := backup.ParseRecipient(p.Recipient); err != nil {
		return p, err
	}
	if err := tryPlace(ctx, p); err != nil {
		return p, err
	}
	when := "when somebody says so"
	if p.Interval > 0 {
		when = "every " + fleet.FormatDuration(p.Interval)
	}
	return p, m.savePlan(ctx, actor, c, p, fmt.Sprintf("backups of %s go to %s, %s", c.Name, p.Destination, when))
}

// BackupWarning says what a person has to see to, "" for nothing. With Postgres, several managers may run, and none knows whether the others have the
// folder of a plan.
func (m *Manager) BackupWarning(p fleet.BackupPlan) string {
	if _, _, _, _, storage := p.ParseS3(); storage || p.Destination == "" || m.Store.SQLite() != nil {
		return ""
	}
	return "if several managers run, each has to have the folder " + p.Destination + " from one shared volume; if they share none, use a storage that speaks S3"
}

func (m *Manager) savePlan(ctx context.Context, actor string, c fleet.Cluster, p fleet.BackupPlan, text string) error {
	if err := m.Store.SetBackupPlan(ctx, p); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "backup.plan", "cluster", c.ID, text)
}

func tryPlace(ctx context.Context, p fleet.BackupPlan) error {
	place, err := backup.OpenDestination(p)
	if err == nil {
		err = backup.Prepare(p)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, placeTime)
	defer cancel()
	own := func(err error) error {
		return fleet.Errorf(fleet.Unavailable, "write a file to try the place with: %w", err).
			WithHint("look at %s on the machine that the manager runs on: it may be full", os.TempDir())
	}
	file, err := os.CreateTemp("", "talos-manager-place-")
	if err != nil {
		return own(err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	const words = "Talos Manager tries whether it can write here.\n"
	if _, err := file.WriteString(words); err != nil {
		return own(err)
	}
	name := "talos-manager-" + fleet.NewID() + ".try"
	if err := place.Put(ctx, name, file, int64(len(words))); err != nil {
		return err
	}
	if err := place.Remove(ctx, name); !errors.Is(err, backup.ErrLocked) {
		return err
	}
	return nil
}

// OpenBackup opens the file of a backup, which only its recipient can read, and writes down who fetched it.
func (m *Manager) OpenBackup(ctx context.Context, actor, ref, id string) (b fleet.Backup, place backup.Destination, err error) {
	c, b, err := m.backupOf(ctx, ref, id)
	if err != nil {
		return b, nil, err
	}
	p, err := m.Store.BackupPlan(ctx, c.ID)
	if err != nil {
		return b, nil, err
	}
	if place, err = backup.OpenDestinationOf(p, b); err != nil {
		return b, nil, err
	}
	return b, place, m.Store.Audit(ctx, actor, "backup.fetch", "cluster", c.ID, "backup "+b.Name+" fetched")
}

func (m *Manager) backupOf(ctx context.Context, ref, id string) (c fleet.Cluster, b fleet.Backup, err error) {
	if c, err = m.Store.Cluster(ctx, ref); err != nil {
		return c, b, err
	}
	all, err := m.Store.Backups(ctx, c.ID)
	if err != nil {
		return c, b, err
	}
	for _, b := range all {
		if b.ID == id {
			return c, b, nil
		}
	}
	return c, b, fleet.Errorf(fleet.NotFound, "cluster %s has no backup %s", c.Name, id).WithHint("see which there are: %s", fleet.Command("cluster backup list", c.Name))
}

// NoteDrill writes down what came of a drill with a backup. It ran where the key of the backup is, which is not here.
func (m *Manager) NoteDrill(ctx context.Context, actor, ref, id string, d fleet.Drill) (fleet.Drill, error) {
	c, b, err := m.backupOf(ctx, ref, id)
	if err != nil {
		return d, err
	}
	if !slices.Contains(fleet.DrillResults(), d.Result) || d.Result != fleet.DrillPassed && d.Reason == "" {
		return d, fleet.Errorf(fleet.Invalid, "%q is no result of a drill, or it does not say why", d.Result)
	}
	d.ID, d.ClusterID, d.At, d.BackupID, d.Name, d.Actor = fleet.NewID(), c.ID, m.Now(), b.ID, b.Name, actor
	if err := m.Store.AddDrill(ctx, d); err != nil {
		return d, err
	}
	return d, m.Store.Audit(ctx, actor, "backup.drill", "cluster", c.ID, fmt.Sprintf("drill with %s: %s", b.Name, d.Summary()))
}

package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// markerFile, next to the sealing key, records which database belongs to the data directory and how much it contained. It keeps
// a manager from silently starting on an empty or older database, for example after a copy without the write-ahead log, with the
// wrong directory, or without DATABASE_URL.
const markerFile = "database.json"

type databaseMarker struct {
	About string `json:"about"`
	store.Identity
	At time.Time `json:"at"`
}

// checkDatabase rejects a database that lacks data this directory's database had before. It records the database that it accepts.
func (a *App) checkDatabase(ctx context.Context) error {
	identity, err := a.Store.Identity(ctx)
	if err != nil {
		return err
	}
	marker, err := readMarker(a.Settings)
	if err != nil {
		a.log.Warn("cannot determine the data directory's database", "error", err)
	}
	a.NewDatabase = marker.ID == "" && identity.Empty()
	reason := marker.describeLoss(identity)
	if reason == "" && a.NewDatabase {
		reason = a.describeUnrestoredBackup(ctx)
	}
	if reason != "" && !a.Settings.AcceptDatabase {
		return fleet.Errorf(fleet.Refused, "%s %s", describeDatabase(a.Settings), reason).
			WithHint("if the correct database is elsewhere, set --data-dir or DATABASE_URL, or copy it here with its -wal and -shm files. If it is lost, restore the latest backup: talos-manager backup restore FILE. To use this one: talos-manager serve --accept-database")
	}
	if err := writeMarker(a.Settings, identity); err != nil {
		a.log.Debug("cannot record the data directory's database", "error", err)
	}
	return nil
}

// describeLoss describes what the current database lacks compared with the marker, or returns "".
func (m *databaseMarker) describeLoss(identity store.Identity) string {
	at := m.At.Local().Format("2006-01-02 15:04")
	switch {
	case m.ID == identity.ID && identity.Changes < m.Changes:
		return fmt.Sprintf("is older than it was at %s: the last %d changes are missing", at, m.Changes-identity.Changes)
	case m.ID != identity.ID && identity.Empty() && !m.Empty():
		return fmt.Sprintf("is empty, but this manager used a different one at %s: %d clusters, %d servers, %d accounts, %d configs", at, m.Clusters, m.Servers, m.Accounts, m.Configs)
	}
	return ""
}

// describeUnrestoredBackup names the latest backup if it has data that a new database lacks, or returns "". Backups of the wrong
// database would displace the right ones. An unreadable backup counts too: it belongs to another manager, or the key is wrong.
func (a *App) describeUnrestoredBackup(ctx context.Context) string {
	files := listDailyBackups(a.Settings.BackupDir)
	if len(files) == 0 {
		return ""
	}
	last := files[len(files)-1]
	if b, err := CheckBackup(ctx, a.Settings, last); err == nil && b.Empty() {
		return ""
	}
	return "is new and empty, but a backup exists: " + last
}

// runMarkerUpdates updates the marker every minute, and once more when ctx is done.
func (a *App) runMarkerUpdates(ctx context.Context) {
	var last store.Identity
	for done := false; !done; {
		done = !wait.Sleep(ctx, time.Minute)
		identity, err := a.Store.Identity(context.WithoutCancel(ctx))
		if err == nil && identity != last {
			err = writeMarker(a.Settings, identity)
		}
		if err != nil {
			a.log.Debug("cannot record the data directory's database", "error", err)
			continue
		}
		last = identity
	}
}

func readMarker(s Settings) (m databaseMarker, err error) {
	text, err := os.ReadFile(filepath.Join(s.DataDir, markerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	return m, err
}

// writeMarker replaces the marker file atomically.
func writeMarker(s Settings, identity store.Identity) error {
	text, err := json.MarshalIndent(databaseMarker{"the database that belongs to this folder; talos-manager compares them when it starts", identity, time.Now().UTC().Truncate(time.Second)}, "", "  ")
	if err != nil {
		return err
	}
	file := filepath.Join(s.DataDir, markerFile)
	if err := os.WriteFile(file+".new", append(text, '\n'), 0o600); err != nil {
		return err
	}
	store.ChownToDirOwner(file + ".new")
	return os.Rename(file+".new", file)
}

func describeDatabase(s Settings) string {
	if s.DatabaseURL != "" {
		return "the database at DATABASE_URL"
	}
	return "the database " + filepath.Join(s.DataDir, store.FileName)
}

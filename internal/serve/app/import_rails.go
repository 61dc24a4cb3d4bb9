package app

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rails"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// railsFile is the name of the Rails application's SQLite database, in its folder storage.
const railsFile = "production.sqlite3"

// findRailsFile returns the Rails application's SQLite database, or "". It is where that application has it, or in the data directory
// if that is its old volume.
func findRailsFile(ctx context.Context, s Settings) string {
	for _, path := range []string{filepath.Join("storage", railsFile), filepath.Join(s.DataDir, railsFile)} {
		if store.IsRailsFile(ctx, path) {
			return path
		}
	}
	return ""
}

// databaseExists reports whether the configured database has our tables. The error is store.ErrRailsDatabase if it has not, and the
// settings are those of the Rails application.
func databaseExists(ctx context.Context, s Settings) (bool, error) {
	if s.DatabaseURL != "" {
		return store.CheckNotRails(ctx, s.DatabaseURL)
	}
	if _, err := os.Stat(filepath.Join(s.DataDir, store.FileName)); err == nil {
		return true, nil
	}
	if file := findRailsFile(ctx, s); file != "" && !s.AcceptDatabase {
		return false, store.RailsDatabaseError(file, "run serve with --accept-database")
	}
	return false, nil
}

// refuseRailsDatabase comes before all that needs a key or writes. Opening the database reports any other error.
func refuseRailsDatabase(ctx context.Context, s Settings) error {
	if _, err := databaseExists(ctx, s); errors.Is(err, store.ErrRailsDatabase) {
		return err
	}
	return nil
}

// RailsImport describes an import of the Rails application's database.
type RailsImport struct {
	From   string              // a Postgres URL or a SQLite file; "" is the database that the settings name
	Getenv func(string) string // returns the application's variables
	DryRun bool
}

// ImportRails imports the Rails application's database into the configured one, which may be the same Postgres. A dry run does the
// same on a copy, and removes that.
func ImportRails(ctx context.Context, s Settings, o Options, imp RailsImport) (r rails.Result, err error) {
	from := cmp.Or(imp.From, s.DatabaseURL, findRailsFile(ctx, s))
	if from == "" {
		return r, fleet.Errorf(fleet.Invalid, "Rails database not found in DATABASE_URL or storage/%s", railsFile).
			WithHint("specify it with --from")
	}
	db, err := rails.Read(ctx, from, imp.Getenv)
	if err != nil {
		return r, err
	}

	if imp.DryRun {
		dir, err := store.NewScratchDir(os.TempDir())
		if err != nil {
			return r, err
		}
		defer os.RemoveAll(dir)
		if s, err = copyToScratch(ctx, s, dir); err != nil {
			return r, err
		}
	}
	s.importsRails = true
	a, err := New(ctx, s, o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, a.Close()) }()
	return rails.Import(ctx, db, a.Manager, a.Files, a.Adopter)
}

// copyToScratch copies the configured database to dir, if it exists, and returns the settings of a manager there.
func copyToScratch(ctx context.Context, s Settings, dir string) (Settings, error) {
	scratch := s
	scratch.DataDir, scratch.DatabaseURL, scratch.BackupDir = dir, "", ""

	exists, err := databaseExists(ctx, s)
	if !exists {
		if errors.Is(err, store.ErrRailsDatabase) {
			err = nil
		}
		// The key is only in memory, so that a killed process leaves no readable secrets.
		scratch.SealKey, scratch.SealKeyFile, scratch.SealKeyCommand = seal.NewKey().Base64(), "", ""
		return scratch, err
	}

	if s.hasSealKeyFile() {
		scratch.SealKeyFile = sealKeyLocation(s)
	}
	s.BackupRecipient = ""
	_, err = CreateBackup(ctx, s, filepath.Join(dir, store.FileName))
	return scratch, err
}

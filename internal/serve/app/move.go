package app

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// MoveResult describes a completed move to Postgres.
type MoveResult struct {
	Rows    int64  `json:"rows"` // rows copied
	OldFile string `json:"old"`  // new name of the SQLite file
}

const movedSuffix = ".moved"

// MoveDatabase moves the data directory's SQLite database to the configured Postgres. No manager may be running on it.
func MoveDatabase(ctx context.Context, s Settings) (m MoveResult, err error) {
	if s.DatabaseURL == "" {
		return m, fleet.Errorf(fleet.Invalid, "no target database specified").WithHint("specify an empty Postgres database: DATABASE_URL=postgres://USER:PASSWORD@HOST:5432/DATABASE")
	}
	file := filepath.Join(s.DataDir, store.FileName)
	if _, err := os.Stat(file); err != nil {
		return m, fleet.Errorf(fleet.NotFound, "no database found in %s: %w", s.DataDir, err).WithHint("set --data-dir to the directory that `talos-manager serve` used")
	}
	box, err := requireSealKey(s)
	if err != nil {
		return m, err
	}
	if m.Rows, err = copyDatabase(ctx, s, box); err != nil {
		return m, err
	}
	m.OldFile = file + movedSuffix // so that it is not used again by mistake
	if _, err := os.Stat(m.OldFile); err == nil {
		return m, fleet.Errorf(fleet.Conflict, "the database was moved, but %s already exists", m.OldFile).WithHint("rename %s manually so that it is not used again", file)
	}
	return m, os.Rename(file, m.OldFile)
}

func copyDatabase(ctx context.Context, s Settings, box *seal.Box) (rows int64, err error) {
	from, err := store.Open(ctx, store.Options{DataDir: s.DataDir, Box: box, Exclusive: true})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	to, err := store.Open(ctx, store.Options{DatabaseURL: s.DatabaseURL, Box: box, RequireEmpty: true})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	return from.CopyTo(ctx, to)
}

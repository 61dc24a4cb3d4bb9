package store

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jackc/pgx/v5"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// railsTables are the tables that an import reads. An older release of the application lacks some.
var railsTables = []string{
	"api_keys", "clusters", "configs", "hetzner_vswitches", "label_and_taint_rules", "machine_configs", "servers",
	"talos_image_factory_schematics", "talos_image_factory_settings",
}

// RailsTables holds the rows of the Rails application's tables, by the name of the table and then of the column.
type RailsTables map[string][]map[string]any

// ReadRails reads the Rails application's database: a Postgres URL, or the path of a SQLite file. It writes nothing there.
func ReadRails(ctx context.Context, from string) (RailsTables, error) {
	if isPostgresURL(from) {
		return readRailsPostgres(ctx, from)
	}
	return readRailsSQLite(ctx, from)
}

const nameRailsDatabaseHint = "pass its database with --from: its DATABASE_URL, or the file storage/production.sqlite3"

func notRailsError(name string) error {
	return fleet.Errorf(fleet.Invalid, "database %s has no tables from the Rails version of Talos Manager", name).WithHint(nameRailsDatabaseHint)
}

func readRailsPostgres(ctx context.Context, address string) (RailsTables, error) {
	s, conn, err := connectOnce(ctx, address)
	if fleet.KindOf(err) == fleet.Unavailable {
		return nil, fleet.Errorf(fleet.Unavailable, "%w", err).WithHint("check its URL, and that it is reachable from this machine")
	}
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if l, err := readPostgresLayout(ctx, conn); err != nil {
		return nil, s.wrapError("query the database", err)
	} else if !l.rails {
		return nil, notRailsError(s.name)
	}

	tables := RailsTables{}
	err = pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(t pgx.Tx) error {
		for _, table := range railsTables {
			var exists bool
			if err := t.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL`, table).Scan(&exists); err != nil {
				return err
			}
			if !exists {
				continue
			}
			rows, _ := t.Query(ctx, `SELECT * FROM `+table+` ORDER BY id`) // CollectRows returns the error
			if tables[table], err = pgx.CollectRows(rows, pgx.RowToMap); err != nil {
				return err
			}
		}
		return nil
	})
	return tables, s.wrapError("read the tables of the Rails application", err)
}

// IsRailsFile reports whether path is the SQLite database of the Rails application, and not of another one.
func IsRailsFile(ctx context.Context, path string) bool {
	db, err := sql.Open("sqlite", fileURI(path)+"?mode=ro&immutable=1") // writes nothing beside it, and ignores its log
	if err != nil {
		return false
	}
	defer db.Close()

	var found bool
	err = db.QueryRowContext(ctx, `SELECT COUNT(*) > 0 FROM sqlite_master WHERE name = 'hetzner_vswitches'`).Scan(&found)
	return err == nil && found
}

// readRailsSQLite reads a copy, because SQLite writes beside a file in WAL mode even to read it.
func readRailsSQLite(ctx context.Context, path string) (RailsTables, error) {
	dir, err := NewScratchDir(os.TempDir())
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	copied, err := copySQLite(path, dir)
	if err != nil {
		return nil, err
	}
	db, err := sql.Open("sqlite", fileURI(copied))
	if err != nil {
		return nil, err
	}
	defer db.Close()

	tables := RailsTables{}
	for _, table := range railsTables {
		var exists bool
		err := db.QueryRowContext(ctx, `SELECT COUNT(*) > 0 FROM sqlite_master WHERE type = 'table' AND name = $1`, table).Scan(&exists)
		if err == nil && exists {
			tables[table], err = readRowMaps(ctx, db, table)
		}
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "read %s: %w", path, err).WithHint("stop the Rails application, and copy the file again, with its -wal file if it has one")
		}
	}
	if tables["hetzner_vswitches"] == nil {
		return nil, notRailsError(path)
	}
	return tables, nil
}

// copySQLite copies a SQLite file with its write-ahead log into dir, and returns the new path.
func copySQLite(path, dir string) (string, error) {
	copied := filepath.Join(dir, ScratchFile)
	for _, suffix := range []string{"", "-wal"} {
		text, err := os.ReadFile(path + suffix)
		switch {
		case suffix != "" && errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return "", fleet.Errorf(fleet.Invalid, "read the database of the Rails application: %w", err).WithHint(nameRailsDatabaseHint)
		case suffix == "" && !bytes.HasPrefix(text, []byte("SQLite format 3\x00")):
			return "", fleet.Errorf(fleet.Invalid, "%s is not a SQLite database", path).
				WithHint("if it is a dump, load it into Postgres with psql or pg_restore, and pass that URL to --from")
		}
		if err := os.WriteFile(copied+suffix, text, 0o600); err != nil {
			return "", err
		}
	}
	return copied, nil
}

// readRowMaps returns all rows of a table. The result is not nil, because nil stands for a missing table.
func readRowMaps(ctx context.Context, db *sql.DB, table string) ([]map[string]any, error) {
	rows, err := queryMaps(ctx, db, `SELECT * FROM `+table+` ORDER BY id`)
	for _, row := range rows {
		for name, value := range row {
			if blob, ok := value.([]byte); ok { // SQLite lets a text column hold one
				row[name] = string(blob)
			}
		}
	}
	return append([]map[string]any{}, rows...), err
}

package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The Talos Manager in Ruby on Rails has tables with the same names as ours. So in its Postgres, ours get a schema of their own. The
// schema has its final name only once the import has saved its records, so that no manager starts on half an import.
const (
	importedSchema  = "talos_manager_imported"
	importingSchema = "talos_manager_importing"
)

// ErrRailsDatabase means that a database belongs to the Rails application, and has not been imported.
var ErrRailsDatabase = errors.New("belongs to the Rails version of Talos Manager")

const useEmptyDatabase = "point DATABASE_URL at an empty database"

// RailsDatabaseError returns the error for the Rails application's database. toStartEmpty says how to do without it.
func RailsDatabaseError(name, toStartEmpty string) error {
	return fleet.Errorf(fleet.Refused, "database %s %w; nothing in it was changed", name, ErrRailsDatabase).
		WithHint("import it first. To preview the import: %s\nto start without its records, %s", fleet.Command("import rails", "", "--dry-run"), toStartEmpty)
}

// postgresLayout tells whose tables a Postgres database has.
type postgresLayout struct {
	rails    bool // in the current schema
	ours     bool // in the search path
	imported bool // importedSchema exists
}

func readPostgresLayout(ctx context.Context, conn *pgx.Conn) (l postgresLayout, err error) {
	err = conn.QueryRow(ctx, `SELECT
		(SELECT COUNT(*) = 2 FROM pg_tables WHERE schemaname = current_schema() AND tablename IN ('ar_internal_metadata', 'hetzner_vswitches')),
		to_regclass('accounts') IS NOT NULL AND to_regclass('schema_versions') IS NOT NULL,
		to_regnamespace('`+importedSchema+`') IS NOT NULL`).Scan(&l.rails, &l.ours, &l.imported)
	return l, err
}

// chooseSchema points config at our schema if the database is the Rails application's, or once was.
func (s *Store) chooseSchema(ctx context.Context, conn *pgx.Conn, config *pgx.ConnConfig, o Options) error {
	l, err := readPostgresLayout(ctx, conn)
	switch {
	case err != nil:
		return s.wrapError("query the database", err)
	case !l.rails && (l.ours || !l.imported):
		return nil
	case !l.imported && !o.BesideRails:
		return RailsDatabaseError(s.name, useEmptyDatabase)
	case s.pooled:
		return fleet.Errorf(fleet.Refused, "database %s is behind a connection pooler, which cannot select the manager's schema next to the Rails tables", s.name).
			WithHint("point DATABASE_URL directly at Postgres")
	}

	// Postgres ignores a schema that does not exist, so the connections outlive the renaming.
	config.RuntimeParams["search_path"] = importedSchema + "," + importingSchema
	if s.importing = !l.imported; !s.importing {
		return nil
	}
	if _, err := conn.Exec(ctx, `CREATE SCHEMA IF NOT EXISTS `+importingSchema); err != nil {
		return fleet.Errorf(fleet.Refused, "create a schema in database %s: %w", s.name, err).
			WithHint("grant its user CREATE on the database. Or " + useEmptyDatabase + ", and pass the old one with --from")
	}
	return nil
}

// FinishRailsImport lets managers start on a database that was opened with Options.BesideRails.
func (s *Store) FinishRailsImport(ctx context.Context) error {
	if !s.importing {
		return nil
	}
	_, err := s.pool.Exec(ctx, `ALTER SCHEMA `+importingSchema+` RENAME TO `+importedSchema)
	var done bool // by another import
	if err != nil && s.pool.QueryRow(ctx, `SELECT to_regnamespace('`+importedSchema+`') IS NOT NULL`).Scan(&done) == nil && done {
		return nil
	}
	return s.wrapError("finish the import", err)
}

// CheckNotRails returns ErrRailsDatabase if Open would. It needs no key, and writes nothing. exists reports whether the database has
// our tables.
func CheckNotRails(ctx context.Context, databaseURL string) (exists bool, err error) {
	s, conn, err := connectOnce(ctx, databaseURL)
	if err != nil {
		return false, err
	}
	defer conn.Close(context.WithoutCancel(ctx))

	l, err := readPostgresLayout(ctx, conn)
	if err == nil && l.rails && !l.imported {
		return false, RailsDatabaseError(s.name, useEmptyDatabase)
	}
	return l.ours || l.imported, s.wrapError("query the database", err)
}

package rails_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/operation/rails"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

var must = managetest.Must

func ok[T any](v T, err error) func(*testing.T) T { return managetest.OK(v, err) }

// lab is a person with the variables of a Rails application.
type lab struct {
	env     map[string]string
	from    string
	options app.Options
}

// newLab returns a lab without a network. Its manager has an empty SQLite database.
func newLab(t *testing.T, from string) *lab {
	return &lab{
		from: from,
		env: map[string]string{
			"AR_ENCRYPTION_PRIMARY_KEY": "7zxk4xgKNfiZO8xkSObMazgB3PoK1WuR", "AR_ENCRYPTION_KEY_DERIVATION_SALT": "AjnaUWJCxSruDuOsCIvy8vu1MLKJfeFB",
			"DATA_DIR": storetest.DataDir(t), "BASIC_AUTH_PASSWORD": "correct horse", "PACE": "100",
			"NODE_TIMEOUT": probe.MaxTimeout.String(),
			"ROBOT_URL":    "http://robot.sim", "HCLOUD_ENDPOINT": "http://cloud.sim/v1", "FACTORY_URL": "http://factory.sim",
			"CHART_MIRROR": "http://charts.sim",
		},
		options: app.Options{Dial: noNetwork},
	}
}

func noNetwork(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("no network")
}

func (l *lab) getenv(name string) string { return l.env[name] }

func (l *lab) run(t *testing.T, dryRun bool) (rails.Result, error) {
	return app.ImportRails(t.Context(), ok(app.Read(nil, l.getenv, ""))(t), l.options, app.RailsImport{From: l.from, Getenv: l.getenv, DryRun: dryRun})
}

// start opens the manager as serve does.
func (l *lab) start(t *testing.T) (*app.App, error) {
	return app.New(t.Context(), ok(app.Read(nil, l.getenv, ""))(t), l.options)
}

func (l *lab) withManager(t *testing.T, do func(a *app.App)) {
	t.Helper()
	a := ok(l.start(t))(t)
	defer a.Close()
	do(a)
}

func (l *lab) export(t *testing.T) (text string) {
	l.withManager(t, func(a *app.App) { text = ok(a.Files.Export(t.Context(), "test", client.ExportRequest{}))(t).Fleet })
	return text
}

// railsFile returns a copy of the SQLite database, changed by statements.
func railsFile(t *testing.T, statements ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "production.sqlite3")
	must(t, os.WriteFile(path, ok(os.ReadFile("testdata/production.sqlite3"))(t), 0o600))
	execSQLite(t, path, statements...)
	return path
}

func execSQLite(t *testing.T, path string, statements ...string) {
	t.Helper()
	db := ok(sql.Open("sqlite", path))(t)
	defer db.Close()
	for _, s := range statements {
		ok(db.ExecContext(t.Context(), s))(t)
	}
}

// execPostgres returns the first value that the last statement selects, if any.
func execPostgres(t *testing.T, url, statements string) string {
	t.Helper()
	conn := ok(pgx.ConnectConfig(t.Context(), ok(pgxpool.ParseConfig(url))(t).ConnConfig))(t)
	defer conn.Close(t.Context())
	results := ok(conn.PgConn().Exec(t.Context(), statements).ReadAll())(t)
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

func wantNotes(t *testing.T, r rails.Result, want ...string) {
	t.Helper()
	var notes []string
	for _, n := range r.Notes {
		notes = append(notes, n.Text)
	}
	for _, text := range want {
		if !slices.ContainsFunc(notes, func(note string) bool { return strings.Contains(note, text) }) {
			t.Errorf("no note has %q:\n%s", text, strings.Join(notes, "\n"))
		}
	}
}

func wantTexts(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, part := range want {
		if unwanted, negated := strings.CutPrefix(part, "!"); strings.Contains(text, unwanted) == negated {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

package store_test

import (
	"database/sql"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// A backup of either database restores completely into either. Active operations are stopped, and a database in use is left unchanged.
func TestABackupGoesIntoEitherDatabase(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		s := d.Open(t)
		ctx := t.Context()
		account := mustAccount(t, s, "cloud")
		must(s.SyncServers(ctx, account.ID, []fleet.Server{{ProviderID: "1", Name: "db-1", Locked: true}, {ProviderID: "2", Name: "db-2"}}, nil, time.Now()))(t)
		servers := must(s.Servers(ctx, store.ServerFilter{}))(t)
		cluster, err := s.CreateCluster(ctx, fleet.Cluster{ID: "c1", Name: "prod", Endpoint: "https://203.0.113.1:6443", TalosVersion: "v1.14.1", KubernetesVersion: "v1.37.0", Secrets: []byte("secrets")})
		requireNoError(t, err)
		requireNoError(t, s.CreateOperation(ctx, fleet.Operation{ID: "o1", Kind: "cluster.bootstrap", ClusterID: "c1", State: fleet.Waiting, CreatedAt: time.Now()}, []byte("{}")))
		dir := t.TempDir()
		file := filepath.Join(dir, "backup.db")
		requireNoError(t, s.BackUpDatabase(ctx, file))
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%v, %v", info, err)
		}
		if err := s.BackUpDatabase(ctx, file); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("a backup was overwritten: %v", err)
		}
		if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) != 1 {
			t.Errorf("files were left: %v", left)
		}

		requireNoError(t, os.Mkdir(filepath.Join(dir, "copy"), 0o700))
		requireNoError(t, os.Rename(file, filepath.Join(dir, "copy", store.FileName)))
		from, err := store.Open(ctx, store.Options{DataDir: filepath.Join(dir, "copy"), Box: d.Options.Box})
		requireNoError(t, err)
		defer from.Close()
		if sum, err := from.CheckIntegrity(ctx); err != nil || sum != (store.Summary{Accounts: 1, Servers: 2, Clusters: 1, Unfinished: 1}) {
			t.Errorf("%+v, %v", sum, err)
		}
		if err := s.Restore(ctx, from); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "1 accounts") {
			t.Errorf("a database in use was overwritten: %v", err)
		}
		storetest.EachDatabase(t, func(t *testing.T, other storetest.Database) {
			other.Options.Box = d.Options.Box
			to, err := store.Open(ctx, other.Options)
			requireNoError(t, err)
			defer to.Close()
			requireNoError(t, to.Restore(ctx, from))
			got, err := to.Cluster(ctx, "prod")
			requireNoError(t, err)
			if toJSON(got) != toJSON(cluster) {
				t.Errorf("got %s, want %s", toJSON(got), toJSON(cluster))
			}
			accounts, err := to.Accounts(ctx)
			if err != nil || len(accounts) != 1 || accounts[0].Token != account.Token {
				t.Errorf("%v, %v", accounts, err)
			}
			if got := must(to.Servers(ctx, store.ServerFilter{}))(t); toJSON(got) != toJSON(servers) {
				t.Errorf("got %s, want %s", toJSON(got), toJSON(servers))
			}
			op, err := to.Operation(ctx, "o1")
			if err != nil || op.State != fleet.Failed || !strings.Contains(op.Error, "backup was restored") || op.Hint == "" {
				t.Errorf("%+v, %v", op, err)
			}
		})
	})
}

// An earlier release may be running on the database, and may later use the backup. It would not start on a newer schema.
func TestABackupKeepsAnEarlierSchemaVersion(t *testing.T) {
	storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
		const earlier = 10
		db := createOldSchema(t, d, earlier)
		defer db.Close()
		_, err := db.ExecContext(t.Context(), `
			INSERT INTO accounts (id, name, provider, token, login, password, created_at) VALUES ('a', 'a', 'manual', $1, $1, $1, 1)`,
			d.Options.Box.Seal(nil, "accounts/token/a"))
		requireNoError(t, err)
		d.Options.SkipMigrations = true
		s := d.Open(t)
		file := filepath.Join(t.TempDir(), "backup.db")
		requireNoError(t, s.BackUpDatabase(t.Context(), file))

		copied := must(sql.Open("sqlite", file))(t)
		defer copied.Close()
		for where, db := range map[string]*sql.DB{"database": db, "backup": copied} {
			var version, accounts int
			requireNoError(t, db.QueryRowContext(t.Context(), `SELECT (SELECT MAX(version) FROM schema_versions), (SELECT COUNT(*) FROM accounts)`).Scan(&version, &accounts))
			if version != earlier || accounts != 1 {
				t.Errorf("the %s has version %d of the tables, and %d accounts", where, version, accounts)
			}
		}

		into := d.Options
		into.SkipMigrations, into.RequireEmpty = false, true
		_, err = store.Open(t.Context(), into)
		wantError(t, err, fleet.Refused, "in use: it has 1 accounts")
		var version int
		requireNoError(t, db.QueryRowContext(t.Context(), `SELECT MAX(version) FROM schema_versions`).Scan(&version))
		if version != earlier {
			t.Errorf("a database that is not empty has version %d of the tables after its refusal", version)
		}

		_, err = db.ExecContext(t.Context(), `INSERT INTO schema_versions (version, name, applied_at) VALUES (1000, 'x', 1)`)
		requireNoError(t, err)
		_, err = store.Open(t.Context(), d.Options)
		wantError(t, err, fleet.Refused, "newer talos-manager")
	})
}

func requireNoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func toJSON(v any) string {
	b, _ := json.Marshal(v)
	return string(b)
}

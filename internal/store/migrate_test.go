package store_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// openSQL opens the database without the store, to act as an earlier version.
func openSQL(t *testing.T, d storetest.Database) *sql.DB {
	t.Helper()
	if d.Options.DataDir != "" {
		return must(sql.Open("sqlite", filepath.Join(d.Options.DataDir, store.FileName)))(t)
	}
	u := must(url.Parse(d.Options.DatabaseURL))(t)
	query := u.Query()
	query.Del("pool_max_conns") // for pools only
	u.RawQuery = query.Encode()
	return stdlib.OpenDB(*must(pgx.ParseConfig(u.String()))(t))
}

// createOldSchema creates the tables of an earlier version and returns the open handle.
func createOldSchema(t *testing.T, d storetest.Database, version int) *sql.DB {
	t.Helper()
	db := openSQL(t, d)
	statements := []string{`CREATE TABLE schema_versions (version BIGINT PRIMARY KEY, name TEXT NOT NULL, applied_at BIGINT NOT NULL)`}
	files := must(filepath.Glob("migrations/*.sql"))(t)
	for i, file := range files[:version] {
		name := strings.TrimSuffix(filepath.Base(file), ".sql")
		statements = append(statements, string(must(os.ReadFile(file))(t)), fmt.Sprintf(`INSERT INTO schema_versions (version, name, applied_at) VALUES (%d, '%s', 1)`, i+1, name))
	}

	for _, statement := range statements {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	return db
}

// Migrations backfill new columns from stored facts: capacity in version 9, serial numbers and the bad-UUID flag in version 10.
func TestColumnsAreBackfilledFromFacts(t *testing.T) {
	for _, version := range []int{8, 9} {
		t.Run(fmt.Sprint("from version ", version), func(t *testing.T) {
			storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
				db, box := createOldSchema(t, d, version), d.Options.Box
				run := func(statement string, args ...any) {
					t.Helper()
					if _, err := db.ExecContext(t.Context(), statement, args...); err != nil {
						t.Fatal(err)
					}
				}
				run(`INSERT INTO accounts (id, name, provider, token, login, password, created_at) VALUES ('a', 'a', 'manual', $1, $1, $1, 1)`, box.Seal(nil, "accounts/token/a"))
				for name, facts := range map[string]string{
					"unseen": "",
					"big":    factsJSON(t, fleet.Facts{UUID: "4c4c4544-0051-3610-8052-b4c04f4a0001", Serial: "BOARD-1", Cores: 8, MemoryBytes: 64, Disks: []fleet.Disk{{SizeBytes: 5, Serial: "S4X"}, {SizeBytes: 7, Serial: "S4X"}}}),
					"small":  factsJSON(t, fleet.Facts{UUID: "03000200-0400-0500-0006-000700080009", Cores: 2}),
				} {
					run(`INSERT INTO servers (id, account_id, provider, provider_id, name, product, location, architecture, status, power, locked, ipv4, ipv6, ipv6_net, cancelled, created_at, seen_at, state, facts)
						VALUES ($1, 'a', 'manual', $1, $1, '', '', 'amd64', '', 'on', FALSE, '', '', '', FALSE, 1, 1, 'known', $2)`, name, facts)
				}
				if version >= 9 { // which filled its columns
					run(`UPDATE servers SET cores = 8, memory_bytes = 64, disk_bytes = 12 WHERE id = 'big'`)
					run(`UPDATE servers SET cores = 2 WHERE id = 'small'`)
				}
				db.Close()

				s := d.Open(t)
				for _, b := range must(s.ServerBriefs(t.Context()))(t) {
					got, want := fmt.Sprint(b.Cores, b.MemoryBytes, b.DiskBytes), map[string]string{"unseen": "0 0 0", "big": "8 64 12", "small": "2 0 0"}[b.Name]
					if got != want {
						t.Errorf("%s has %s, want %s", b.Name, got, want)
					}
				}
				for serial, want := range map[string]string{"s4": "big", "board": "big", "nothing": ""} {
					if got := joinServerNames(must(s.ServersBySerial(t.Context(), serial, 9))(t)); got != want {
						t.Errorf("serial number %s is of %q, want %q", serial, got, want)
					}
				}
				if got := joinServerNames(must(s.Servers(t.Context(), store.ServerFilter{Problem: fleet.ProblemUUID}))(t)); got != "small" {
					t.Errorf("a bad UUID have %q", got)
				}
			})
		})
	}
}

func factsJSON(t *testing.T, f fleet.Facts) string {
	t.Helper()
	return string(must(json.Marshal(f))(t))
}

// StateSince is backfilled from events. An earlier release that changes only the state meanwhile must not leave a wrong time.
func TestStateSinceIsBackfilledFromEvents(t *testing.T) {
	storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
		db, box := createOldSchema(t, d, 14), d.Options.Box
		run := func(statement string, args ...any) {
			t.Helper()
			if _, err := db.ExecContext(t.Context(), statement, args...); err != nil {
				t.Fatal(err)
			}
		}
		run(`INSERT INTO accounts (id, name, provider, token, login, password, created_at) VALUES ('a', 'a', 'manual', $1, $1, $1, 1)`, box.Seal(nil, "accounts/token/a"))
		for name, state := range map[string]string{"well": "ready", "lost": "unhealthy", "free": "known"} {
			run(`INSERT INTO servers (id, account_id, provider, provider_id, name, product, location, architecture, status, power, locked, ipv4, ipv6, ipv6_net, cancelled, created_at, seen_at, state, facts)
				VALUES ($1, 'a', 'manual', $1, $1, '', '', 'amd64', '', 'on', FALSE, '', '', '', FALSE, 1, 1, $2, '')`, name, state)
		}
		for i, at := range []int{5, 9} {
			run(`INSERT INTO events (id, at, actor, verb, subject, target_id, text) VALUES ($1, $2, '', 'server.unhealthy', 'server', 'lost', '')`, fmt.Sprint(i), at)
		}
		run(`INSERT INTO operations (id, kind, server_id, state, input, created_at, updated_at, finished_at) VALUES ('o', 'server.install', 'well', 'succeeded', '', 1, 7, 7)`)
		s := d.Open(t)
		for name, want := range map[string]int64{"well": 7, "lost": 9, "free": 0} {
			since, got := must(s.Server(t.Context(), name))(t).StateSince, int64(0)
			if !since.IsZero() {
				got = since.UnixMicro()
			}
			if got != want {
				t.Errorf("%s is in its state since %d, want %d", name, got, want)
			}
		}
		run(`UPDATE servers SET state = 'ready' WHERE id = 'lost'`)
		db.Close()
		if since := must(s.Server(t.Context(), "lost"))(t).StateSince; !since.IsZero() {
			t.Errorf("Ready since %s, as it was lost", since)
		}
	})
}

// Earlier releases stored versions as the user had typed them.
func TestAMigrationNormalizesVersions(t *testing.T) {
	storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
		db := createOldSchema(t, d, 32)
		for name, versions := range map[string][5]string{
			"typed": {"1.13.9", "1.36.3", "1.14.1", "1.37.0", "1.12.4"}, "minor": {"v1.14", "1.36", "", "", ""}, "reached": {"v1.14.1", "v1.36.3", "1.14.1", "1.36.3", ""},
		} {
			_, err := db.ExecContext(t.Context(), `INSERT INTO clusters (id, name, endpoint, talos_version, kubernetes_version, wanted_talos, wanted_kubernetes, config_form, secrets, created_at)
				VALUES ($1, $1, '', $2, $3, $4, $5, $6, $7, 1)`, name, versions[0], versions[1], versions[2], versions[3], versions[4], d.Options.Box.Seal(nil, "clusters/secrets/"+name))
			if err != nil {
				t.Fatal(err)
			}
		}
		db.Close()

		s := d.Open(t)
		for name, want := range map[string]string{
			"typed": "v1.13.9 v1.36.3 v1.14.1 v1.37.0 v1.12.4", "minor": "v1.14.0 v1.36.0", "reached": "v1.14.1 v1.36.3",
		} {
			c := must(s.Cluster(t.Context(), name))(t)
			if got := strings.TrimSpace(strings.Join([]string{c.TalosVersion, c.KubernetesVersion, c.WantedTalos, c.WantedKubernetes, c.ConfigForm}, " ")); got != want {
				t.Errorf("%s has %s, want %s", name, got, want)
			}
		}
	})
}

// An earlier release that stops an operation writes no cause, so the stored cause belongs to another error.
func TestAStaleCauseIsIgnored(t *testing.T) {
	storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
		db := createOldSchema(t, d, 15)
		s := d.Open(t)
		op := newOperation("s1", "", "server.install")
		mustCreate(t, s, op)
		cause := fleet.Cause{Code: fleet.CodeChecksum}
		mustWrite(t, s, mustClaim(t, s, op.ID, "r", noon), workflow.Change{State: fleet.Failed, Error: ptr("checksum"), Cause: cause, Release: true})
		if got := must(s.Operation(t.Context(), op.ID))(t).Cause; got.Code != cause.Code {
			t.Errorf("it stopped for %q", got.Code)
		}
		if _, err := db.ExecContext(t.Context(), `UPDATE operations SET error = 'no disk' WHERE id = $1`, op.ID); err != nil {
			t.Fatal(err)
		}
		db.Close()
		if got := must(s.Operation(t.Context(), op.ID))(t).Cause; !got.Empty() {
			t.Errorf("%q has the cause of another error", got.Code)
		}
	})
}

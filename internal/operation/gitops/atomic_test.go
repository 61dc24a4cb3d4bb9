package gitops_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// fleetEdition returns files with a record of every kind. From one edition to another, an apply creates, changes and removes records.
func fleetEdition(n int, backups string) client.FleetFiles {
	const text = `
--- {kind: Account, name: office-#, provider: manual}
--- {kind: Schematic, name: image-#, customization: {extraKernelArgs: [edition=#]}}
--- {kind: Config, name: base-#, variables: {edition: "#"}}
--- {kind: Rule, name: rule-#, cluster: prod, match: db, labels: {edition: "#"}}
--- {kind: Notifier, name: ops-#, via: webhook, address: "https://chat.example.com/#"}
--- {kind: Cluster, name: test-#, endpoint: "https://203.0.113.8:6443"}
--- {kind: Server, name: nas-#, account: office-#, address: 192.0.2.#}
--- {kind: Server, name: db, address: 192.0.2.10#, cluster: prod, privateIP: 10.0.0.#, variables: {rack: r#}}
---
kind: Cluster
name: prod
endpoint: https://203.0.113.9:6443
config: base-#
schematic: image-#
patches: [{name: own, patch: {machine: {sysctls: {vm.edition: "#"}}}}]
policy: {channel: patch, windows: ["Sat 0#:00-09:00"]}
gates: {gate-#: {check: nodes}}
backups: {to: "FOLDER", keep: #, recipient: age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p}
`
	return client.FleetFiles{Prune: true, Files: []client.File{{Name: "fleet.yaml", Text: strings.NewReplacer("#", fmt.Sprint(n), "FOLDER", backups).Replace(text)}}}
}

func isApplied(t *testing.T, l *managetest.Lab, files client.FleetFiles) bool {
	t.Helper()
	p := ok(l.Files.Plan(t.Context(), files))(t)
	return len(p.Changes)+len(p.Refusals)+len(p.NotInFiles) == 0
}

func TestAnApplyThatFailsAtAnyWriteChangesNothing(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		failAtEachWrite(t, newLab(t), 1, storetest.FailWrites, storetest.DumpDatabase)
	})
	t.Run("postgres", func(t *testing.T) { // a new database, because other tests would inherit the triggers
		failAtEachWrite(t, newLab(t).Another(t, storetest.UnmigratedPostgres(t)), 5, failPostgresWrites, dumpPostgres)
	})
}

// failAtEachWrite lets the first write fail, and then every step-th.
func failAtEachWrite(t *testing.T, l *managetest.Lab, step int, install func(*testing.T, *sql.DB) func(n int), dump func(*testing.T, *sql.DB) string) {
	t.Helper()
	db, backups := l.Store.SQLite(), t.TempDir()
	if db == nil {
		db = stdlib.OpenDBFromPool(l.Store.Postgres())
		defer db.Close()
	}
	l.OnTestMessage(sendNothing)
	ok(l.Files.Apply(t.Context(), "ada", fleetEdition(1, backups)))(t)
	before, files, failAt := dump(t, db), fleetEdition(2, backups), install(t, db)

	for n := 1; ; n += step {
		failAt(n)
		_, err := l.Files.Apply(t.Context(), "ada", files)
		if err == nil {
			if n < 40 || !isApplied(t, l, files) {
				t.Errorf("the apply is not complete after %d writes", n-1)
			}
			t.Logf("%d writes", n-1)
			return
		}
		if after := dump(t, db); !strings.Contains(err.Error(), "the program died") || after != before {
			t.Fatalf("at write %d: %v\n%s\nbefore:\n%s", n, err, after, before)
		}
	}
}

const postgresTables = "SELECT tablename FROM pg_tables WHERE schemaname = current_schema() AND tablename <> 'life' ORDER BY 1"

// failPostgresWrites is like storetest.FailWrites.
func failPostgresWrites(t *testing.T, db *sql.DB) func(n int) {
	t.Helper()
	run := func(statement string) { ok(db.ExecContext(t.Context(), statement))(t) }
	run("CREATE TABLE life AS SELECT 0 AS writes")
	run(`CREATE FUNCTION die() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		UPDATE life SET writes = writes - 1;
		IF (SELECT writes FROM life) <= 0 THEN RAISE 'the program died'; END IF;
		RETURN NULL;
	END $$`)
	for _, table := range storetest.QueryStrings(t, db, postgresTables) {
		run("CREATE TRIGGER dies AFTER INSERT OR UPDATE OR DELETE ON " + table + " FOR EACH ROW EXECUTE FUNCTION die()")
	}
	return func(n int) { run(fmt.Sprintf("TRUNCATE life; INSERT INTO life VALUES (%d)", n)) }
}

func dumpPostgres(t *testing.T, db *sql.DB) string {
	t.Helper()
	var selects []string
	for _, table := range storetest.QueryStrings(t, db, postgresTables) {
		selects = append(selects, fmt.Sprintf("SELECT '%s: ' || r::text FROM %[1]s r", table))
	}
	return strings.Join(storetest.QueryStrings(t, db, strings.Join(selects, " UNION ALL ")+" ORDER BY 1"), "\n")
}

// Two replicas plan different files on the same records, and then write at the same time.
func TestConcurrentAppliesDoNotMix(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reason          string
		exists, approve bool
		stale           int
	}{
		{"both create the fleet, and the slower one plans again", false, false, 0},
		{"both change the fleet, and the slower one plans again", true, false, 0},
		{"both create the fleet, and the slower plan is no longer the approved one", false, true, 1},
		{"both change the fleet, and the slower plan is no longer the approved one", true, true, 1},
	} {
		t.Run(c.reason, func(t *testing.T) {
			database, backups, lab := storetest.Postgres(t), t.TempDir(), newLab(t)
			replicas := []*managetest.Lab{lab.Another(t, database), lab.Another(t, database)}
			if replicas[0].OnTestMessage(sendNothing); c.exists {
				ok(replicas[0].Files.Apply(t.Context(), "ada", fleetEdition(1, backups)))(t)
			}
			files := []client.FleetFiles{fleetEdition(2, backups), fleetEdition(3, backups)}
			for i := range files {
				if c.approve {
					files[i].Fingerprint = ok(replicas[i].Files.Plan(t.Context(), files[i]))(t).Fingerprint
				}
			}

			stale, applied := 0, 0
			for i, err := range applyAtOnce(t.Context(), replicas, files) {
				if errors.Is(err, store.ErrStale) {
					stale++
				} else if must(t, err); isApplied(t, replicas[1-i], files[i]) {
					applied++
				}
			}
			if stale != c.stale || applied != 1 {
				t.Errorf("%d applies were stale, and the records equal the files of %d:\n%s", stale, applied, ok(replicas[0].Files.Export(t.Context(), "ada", client.ExportRequest{}))(t).Fleet)
			}
		})
	}
}

// applyAtOnce lets no replica write before all have planned. An apply sends its test message between the two.
func applyAtOnce(ctx context.Context, replicas []*managetest.Lab, files []client.FleetFiles) []error {
	var planned, done sync.WaitGroup
	planned.Add(len(replicas))
	errs := make([]error, len(replicas))
	for i, l := range replicas {
		arrive := sync.OnceFunc(planned.Done)
		l.OnTestMessage(func(context.Context, fleet.Notifier) error {
			arrive()
			planned.Wait()
			return nil
		})
		done.Go(func() {
			defer arrive()
			_, errs[i] = l.Files.Apply(ctx, "ada", files[i])
		})
	}
	done.Wait()
	return errs
}

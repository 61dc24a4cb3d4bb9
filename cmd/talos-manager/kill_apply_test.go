package main

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

const killedFleet = `{kind: Config, name: base, variables: {rack: r7}}
--- {kind: Cluster, name: prod, endpoint: "https://203.0.113.9:6443", config: base, gates: {nodes: {}}}
--- {kind: Rule, name: workers, cluster: prod, match: worker, labels: {tier: web}}
--- {kind: Server, name: control-plane-1, cluster: prod, patches: [{name: own, patch: {machine: {sysctls: {vm.rack: "${rack}"}}}}]}
`

// An apply writes the table file_parts last. Both tests stop it there, so that the kill hits a transaction with all records in it.

func TestAnApplyThatIsKilledChangesNothingInSQLite(t *testing.T) {
	t.Parallel()
	dir, l := filepath.Join(t.TempDir(), "data"), newLab(t, 0, 1)
	p := newSimulatedManager(t, l, "DATA_DIR="+dir)
	p.start()
	l.addAccounts(t.Context(), p.client)

	file := filepath.Join(dir, store.FileName)
	run := func(statements string) {
		db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)")
		if err == nil {
			defer db.Close()
			_, err = db.ExecContext(t.Context(), statements)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// The ballast overflows SQLite's cache, which then writes uncommitted pages to its log.
	run(`CREATE TABLE ballast (data);
		CREATE VIEW endless AS WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n FROM r) SELECT n FROM r;
		CREATE TRIGGER stop BEFORE INSERT ON file_parts BEGIN INSERT INTO ballast VALUES (zeroblob(64 << 20)); SELECT sum(n) FROM endless; END`)
	stopped := func() bool {
		log, err := os.Stat(file + "-wal")
		return err == nil && log.Size() > 24<<20
	}
	p.killDuringApply(stopped, func() { run("DROP TRIGGER stop") })
}

func TestAnApplyThatIsKilledChangesNothingInPostgres(t *testing.T) {
	t.Parallel()
	ctx, database, l := t.Context(), storetest.UnmigratedPostgres(t).Options.DatabaseURL, newLab(t, 0, 1)
	p := newSimulatedManager(t, l, "DATABASE_URL="+database, "SEAL_KEY="+sealKey)
	p.start()
	l.addAccounts(ctx, p.client)

	pool, err := pgxpool.New(ctx, database)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	lock, err := pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	release := func() { _ = lock.Rollback(ctx) }
	defer release()
	if _, err := lock.Exec(ctx, "LOCK TABLE file_parts IN SHARE MODE"); err != nil {
		t.Fatal(err)
	}
	p.killDuringApply(func() (waits bool) {
		return pool.QueryRow(ctx, `SELECT true FROM pg_locks JOIN pg_database d ON d.oid = database
			WHERE d.datname = current_database() AND relation = 'file_parts'::regclass AND NOT granted`).Scan(&waits) == nil
	}, release)
}

// killDuringApply kills the program once its apply has stopped. After a restart nothing has changed, and the next apply does all.
func (p *managerProcess) killDuringApply(stopped func() bool, release func()) {
	p.t.Helper()
	ctx, files := p.t.Context(), client.FleetFiles{Files: []client.File{{Name: "fleet.yaml", Text: killedFleet}}}
	plan := func() client.FleetPlan {
		plan, err := p.client.PlanFiles(ctx, files)
		if err != nil || len(plan.Refusals) > 0 {
			p.t.Fatalf("plan: %+v, %v", plan.Refusals, err)
		}
		return plan
	}
	before := plan()

	failed := make(chan error, 1)
	go func() {
		_, err := p.client.ApplyFiles(ctx, files)
		failed <- err
	}()
	eventually(p.t, "the apply reaches its last write", stopped)
	p.kill()
	if <-failed == nil {
		p.t.Fatal("the killed apply reported success")
	}
	release()
	p.start()

	if after := plan(); len(after.Changes) != 4 || after.Fingerprint != before.Fingerprint {
		p.t.Fatalf("the plan after the kill is another: %+v", after)
	}
	if _, err := p.client.ApplyFiles(ctx, files); err != nil {
		p.t.Fatal(err)
	}
	if after := plan(); len(after.Changes) > 0 || after.Unchanged != 4 {
		p.t.Errorf("the next apply left: %+v", after)
	}
}

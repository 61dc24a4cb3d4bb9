package store_test

import (
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// A process that lost power does not keep its locks. Postgres ends the idle transaction, and the next one gets the lock.
func TestSilentTransactionsLoseTheirLocks(t *testing.T) {
	d := storetest.Postgres(t)
	s := d.Open(t)
	var after string
	if err := s.Postgres().QueryRow(t.Context(), `SHOW idle_in_transaction_session_timeout`).Scan(&after); err != nil || after != "1min" {
		t.Errorf("transactions are ended after %q, %v", after, err)
	}

	lost, err := d.WithParam("idle_in_transaction_session_timeout=100ms").Open(t).Postgres().Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer lost.Rollback(t.Context()) //nolint:errcheck // it was ended: only its connection is given back
	if _, err := lost.Exec(t.Context(), `LOCK TABLE servers`); err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	mustAccount(t, s, "a")
	mustSync(t, s, must(s.Account(t.Context(), "a"))(t).ID, "server")
	if took := time.Since(begun); took > 10*time.Second {
		t.Errorf("the next one waited %s", took)
	}
}

// A database that lost power goes silent, and a proxy may keep its connections open. A caller gets an error in time, the next
// gets a working connection, and changes from other replicas arrive again.
func TestSilentConnectionsAreGivenUp(t *testing.T) {
	d := storetest.Postgres(t)
	through, silence := d.WithBlackhole(t)
	s := through.Open(t)
	heard := s.Changes(t.Context())
	waitForChange(t, heard, store.Change{}) // it is listening
	var using sync.WaitGroup
	for range 8 { // the whole pool
		using.Go(func() {
			_, err := s.Postgres().Exec(t.Context(), `SELECT pg_sleep(0.3)`)
			must(0, err)(t)
		})
	}
	using.Wait()
	silence(0)

	begun := time.Now()
	wantError(t, s.SetSetting(t.Context(), "a", "b"), fleet.Unavailable, "is unreachable")
	if took := time.Since(begun); took > 17*time.Second {
		t.Errorf("it was said after %s", took)
	}
	begun = time.Now()
	for range 8 {
		must(0, s.SetSetting(t.Context(), "a", "b"))(t)
	}
	if took := time.Since(begun); took > 5*time.Second {
		t.Errorf("the next ones took %s", took)
	}
	waitForChange(t, heard, store.Change{})
	must(0, d.Open(t).SetSetting(t.Context(), "c", "d"))(t)
	waitForChange(t, heard, store.Change{Table: "settings", ID: "c"})
}

package store_test

import (
	"context"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// nextChange returns the next change, or fails the test after a timeout.
func nextChange(t testing.TB, changes <-chan store.Change) store.Change {
	t.Helper()
	select {
	case c, open := <-changes:
		if !open {
			t.Fatal("the channel is closed")
		}
		return c
	case <-time.After(20 * time.Second):
		t.Fatal("no change came")
		return store.Change{}
	}
}

func waitForChange(t testing.TB, changes <-chan store.Change, wanted store.Change) {
	t.Helper()
	for nextChange(t, changes) != wanted {
	}
}

func TestChangesArePublished(t *testing.T) {
	tier.Race(t)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx, cancel := context.WithCancel(t.Context())
		changes := s.Changes(ctx)
		a := mustAccount(t, s, "a")
		waitForChange(t, changes, store.Change{Table: "accounts", ID: a.ID})
		v := mustSync(t, s, a.ID, "x").Added[0]
		waitForChange(t, changes, store.Change{Table: "servers", ID: v.ID})
		op := mustCreate(t, s, newOperation(v.ID, "", "server.reboot"))
		waitForChange(t, changes, store.Change{Table: "operations", ID: op.ID})
		_ = s.CreateOperation(t.Context(), newOperation(v.ID, "", "refused"), nil)
		c := mustCluster(t, s, "prod")
		waitForChange(t, changes, store.Change{Table: "clusters", ID: c.ID})

		cancel()
		for range changes { // ends, because the channel is closed
		}
		open := s.Changes(t.Context())
		s.Close()
		for range open {
		}
		for range s.Changes(t.Context()) {
		}
	})
}

func TestSlowReaderLearnsThatItMissedSomething(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		slow := s.Changes(t.Context())
		for range 400 {
			must(0, s.SetSetting(t.Context(), "x", "y"))(t) // never blocks, though nobody reads
		}
		n := 0
		for nextChange(t, slow) != (store.Change{}) {
			n++
		}
		for len(slow) > 0 && nextChange(t, slow) == (store.Change{}) { // Postgres' listener adds one when it connects
		}
		if n == 400 {
			t.Error("the reader missed nothing: the test proves nothing")
		}
		must(0, s.SetSetting(t.Context(), "later", "y"))(t)
		waitForChange(t, slow, store.Change{Table: "settings", ID: "later"})
	})
}

func TestReplicasHearOfEachOthersChanges(t *testing.T) {
	tier.Race(t)
	d := storetest.Postgres(t)
	one, two := d.Open(t), d.Open(t)
	here, there := one.Changes(t.Context()), two.Changes(t.Context())
	waitForChange(t, there, store.Change{}) // the second replica is listening now
	a := mustAccount(t, one, "a")
	waitForChange(t, here, store.Change{Table: "accounts", ID: a.ID})
	waitForChange(t, there, store.Change{Table: "accounts", ID: a.ID})
}

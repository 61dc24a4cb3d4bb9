package store_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// asAnna returns the context of a new request by an operator who administers cluster c1.
func asAnna(ctx context.Context) context.Context {
	return rights.WithCaller(ctx, &rights.Caller{
		PersonID: "p1", Person: "anna", Token: "laptop", Login: rights.ByToken, Way: rights.Command, Address: "203.0.113.7", Request: fleet.NewID(),
		Rights: rights.Set{{Level: rights.Level{Role: rights.Operator}}, {Level: rights.Level{Role: rights.Administrator}, ClusterID: "c1"}},
	})
}

func auditLog(t *testing.T, s *store.Store) []store.AuditEntry {
	t.Helper()
	return must(s.AuditEntries(t.Context(), store.AuditFilter{OldestFirst: true}))(t)
}

func wantActions(t *testing.T, s *store.Store, want ...string) []store.AuditEntry {
	t.Helper()
	all := auditLog(t, s)
	var got []string
	for i, e := range all {
		got = append(got, e.Action)
		if e.Seq != int64(i+1) {
			t.Errorf("entry %d has number %d", i+1, e.Seq)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the audit log has %q, want %q", got, want)
	}
	return all
}

func TestAnEventIsAuditedWithItsCaller(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		must(s.CreateCluster(t.Context(), fleet.Cluster{ID: "c1", Name: "prod"}))(t)
		ctx := store.WithAuditMark(asAnna(t.Context()), "approved by ben")
		requireNoError(t, s.Audit(ctx, "laptop", "cluster.kubeconfig", "cluster", "c1", "fetched"))
		requireNoError(t, s.Audit(t.Context(), "talos-manager", "server.unhealthy", "server", "s1", "noise"))
		requireNoError(t, s.Audit(t.Context(), fleet.PolicyActor, "cluster.upgrade", "cluster", "c1", strings.Repeat("ä", 5000)))
		for _, kind := range []string{"account", "config", "group", "notifier", "operation", "person", "rule", "schematic", "server", "token"} {
			requireNoError(t, s.AddAuditEntry(ctx, store.AuditEntry{Action: "x", Kind: kind, ObjectID: "gone\x00"}))
		}

		all := wantActions(t, s, append([]string{"cluster.kubeconfig", "cluster.upgrade"}, slices.Repeat([]string{"x"}, 10)...)...)
		e := all[0]
		got := fmt.Sprintln(e.Person, e.Role, e.Login, e.Token, e.Address, e.Way, e.Result, e.Object, e.Cluster, e.Mark)
		if want := "anna administrator token laptop 203.0.113.7 command done prod prod approved by ben\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if e := all[1]; e.Person != "policy" || e.Way != rights.Manager || len(e.Text) > 2010 {
			t.Errorf("the policy's entry: %+v", e)
		}
		if events := must(s.Events(t.Context(), store.EventFilter{}))(t); len(events) != 3 {
			t.Errorf("%d events", len(events))
		}
		limited := rights.WithScope(t.Context(), rights.Scope{Limited: true, ClusterIDs: []string{"c1"}})
		if seen := must(s.AuditEntries(limited, store.AuditFilter{}))(t); len(seen) != 2 {
			t.Errorf("the scope of one cluster shows %d entries", len(seen))
		}
	})
}

func TestTheAuditLogCannotBeChanged(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		s, db := d.Open(t), openSQL(t, d)
		defer db.Close()
		requireNoError(t, s.Audit(t.Context(), "admin", "rule.create", "rule", "r1", "created"))
		statements := []string{`UPDATE audit_log SET person = 'ben'`, `DELETE FROM audit_log`}
		if s.Adapter() == store.Postgres {
			statements = append(statements, `TRUNCATE audit_log`)
		}
		for _, statement := range statements {
			if _, err := db.ExecContext(t.Context(), statement); err == nil || !strings.Contains(err.Error(), "cannot be changed") {
				t.Errorf("%s: %v", statement, err)
			}
		}
		if events, _, err := s.Prune(t.Context(), time.Now().Add(time.Hour), 0); err != nil || events != 1 {
			t.Errorf("pruned %d events: %v", events, err)
		}
		wantActions(t, s, "rule.create")
	})
}

// A reader that follows Seq misses nothing, whichever transaction commits first.
func TestAuditEntriesAppearInOrder(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		const writers, each = 4, 10
		var wg sync.WaitGroup
		defer wg.Wait()
		for range writers {
			wg.Go(func() {
				for range each {
					if err := s.AddAuditEntry(t.Context(), store.AuditEntry{Action: "x"}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		for last := int64(0); last < writers*each && !t.Failed(); {
			for _, e := range must(s.AuditEntries(t.Context(), store.AuditFilter{After: last, OldestFirst: true}))(t) {
				if last++; e.Seq != last {
					t.Fatalf("entry %d came in place of %d", e.Seq, last)
				}
			}
		}
	})
}

func TestARestoreKeepsNewerAuditEntries(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		requireNoError(t, s.AddAuditEntry(ctx, store.AuditEntry{Action: "old", Changes: []store.AuditChange{{Field: "name", After: "a"}}}))
		backup := storetest.SQLite(t).Open(t)
		must(s.CopyTo(ctx, backup))(t)
		requireNoError(t, backup.AddAuditEntry(ctx, store.AuditEntry{Action: "elsewhere"}))
		requireNoError(t, s.AddAuditEntry(ctx, store.AuditEntry{Action: "newer"}))

		requireNoError(t, s.Restore(ctx, backup))
		wantActions(t, s, "old", "newer", "elsewhere", "database.restore")
		must(s.CopyTo(ctx, backup))(t)
		wantActions(t, backup, "old", "elsewhere", "newer", "database.restore")
	})
}

func TestDeferredWorkIsAuditedUnderItsUser(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		by := store.RequesterOf(store.WithAuditMark(asAnna(t.Context()), "approved by ben"))
		ctx, op := store.WithRequester(t.Context(), by), fleet.Operation{ID: "o1", Kind: "server.destroy", ServerID: "s1", Actor: "laptop"}
		requireNoError(t, s.CreateOperation(ctx, op, []byte("{}")))
		requireNoError(t, s.AuditRequested(ctx, op, nil, "destruction"))
		mustWrite(t, s, mustClaim(t, s, op.ID, "r", noon), workflow.Change{State: fleet.Failed})
		for i, e := range wantActions(t, s, "server.destroy", "operation.end") {
			if e.Person != "anna" || e.Mark != by.Mark || e.Operation != op.ID || e.Outcome != []string{"requested", "failed"}[i] {
				t.Errorf("%+v", e)
			}
		}

		limited := &rights.Caller{Rights: rights.Set{{Level: rights.Level{Role: rights.Operator}, ClusterID: "c1"}}}
		requireNoError(t, s.Audit(rights.WithCaller(t.Context(), limited), "olga", "token.create", "token", "t1", "created"))
		if role := auditLog(t, s)[2].Role; role != "operator in some clusters" {
			t.Errorf("role %q", role)
		}
	})
}

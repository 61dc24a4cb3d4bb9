package store_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// createPendingFetches creates n servers with a config code each.
func createPendingFetches(t testing.TB, s *store.Store, n int) []store.PendingFetch {
	t.Helper()
	ctx := t.Context()
	a := mustAccount(t, s, "a")
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("server-%05d", i))
	}
	mustSync(t, s, a.ID, names...)
	for _, v := range must(s.Servers(ctx, store.ServerFilter{}))(t) {
		must(s.CreateConfigCode(ctx, store.ConfigCode{ServerID: v.ID, CodeHash: "hash of " + v.Name, UUID: "uuid of " + v.Name, CreatedAt: noon, ExpiresAt: noon.Add(time.Hour)}))(t)
	}
	waiting := must(s.PendingFetches(ctx, noon))(t)
	if len(waiting) != n {
		t.Fatalf("%d wait, want %d", len(waiting), n)
	}
	return waiting
}

// servedConfigFor describes a config that was rendered when w was read.
func servedConfigFor(w store.PendingFetch) store.ServedConfig {
	return store.ServedConfig{CodeID: w.ID, ServerID: w.ServerID, Stamp: w.Stamp, At: noon, Text: "to \x00 UUID " + w.UUID}
}

func countServedEvents(t testing.TB, s *store.Store) int {
	t.Helper()
	return len(must(s.Events(t.Context(), store.EventFilter{Verb: "config.served"}))(t))
}

func TestAConfigIsHandedOverOnceWithItsEvent(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		all := createPendingFetches(t, s, 4)
		changes := s.Changes(ctx)
		must(0, s.MarkConfigServed(ctx, servedConfigFor(all[0])))(t)
		waitForChange(t, changes, store.Change{Table: "arms", ID: all[0].ID})
		if got := must(s.ConfigCodeOfServer(ctx, all[0].ServerID))(t); !got.ServedAt.Equal(noon) || got.Attempts != 1 {
			t.Errorf("the arm is %+v", got)
		}
		events := must(s.Events(ctx, store.EventFilter{TargetID: all[0].ServerID}))(t)
		if len(events) != 1 || events[0].Text != "to \uFFFD UUID uuid of server-00000" || events[0].Actor != "machine" || events[0].At.IsZero() {
			t.Errorf("events %+v", events)
		}
		if left := must(s.PendingFetches(ctx, noon))(t); len(left) != 3 {
			t.Errorf("%d wait, want 3", len(left))
		}

		late, again := servedConfigFor(all[1]), servedConfigFor(all[2])
		late.At = noon.Add(time.Hour)
		must(s.CreateConfigCode(ctx, store.ConfigCode{ServerID: all[2].ServerID, CodeHash: "new", CreatedAt: noon, ExpiresAt: noon.Add(time.Hour)}))(t)
		must(0, s.RevokeConfigCode(ctx, all[3].ServerID))(t)
		for name, h := range map[string]store.ServedConfig{"a second time": servedConfigFor(all[0]), "too late": late, "armed again": again, "disarmed": servedConfigFor(all[3])} {
			if err := s.MarkConfigServed(ctx, h); fleet.KindOf(err) != fleet.Conflict {
				t.Errorf("%s: %v", name, err)
			}
		}
		if n := countServedEvents(t, s); n != 1 {
			t.Errorf("%d events", n)
		}
	})
}

// A change to any input of a config stops an older config from being served. Other records change all the time, and must not block it.
func TestAConfigMadeBeforeAChangeIsNotHandedOver(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		c := must(s.CreateCluster(ctx, fleet.Cluster{Name: "prod", Endpoint: "https://a:6443", Secrets: []byte("x")}))(t)
		config := must(s.CreateConfig(ctx, fleet.Config{Name: "base"}, "tester"))(t)
		schematic := must(s.CreateSchematic(ctx, fleet.Schematic{Name: "plain", YAML: "{}"}))(t)
		all := createPendingFetches(t, s, 2)
		id := all[0].ServerID
		v := must(s.Server(ctx, id))(t)
		listing := func(name string, vlan int) {
			vs := []fleet.VSwitch{{ProviderID: "v", Name: "v", VLAN: vlan}}
			must(s.SyncServers(ctx, v.AccountID, []fleet.Server{{Provider: v.Provider, ProviderID: v.ProviderID, Name: name}}, vs, noon))(t)
		}
		layer := func(scope fleet.Scope, owner string) func() {
			return func() {
				must(0, s.Edit(ctx, "test", nil, func(e *store.Edit) error {
					_, err := e.SaveLayer(ctx, store.LayerEdit{Scope: scope, OwnerID: owner, Verb: store.VerbSave, Actor: "tester", Contents: fleet.Contents{Variables: map[string]string{"a": "b"}}})
					return err
				}))(t)
			}
		}
		listing(v.Name, 4000)
		for _, tc := range []struct {
			why    string
			change func()
			stale  bool
		}{
			{"nothing", func() {}, false},
			{"its assignment", func() { must(s.Assign(ctx, id, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker}))(t) }, true},
			{"its facts", func() { must(0, s.SetFacts(ctx, id, fleet.Facts{UUID: "u"}))(t) }, true},
			{"its name, as its provider was just asked", func() { must(0, s.SetProviderStatus(ctx, id, "renamed", "", "on", false, noon))(t) }, true},
			{"its name, as listed", func() { listing("renamed again", 4000) }, true},
			{"the same listing", func() { listing("renamed again", 4000) }, false},
			{"the VLAN of a vSwitch", func() { listing("renamed again", 4001) }, true},
			{"its cluster", func() {
				must(0, s.PatchCluster(ctx, fleet.Cluster{ID: c.ID}, fleet.Cluster{ID: c.ID, Name: "prod", Endpoint: "https://b:6443"}))(t)
			}, true},
			{"the bootstrap of its cluster", func() { must(0, s.MarkBootstrapped(ctx, c.ID, noon))(t) }, true},
			{"a config", func() {
				must(updateConfig(ctx, s, fleet.Config{ID: config.ID, Name: "base", Contents: fleet.Contents{KubeSpan: true}}, "tester"))(t)
			}, true},
			{"a schematic", func() {
				must(0, updateSchematic(ctx, s, fleet.Schematic{ID: schematic.ID, Name: "plain", YAML: "a: b"}))(t)
			}, true},
			{"patches of its cluster", layer(fleet.ScopeCluster, c.ID), true},
			{"patches of a role", layer(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, fleet.Worker)), true},
			{"patches of a config", layer(fleet.ScopeConfig, config.ID), true},
			{"patches of its own", layer(fleet.ScopeServer, id), true},
			{"its state", func() { must(0, s.SetState(ctx, id, fleet.Known, fleet.Installing))(t) }, false},
			{"facts of another server", func() { must(0, s.SetFacts(ctx, all[1].ServerID, fleet.Facts{}))(t) }, false},
			{"an operation", func() { mustCreate(t, s, newOperation(all[1].ServerID, "", "x")) }, false},
			{"an event", func() { must(s.AddEvent(ctx, fleet.Event{}))(t) }, false},
		} {
			w := store.PendingFetch{ConfigCode: must(s.CreateConfigCode(ctx, store.ConfigCode{ServerID: id, CodeHash: "again", CreatedAt: noon, ExpiresAt: noon.Add(time.Hour)}))(t)}
			w.Stamp = must(s.CurrentConfigStamp(ctx, w.ConfigCode))(t)
			tc.change()
			err := s.MarkConfigServed(ctx, servedConfigFor(w))
			if tc.stale && fleet.KindOf(err) != fleet.Conflict || !tc.stale && err != nil {
				t.Errorf("%s changed: %v", tc.why, err)
			}
			if now := must(s.CurrentConfigStamp(ctx, w.ConfigCode))(t); (now != w.Stamp) != tc.stale {
				t.Errorf("%s changed: the stamp goes from %+v to %+v", tc.why, w.Stamp, now)
			}
			if tc.stale {
				w.Stamp = must(s.CurrentConfigStamp(ctx, w.ConfigCode))(t)
				must(0, s.MarkConfigServed(ctx, servedConfigFor(w)))(t)
			}
		}
	})
}

func TestAReplicaHandsOverNothingThatAnotherChanged(t *testing.T) {
	tier.Race(t)
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		here, there := d.Open(t), d.Open(t)
		all := createPendingFetches(t, here, 2)
		must(0, there.SetFacts(t.Context(), all[0].ServerID, fleet.Facts{UUID: "another"}))(t)
		wantError(t, here.MarkConfigServed(t.Context(), servedConfigFor(all[0])), fleet.Conflict)
		must(0, there.MarkConfigServed(t.Context(), servedConfigFor(all[1])))(t)
		wantError(t, here.MarkConfigServed(t.Context(), servedConfigFor(all[1])), fleet.Conflict)
	})
}

func TestOfManyConcurrentFetchesEachCodeServesOne(t *testing.T) {
	tier.Race(t)
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		here, there := d.Open(t), d.Open(t)
		all := createPendingFetches(t, here, 100)
		var wg sync.WaitGroup
		got := make(chan string, 3*len(all))
		for i, w := range all {
			for _, s := range []*store.Store{here, here, there} {
				wg.Go(func() {
					err := s.MarkConfigServed(t.Context(), servedConfigFor(w))
					switch {
					case err == nil:
						got <- w.ID
					case fleet.KindOf(err) != fleet.Conflict:
						t.Errorf("%d: %v", i, err)
					}
				})
			}
		}
		wg.Wait()
		close(got)
		once := map[string]int{}
		for id := range got {
			once[id]++
		}
		for _, w := range all {
			if once[w.ID] != 1 {
				t.Errorf("%s was handed over %d times", w.ServerID, once[w.ID])
			}
		}
		if n := countServedEvents(t, here); n != len(all) {
			t.Errorf("%d events, want %d", n, len(all))
		}
	})
}

func TestNothingIsHandedOverWithoutTheDatabase(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		all := createPendingFetches(t, s, 20)
		must(0, s.Close())(t)
		var wg sync.WaitGroup
		for _, w := range all {
			wg.Go(func() {
				if err := s.MarkConfigServed(context.WithoutCancel(t.Context()), servedConfigFor(w)); err == nil || fleet.KindOf(err) == fleet.Conflict {
					t.Errorf("handed over: %v", err)
				}
			})
		}
		wg.Wait()
	})
}

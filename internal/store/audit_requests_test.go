package store_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func formatChanges(e store.AuditEntry) string {
	var parts []string
	for _, c := range e.Changes {
		parts = append(parts, fmt.Sprintf("%s: %.30s>%.30s", c.Field, c.Before, c.After))
	}
	return e.Object + "@" + e.Cluster + " " + strings.Join(parts, "; ")
}

func TestChangesAreAuditedBeforeAndAfter(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		account := mustAccount(t, s, "cloud")
		mustSync(t, s, account.ID, "db-1")
		server := must(s.Server(t.Context(), "db-1"))(t)
		prod := must(s.CreateCluster(t.Context(), fleet.Cluster{ID: "c1", Name: "prod", Secrets: []byte("s3cret")}))(t)
		rule := must(s.CreateRule(t.Context(), fleet.Rule{Name: "db", ClusterID: "c1", Match: "db"}))(t)
		ben := must(s.CreatePerson(t.Context(), store.Person{Name: "ben"}))(t)
		operator := rights.Set{{Level: rights.Level{Role: rights.Operator}, ClusterID: "c1"}}

		var ctx context.Context
		ignore := func(_ any, err error) error { return err }
		for _, c := range []struct {
			kind, id string
			write    func() error
			want     string
		}{
			{"account", account.ID, func() error {
				account.Token = "s3cret"
				return s.UpdateAccount(ctx, account)
			}, "cloud@ token: (hidden)>(hidden, changed)"},
			{"cluster", "c1", func() error {
				updated := prod
				updated.TalosVersion = "v1.14.1"
				return s.PatchCluster(ctx, prod, updated)
			}, "prod@prod talos version: >v1.14.1"},
			{"server", server.ID, func() error {
				return ignore(s.Assign(ctx, server.ID, fleet.Assignment{ClusterID: "c1", Role: fleet.Worker}))
			}, "db-1@prod cluster: >prod; role: >worker"},
			{"server", server.ID, func() error { return ignore(s.Assign(ctx, server.ID, fleet.Assignment{})) }, "db-1@prod cluster: prod>; role: worker>"},
			{"rule", rule.ID, func() error { return s.RemoveRule(ctx, rule.ID) }, "db@prod cluster: prod>; name: db>; pattern: db>"},
			{"schematic", "x1", func() error {
				return ignore(s.CreateSchematic(ctx, fleet.Schematic{ID: "x1", Name: "gpu", YAML: "a: b"}))
			}, "gpu@ name: >gpu; yaml: >a: b"},
			{"notifier", "n1", func() error {
				return ignore(s.CreateNotifier(ctx, fleet.Notifier{ID: "n1", Name: "chat", Kind: "slack", Address: "s3cret"}))
			}, "chat@ address: >(hidden); kind: >slack; name: >chat"},
			{"cluster", "c1", func() error {
				return ignore(s.SavePolicy(ctx, fleet.Policy{ClusterID: "c1", Soak: time.Hour}))
			}, "prod@prod policy soak: >1h0m0s"},
			{"cluster", "c1", func() error {
				return s.SetGate(ctx, fleet.Gate{ClusterID: "c1", Name: "shop", Status: 200})
			}, "prod@prod gate shop status: >200"},
			{"cluster", "c1", func() error {
				return s.SetBackupPlan(ctx, fleet.BackupPlan{ClusterID: "c1", Secret: "s3cret", Keep: 3})
			}, "prod@prod backup keep: >3; backup secret: >(hidden)"},
			{"cluster", "c1", func() error {
				return s.Edit(ctx, "require", nil, func(e *store.Edit) error { return e.RequireApproval(ctx, "c1", true) })
			}, "prod@prod approval: >required"},
			{"group", "ops", func() error { return s.SetGroup(ctx, store.Group{Name: "ops", Roles: operator}, nil) }, "ops@ roles: >operator in prod"},
			{"config", "k1", func() error {
				return ignore(s.CreateConfig(ctx, fleet.Config{ID: "k1", Name: "base", Contents: fleet.Contents{Variables: map[string]string{"a": "s3cret"}}}, "anna"))
			}, "base@ revision: >"},
			{"person", ben.ID, func() error { return s.SetPersonRoles(ctx, ben, operator) }, "ben@ roles: >operator in prod"},
			{"token", "t1", func() error {
				return ignore(s.CreateToken(ctx, store.Token{ID: "t1", Name: "ci", Hash: "s3cret", OwnerID: ben.ID, Roles: operator}))
			}, "ci@ name: >ci; owner: >ben; roles: >operator in prod"},
			{"token", "t1", func() error { return s.RemoveToken(ctx, "ci") }, "ci@ name: ci>; owner: ben>; roles: operator in prod>"},
		} {
			ctx = rights.Unscoped(asAnna(t.Context()))
			before := len(auditLog(t, s))
			requireNoError(t, s.BeginAuditedRequest(ctx, store.AuditEntry{Action: "request"}))
			requireNoError(t, c.write())
			requireNoError(t, s.Audit(ctx, "anna", "event", c.kind, c.id, "text"))
			requireNoError(t, s.EndAuditedRequest(ctx, store.AuditDone, ""))

			added := auditLog(t, s)[before:]
			if len(added) != 1 || added[0].Action != "event" || !strings.HasPrefix(formatChanges(added[0]), c.want) {
				t.Errorf("got %d entries, the first %q; want %q", len(added), formatChanges(added[0]), c.want)
			}
		}
		if text := toJSON(auditLog(t, s)); strings.Contains(text, "s3cret") {
			t.Errorf("a secret is in %s", text)
		}
	})
}

func TestAChangeIsAuditedWithoutItsEvent(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		begin := func(action string) context.Context {
			ctx := asAnna(t.Context())
			requireNoError(t, s.BeginAuditedRequest(ctx, store.AuditEntry{Action: action}))
			return ctx
		}
		must(s.CreateRule(begin("killed"), fleet.Rule{Name: "db"}))(t)
		requireNoError(t, s.FlushPendingAudit(t.Context(), time.Now().Add(-time.Minute)))
		wantActions(t, s)
		requireNoError(t, s.FlushPendingAudit(t.Context(), time.Now().Add(time.Minute)))

		failed := begin("failed")
		must(s.CreateRule(failed, fleet.Rule{Name: "web"}))(t)
		requireNoError(t, s.EndAuditedRequest(failed, store.AuditFailed, ""))
		requireNoError(t, s.EndAuditedRequest(begin("silent"), store.AuditDone, ""))
		requireNoError(t, s.EndAuditedRequest(begin("preview"), "", ""))
		requireNoError(t, s.FlushPendingAudit(t.Context(), time.Now().Add(time.Minute)))

		all := wantActions(t, s, "killed", "rule.change", "rule.change", "failed", "silent")
		if all[0].Result != store.AuditUnknown || all[1].Person != "anna" || formatChanges(all[1]) != "db@ name: >db" || all[3].Result != store.AuditFailed {
			t.Errorf("%+v", all)
		}
	})
}

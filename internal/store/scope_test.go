package store_test

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// tenant is a cluster with one record of each kind. All their names contain its name.
type tenant struct {
	name    string
	cluster fleet.Cluster
	server  fleet.Server
	ids     []string
}

func mustTenant(t *testing.T, s *store.Store, name string) tenant {
	t.Helper()
	ctx := t.Context()
	account := mustAccount(t, s, name+"-account")
	mustSync(t, s, account.ID, name+"-server", "free-server-"+account.ID)
	config := must(s.CreateConfig(ctx, fleet.Config{Name: name + "-config"}, name+"-actor"))(t)
	schematic := must(s.CreateSchematic(ctx, fleet.Schematic{Name: name + "-schematic"}))(t)
	cluster := must(s.CreateCluster(ctx, fleet.Cluster{Name: name, Secrets: []byte("x"), ConfigID: config.ID, SchematicID: schematic.ID}))(t)
	server := must(s.Assign(ctx, must(s.Server(ctx, name+"-server"))(t).ID, fleet.Assignment{ClusterID: cluster.ID, Role: fleet.ControlPlane}))(t)
	rule := must(s.CreateRule(ctx, fleet.Rule{Name: name + "-rule", ClusterID: cluster.ID}))(t)
	op := mustCreate(t, s, newOperation(server.ID, cluster.ID, name+".operation"))
	extension := mustExtension(t, s, name+"-extension", "v1")
	must(0, s.SetExtension(ctx, fleet.ScopeCluster, cluster.ID, extension.Digest))(t)
	must(0, s.SaveHours(ctx, time.Time{}, []fleet.Hour{{SubjectID: server.ID, Start: time.Now().Truncate(time.Hour), Upgrade: name}}))(t)

	roleID := fleet.RoleOwnerID(cluster.ID, fleet.Worker)
	for scope, owner := range map[fleet.Scope]string{fleet.ScopeCluster: cluster.ID, fleet.ScopeRole: roleID, fleet.ScopeServer: server.ID} {
		must(0, s.Edit(ctx, "save", nil, func(e *store.Edit) error {
			contents := fleet.Contents{Variables: map[string]string{"of": name}}
			_, err := e.SaveLayer(ctx, store.LayerEdit{Scope: scope, OwnerID: owner, Contents: contents, Verb: store.VerbSave, Actor: name + "-actor"})
			return err
		}))(t)
	}
	targets := map[string]string{"cluster": cluster.ID, "server": server.ID, "config": config.ID, "schematic": schematic.ID, "rule": rule.ID, "operation": op.ID}
	ids := []string{account.ID, roleID}
	for subject, id := range targets {
		must(0, s.Audit(ctx, name+"-actor", subject+"."+name, subject, id, name+"-event of "+subject))(t)
		ids = append(ids, id)
	}
	return tenant{name, cluster, server, ids}
}

func scoped(t *testing.T, clusterIDs ...string) context.Context {
	return rights.WithScope(t.Context(), rights.Scope{Limited: true, ClusterIDs: clusterIDs})
}

// readEverything calls the methods of the store that read, with each of refs, and returns their results and errors as text.
// It leaves out ref itself, which errors and empty results repeat.
func readEverything(t *testing.T, ctx context.Context, s *store.Store, refs []string) string {
	t.Helper()
	var out strings.Builder
	for _, name := range strings.Fields(readMethods) {
		method := reflect.ValueOf(s).MethodByName(name)
		if !method.IsValid() {
			t.Fatalf("the store has no method %s", name)
		}
		for _, ref := range refs {
			for _, args := range argumentsFor(ctx, method.Type(), ref) {
				text := ""
				for _, result := range method.Call(args) {
					if err, ok := result.Interface().(error); ok && fleet.KindOf(err) != fleet.NotFound {
						t.Fatalf("%s(%q): %v", name, ref, err)
					} else if ok {
						text += fmt.Sprint(err, fleet.AdviceOf(err))
					}
					text += string(must(json.Marshal(result.Interface()))(t))
				}
				if ref != "" {
					text = strings.ReplaceAll(text, ref, "REF")
				}
				fmt.Fprintln(&out, name, text)
			}
		}
	}
	return out.String()
}

const readMethods = `Account Accounts FailingAccounts Cluster Clusters ClusterNames ClusterHealths Config Configs Schematic Schematics VSwitches
	Rule Rules Extension Extensions ExtensionUses Names SearchByName FileParts Hours
	Server Servers ServerIDs CountServers ServerBriefs ServerLocations AllServerNames ServerNames ServersNeedingAttention ServersByUUID
	Layer LayerRevisions LayerHistory Events EventActors EventVerbs ClusterEvents ChangesOfCluster
	Operation Operations OperationPage OperationsByID OperationLog OperationCounts OperationActors LatestOperations ChildOperations
	OverlappingOperations ActiveRuns FinishedRuns CountActiveChildren`

// argumentsFor returns the argument lists for a method, with ref for each text: one list, or one for each scope of layers.
func argumentsFor(ctx context.Context, method reflect.Type, ref string) [][]reflect.Value {
	args := []reflect.Value{reflect.ValueOf(ctx)}
	for i := 1; i < method.NumIn(); i++ {
		switch in := method.In(i); {
		case in == reflect.TypeFor[string](), method.IsVariadic() && i == method.NumIn()-1:
			args = append(args, reflect.ValueOf(ref))
		case in == reflect.TypeFor[[]string]():
			args = append(args, reflect.ValueOf([]string{ref}))
		case in == reflect.TypeFor[int]():
			args = append(args, reflect.ValueOf(100))
		default:
			args = append(args, reflect.Zero(in))
		}
	}
	if len(args) < 2 || args[1].Type() != reflect.TypeFor[fleet.Scope]() {
		return [][]reflect.Value{args}
	}
	var all [][]reflect.Value
	for _, scope := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole, fleet.ScopeConfig, fleet.ScopeServer} {
		all = append(all, append([]reflect.Value{args[0], reflect.ValueOf(scope)}, args[2:]...))
	}
	return all
}

func TestAScopeSeesOnlyItsClusters(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		own, other := mustTenant(t, s, "apple"), mustTenant(t, s, "banana")
		ctx := scoped(t, own.cluster.ID)

		ownRefs := append([]string{""}, own.ids...)
		otherRefs := append([]string{"banana", "bananaa", "banana-serverr", "banana-configg", "banana-rule", "192.0.2.1"}, other.ids...)
		seen := readEverything(t, ctx, s, append(ownRefs, otherRefs...))
		for line := range strings.Lines(seen) {
			for _, hidden := range append([]string{"banana", "free-server", "REF-"}, other.ids...) {
				if strings.Contains(line, hidden) {
					t.Errorf("%s is seen: %.300s", hidden, line)
				}
			}
		}
		for _, kind := range strings.Split("account server config schematic rule extension actor", " ") {
			if !strings.Contains(seen, "apple-"+kind) {
				t.Errorf("the own %s is not seen", kind)
			}
		}
		if events := must(s.Events(ctx, store.EventFilter{}))(t); len(events) != 6 {
			t.Errorf("want the events of six own records, got %+v", events)
		}
		if n := strings.Count(seen, `"of":"apple"`); n != 6 {
			t.Errorf("want three own layers and their histories, got %d", n)
		}

		if n := must(s.CountServers(scoped(t, own.cluster.ID, other.cluster.ID), store.ServerFilter{}))(t); n != 2 {
			t.Errorf("two clusters have %d servers", n)
		}
		if seen := readEverything(t, scoped(t), s, []string{""}); strings.Contains(seen, "apple") {
			t.Errorf("a scope without clusters sees %s", seen)
		}
	})
}

func TestTheHistoryOfAServerStaysWithItsCluster(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		from, to := mustTenant(t, s, "apple"), mustTenant(t, s, "banana")
		moved := from.server
		first := must(s.Operations(t.Context(), store.OperationFilter{ServerID: moved.ID}))(t)[0]
		mustWrite(t, s, mustClaim(t, s, first.ID, "me", noon), succeededChange())
		must(s.Assign(t.Context(), moved.ID, fleet.Assignment{ClusterID: to.cluster.ID, Role: fleet.Worker}))(t)
		second := newOperation(moved.ID, to.cluster.ID, "server.install")
		second.CreatedAt = noon.Add(time.Hour)
		mustCreate(t, s, second)

		for _, c := range []struct {
			scope          tenant
			events, latest int
			operation      string
		}{{from, 1, 0, first.ID}, {to, 0, 1, second.ID}} {
			ctx := scoped(t, c.scope.cluster.ID)
			events := must(s.Events(ctx, store.EventFilter{TargetID: moved.ID}))(t)
			ops := must(s.Operations(ctx, store.OperationFilter{ServerID: moved.ID}))(t)
			latest := must(s.LatestOperations(ctx, moved.ID))(t)
			if since, visible := must(s.VisibleServers(ctx))(t)[moved.ID]; visible != (c.latest == 1) || visible && since.IsZero() {
				t.Errorf("%s sees it: %t, since %s", c.scope.name, visible, since)
			}
			if revisions := must(s.LayerRevisions(ctx, fleet.ScopeServer, moved.ID))(t); len(revisions) > 0 {
				t.Errorf("%s sees the patches that it had before: %v", c.scope.name, revisions)
			}
			if len(events) != c.events || len(ops) != 1 || ops[0].ID != c.operation || len(latest) != c.latest {
				t.Errorf("%s sees the events %v, the operations %v, and as the latest %v", c.scope.name, events, ops, latest)
			}
		}
	})
}

package nodepool

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

var noon = time.Date(2026, 11, 7, 12, 0, 0, 0, time.UTC)

func ago(minutes int) time.Time { return noon.Add(-time.Duration(minutes) * time.Minute) }

// wellGroup returns a pool whose members a, b and c are Ready.
func wellGroup() facts {
	f := facts{cluster: fleet.Cluster{Name: "prod"}, now: noon, startedAt: ago(600), maxGap: 2 * time.Minute, pace: 1, seesCluster: true}
	f.group.Count, f.group.ReplaceAfter, f.group.SetAt = 3, 30*time.Minute, ago(600)
	for _, name := range []string{"a", "b", "c"} {
		order := fleet.Order{ID: name, Name: name, ServerID: name, State: fleet.OrderJoined, CreatedAt: ago(500)}
		f.orders = append(f.orders, order)
		f.members = append(f.members, memberFacts{Member: Member{ID: name, Name: name, State: client.MemberReady, Order: order, Server: fleet.Server{ID: name}}})
	}
	return f
}

func TestDecide(t *testing.T) {
	type change = func(*facts)
	dead := func(f *facts) {
		f.members[0].State, f.members[0].isSilent, f.members[0].isOn = client.MemberNotReady, true, true
		f.group.Silence = fleet.GroupSilence{ServerID: "a", Since: ago(31), CheckedAt: ago(1)}
	}
	failed := func(f *facts) { f.members[0].State, f.members[0].Order.StoppedAt = client.MemberFailed, ago(20) }
	grown := func(f *facts) { f.group.Count = 5 }
	closed := func(state fleet.OrderState, at time.Time) fleet.Order {
		return fleet.Order{Name: "x", State: state, CreatedAt: at, OrderProgress: fleet.OrderProgress{ClosedAt: at}}
	}
	well := func(*facts) {}
	rolling := func(f *facts) { f.group.Roll.Members = []string{"a", "b"} }
	surged := func(f *facts) { rolling(f); f.group.Count = 2 }

	for _, c := range []struct {
		name        string
		base, also  change
		want, holds string
	}{
		{"all well", well, well, "", ""},
		{"one too many", well, func(f *facts) { f.group.Count = 2 }, "", ""},
		{"two short", grown, well, "order 2", ""},
		{"rows count", grown, func(f *facts) { f.orders = append(f.orders, fleet.Order{State: fleet.OrderSent}) }, "order 1", ""},
		{"added servers count", grown, func(f *facts) { f.group.Added = []string{"d"} }, "order 1", ""},
		{"removals do not count", well, func(f *facts) { f.group.Removals = []fleet.GroupRemoval{{MemberID: "a"}} }, "order 1", ""},
		{"one successor at a time", well, func(f *facts) { f.group.Removals = []fleet.GroupRemoval{{MemberID: "a"}, {MemberID: "b"}} }, "order 1", ""},
		{"detached servers count", grown, func(f *facts) { f.detached = []DetachedMember{{Name: "d"}} }, "order 1", ""},
		{"the last dead one was kept", dead, func(f *facts) {
			f.detached = []DetachedMember{{Name: "d", DetachedMember: fleet.DetachedMember{Replaced: true}}}
		}, "watch person", "still billed"},
		{"destroyed by hand", well, func(f *facts) { f.orders[0].State = fleet.OrderLeaving }, "", "once a is deleted"},
		{"cancelled order", grown, func(f *facts) { f.orders = append(f.orders, closed(fleet.OrderDropped, ago(1))) }, "person", "was cancelled"},
		{"cancelled before the last yes", grown, func(f *facts) { f.orders = append(f.orders, closed(fleet.OrderDropped, ago(601))) }, "order 2", ""},
		{"servers vanish", grown, func(f *facts) {
			f.orders = append(f.orders, closed(fleet.OrderGone, ago(30)), closed(fleet.OrderGone, ago(20)), closed(fleet.OrderGone, ago(10)))
		}, "", "keep failing"},
		{"pause", grown, func(f *facts) { f.group.Hold = fleet.GroupHold{Reason: "no answer", RetryAt: ago(-1)} }, "", "no answer"},

		{"a roll orders first", rolling, well, "order 1", ""},
		{"the successor is Ready", surged, well, "retire a", ""},
		{"it is still being installed", surged, func(f *facts) { f.members[2].Order.State = fleet.OrderCreated }, "", ""},
		{"it is not Ready", surged, func(f *facts) { f.members[2].State = client.MemberNotReady }, "", "waiting for c"},
		{"a broken member goes first", surged, func(f *facts) { f.members[1].State = client.MemberNotReady }, "retire b", ""},
		{"a roll replaces its dead member", rolling, dead, "order 1", ""},
		{"a roll yields to an upgrade", surged, func(f *facts) { f.isBusy = true }, "", "another operation"},
		{"no second extra server", rolling, func(f *facts) { f.detached = []DetachedMember{{}} }, "person", "billed"},

		{"dead", dead, well, "watch replace a", ""},
		{"not for long", dead, func(f *facts) { f.group.Silence.Since = ago(29) }, "watch", ""},
		{"not watched", dead, func(f *facts) { f.group.Silence.CheckedAt = ago(3) }, "watch", ""},
		{"another was watched", dead, func(f *facts) { f.group.Silence.ServerID = "b" }, "watch", ""},
		{"just restarted", dead, func(f *facts) { f.startedAt = ago(2) }, "watch", ""},
		{"never", dead, func(f *facts) { f.group.ReplaceAfter = 0 }, "", ""},
		{"Talos answers", dead, func(f *facts) { f.members[0].isSilent = false }, "", ""},
		{"a foreign certificate", dead, func(f *facts) { f.members[0].presentsCertificate = true }, "person", "TLS certificate"},
		{"its own certificate", dead, func(f *facts) { f.members[0].presentsCertificate, f.members[0].isSilent = true, false }, "person", "TLS certificate"},
		{"cut off", dead, func(f *facts) { f.seesCluster = false }, "", "a control plane is unhealthy"},
		{"no Cloud API", dead, func(f *facts) { f.members[0].isOn = false }, "", "Hetzner"},
		{"drained", dead, func(f *facts) { f.members[0].heldBy = cordoned }, "", "cordoned"},
		{"roll-out", dead, func(f *facts) { f.isBusy = true }, "", "operation"},
		{"second member", dead, func(f *facts) { f.members[1].State = client.MemberNotReady }, "person", "a, b are down"},
		{"second node", dead, func(f *facts) { f.othersDown = []string{"db"} }, "person", "a, db are down"},
		{"another joins", dead, func(f *facts) { f.members[1].State = client.MemberJoining }, "", "joining"},
		{"being replaced", dead, func(f *facts) { f.replacement = fleet.Operation{ID: "op", State: fleet.Asking} }, "", ""},
		{"replacement cancelled", dead, func(f *facts) {
			f.replacement = fleet.Operation{ID: "op", State: fleet.Cancelled, CreatedAt: ago(5)}
		}, "person", "has stopped"},

		{"deleted in the console", dead, func(f *facts) { f.members[0].isDeleted = true }, "discard a", ""},
		{"deleted, but it runs", grown, func(f *facts) { f.members[0].isDeleted = true }, "", "may still be running"},

		{"failed", failed, well, "discard a", ""},
		{"just failed", failed, func(f *facts) { f.members[0].Order.StoppedAt = ago(1) }, "", "has not joined"},
		{"failed, but a node", failed, func(f *facts) {
			f.addReport(health.ClusterReport{Kubernetes: health.KubernetesReport{Nodes: []health.KubeNode{{Name: "a"}}}})
		}, "person", "its node is in the cluster"},
		{"failed, and cut off", failed, func(f *facts) { f.cluster.BootstrappedAt, f.seesCluster = ago(600), false }, "", "unreachable"},
		{"failed, never", failed, func(f *facts) { f.group.ReplaceAfter = 0 }, "person", "has not joined"},
		{"failed again", failed, func(f *facts) { f.group.FailedAt, f.group.Count = ago(60), 5 }, "person", "two new servers"},
		{"failed after a success", failed, func(f *facts) { f.group.FailedAt = ago(550) }, "discard a", ""},
		{"two failed", failed, func(f *facts) { f.members[1].State = client.MemberFailed }, "person", "two new servers"},
	} {
		f := wellGroup()
		c.base(&f)
		c.also(&f)
		d := decide(f)
		if got := describeDecision(d); got != c.want || !strings.Contains(d.hold.Reason, c.holds) || (c.holds == "") != (d.hold.Reason == "") {
			t.Errorf("%s: %q, holding for %q; want %q, holding for %q", c.name, got, d.hold.Reason, c.want, c.holds)
		}
	}
}

func describeDecision(d decision) string {
	var words []string
	for _, part := range []struct {
		applies bool
		text    string
	}{
		{d.silence.ServerID != "", "watch"},
		{d.order > 0, fmt.Sprint("order ", d.order)},
		{d.discard != "", "discard " + d.discard},
		{d.replace != "", "replace " + d.replace},
		{d.retire != "", "retire " + d.retire},
		{d.hold.NeedsPerson, "person"},
	} {
		if part.applies {
			words = append(words, part.text)
		}
	}
	return strings.Join(words, " ")
}

func TestReplicasThatCountAtOnceOrderOnce(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, db storetest.Database) {
		ctx, s := t.Context(), db.Open(t)
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		account, err := s.CreateAccount(ctx, fleet.Account{Name: "cloud", Provider: fleet.HetznerCloud})
		check(nil, err)
		cluster, err := s.CreateCluster(ctx, fleet.Cluster{Name: "prod"})
		check(nil, err)
		g := fleet.WorkerGroup{
			ID: fleet.NewID(), ClusterID: cluster.ID, AccountID: account.ID, Name: "web", CreatedAt: time.Now(),
			GroupSpec: fleet.GroupSpec{Type: "cpx32", Locations: []string{"fsn1"}, Count: 2},
		}
		check(nil, s.Edit(ctx, "create a pool", nil, func(e *store.Edit) error { return e.CreateWorkerGroup(ctx, g) }))

		ps := &Pools{Store: s, Now: time.Now, Pace: 1}
		f, err := ps.load(ctx, g.ID)
		check(nil, err)
		var wg sync.WaitGroup
		for range 6 {
			wg.Go(func() {
				if err := ps.saveDecision(ctx, f, decide(f)); err != nil && fleet.KindOf(err) != fleet.Conflict {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if orders, err := s.Orders(ctx, store.OrderFilter{}); len(orders) != 2 {
			t.Errorf("%d orders, want 2: %v", len(orders), err)
		}
	})
}

// Its kubelet reports, so it is alive even if its Talos does not answer the manager.
func TestAMemberThatOnlyLacksACNIIsNotRepaired(t *testing.T) {
	for reason, want := range map[string]string{fleet.NoCNIReason: "", "NodeStatusUnknown": "a"} {
		f := wellGroup()
		m := &f.members[0]
		m.Server.Name, m.State, m.isOn = "a", client.MemberNotReady, true
		f.group.Silence = fleet.GroupSilence{ServerID: "a", Since: ago(31), CheckedAt: ago(1)}
		f.addReport(health.ClusterReport{
			Nodes:      []operation.NodeReport{{Server: m.Server, Problem: "timeout"}},
			Kubernetes: health.KubernetesReport{Nodes: []health.KubeNode{{Name: "a", Reason: reason}}},
		})
		if d := decide(f); d.replace != want || d.hold.Reason != "" {
			t.Errorf("%s: got %+v, want to replace %q", reason, d, want)
		}
	}
}

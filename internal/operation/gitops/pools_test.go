package gitops_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestFilesOrderAndDeleteOnlyWithAYesToThat(t *testing.T) {
	t.Parallel()
	ctx, l := t.Context(), managetest.New(t)
	ok(l.AddAccount(ctx, "ada", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: managetest.Token}))(t)
	l.RentServers(t, "control-plane-1")
	c := l.AddCluster(t, "prod", "control-plane-1")
	files := func(count int, monthly string, remove ...string) client.FleetFiles {
		text := fmt.Sprintf("{kind: WorkerGroup, name: prod/web, account: cloud, type: cpx32, locations: [fsn1], count: %d}", count)
		return client.FleetFiles{Files: []client.File{{Name: "web.yaml", Text: text}}, GroupConsent: client.GroupConsent{Monthly: monthly, Remove: remove}}
	}
	refused := func(r client.FleetFiles, want string) {
		t.Helper()
		if _, err := l.Files.Apply(ctx, "ada", r); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	groups := func() []fleet.WorkerGroup { return ok(l.Store.WorkerGroups(ctx, ""))(t) }

	plan := ok(l.Files.Plan(ctx, files(3, "")))(t)
	if plan.Consent.Monthly != "107.97" || len(groups()) > 0 {
		t.Fatalf("plan: %+v", plan.FleetPlan)
	}
	withFingerprint := files(3, "")
	withFingerprint.Fingerprint = plan.Fingerprint
	refused(withFingerprint, "does not confirm that cost")
	refused(files(4, "107.97"), "the confirmed cost is 107.97")
	ok(l.Files.Apply(ctx, "ada", files(3, "107.97")))(t)
	ok(l.Files.Apply(ctx, "ada", files(3, "")))(t)

	orders := ok(l.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID}))(t)
	for _, order := range orders {
		order.State = fleet.OrderSent
		must(t, l.Store.UpdateOrder(ctx, fleet.OrderWanted, order))
	}
	if plan := ok(l.Files.Plan(ctx, files(2, "")))(t); !slices.Equal(plan.Consent.Remove, []string{"prod-web-3"}) || plan.Consent.Monthly != "" {
		t.Fatalf("plan: %+v", plan.FleetPlan)
	}
	refused(files(2, ""), "prod-web-3")
	refused(files(1, "", "prod-web-1"), "prod-web-3")
	ok(l.Files.Apply(ctx, "ada", files(2, "", "prod-web-1", "prod-web-2")))(t)
	if g := groups()[0]; len(g.Removals) != 1 || !g.IsRemoving(orders[0].ID) {
		t.Errorf("it removes %+v", g.Removals)
	}

	ok(l.Files.Apply(ctx, "ada", client.FleetFiles{Files: []client.File{{Name: "a.yaml", Text: "{kind: Config, name: base}"}}, Prune: true}))(t)
	if open := ok(l.Store.Orders(ctx, store.OrderFilter{Open: true}))(t); len(groups()) > 0 || len(open) != 3 || open[0].GroupID != "" {
		t.Errorf("after a prune: %+v and %+v", groups(), open)
	}
}

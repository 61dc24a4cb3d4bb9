package web_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestCapacityWarningsLinkToThePrefilledPoolForm(t *testing.T) {
	t.Parallel()
	l, ctx := newBackupLab(t), t.Context()
	c, err := l.store.Cluster(ctx, "prod")
	must(t, err)
	accounts, err := l.store.Accounts(ctx)
	must(t, err)
	pool := fleet.WorkerGroup{ID: fleet.NewID(), ClusterID: c.ID, AccountID: accounts[0].ID, Name: "web"}
	must(t, l.store.Edit(ctx, "store a pool", nil, func(e *store.Edit) error { return e.CreateWorkerGroup(ctx, pool) }))

	for _, kind := range []fleet.Shortage{fleet.PodsPending, fleet.NoHeadroom, fleet.DiskFillsSoon} {
		w := fleet.CapacityWarning{Kind: kind, Count: 1, ScaleUp: fleet.ScaleUp{PoolID: pool.ID, Count: 2, Monthly: "8.49 EUR"}}
		list := fleet.PodList{ClusterID: c.ID, ExpiresAt: time.Now().Add(time.Hour), Warnings: []fleet.CapacityWarning{w}}
		must(t, l.store.SavePodList(ctx, list))

		p := l.get(t, l.at, http.StatusOK)
		p.assertText(t, "Scale web to 2", "8.49 EUR per month")
		if !strings.Contains(p.source, "/clusters/prod/workers?count=2&amp;group=web") {
			t.Errorf("%s has no link to the form", kind)
		}
	}
}

func TestACapacityWarningWithoutAPoolPrefillsTheOrder(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1")
	create := fleet.Command("server create", "", "--cluster", "prod", "--type", "cpx32", "--location", "hel1", "--count", "2")
	must(t, l.store.SavePodList(t.Context(), fleet.PodList{
		ClusterID: l.nodes.ClusterRecord(t).ID, ExpiresAt: time.Now().Add(time.Hour),
		Warnings: []fleet.CapacityWarning{{Kind: fleet.PodsPending, Count: 3, ScaleUp: fleet.ScaleUp{Command: create}}},
	}))
	l.get(t, "/servers/worker-1/remove-node", http.StatusOK).assertText(t, "may stay Pending")
	form := l.followLinks(t, "/clusters/prod", "Add workers")
	l.submit(t, form, createPath, nil, http.StatusOK).assertText(t, "2 servers", "cpx32 in hel1")
}

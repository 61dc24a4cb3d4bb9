package web_test

import (
	"net/http"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage"
)

func TestCostPagesShowAnEnteredPrice(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.createProdCluster(t)
	_, err := l.app.Manager.AddServer(t.Context(), "ada", client.NewServer{Name: "rack-7", Address: "192.0.2.7"})
	must(t, err)
	change := client.AssignmentChange{Cluster: new("prod"), Role: new(client.Worker)}
	_, err = l.app.Manager.Assign(t.Context(), "ada", "rack-7", change)
	must(t, err)
	l.get(t, "/clusters/prod/cost", http.StatusOK).assertText(t, "Monthly cost: unknown", "Set price")

	l.submitServerAction(t, "rack-7", "price", oneValue("monthlyPrice", "1,200"), http.StatusUnprocessableEntity).
		assertText(t, "is not a monthly price")
	l.submitServerAction(t, "rack-7", "price", oneValue("monthlyPrice", "39,90 €"), http.StatusOK).
		assertText(t, "Cost of prod", "Monthly cost: 39.90 EUR")
	l.get(t, "/cost", http.StatusOK).assertText(t, "prod", "Monthly cost: 39.90 EUR")
}

// BenchmarkCostsAfterAChange measures what a page with costs takes longer when the cache is outdated.
func BenchmarkCostsAfterAChange(b *testing.B) {
	l, _ := newBenchLab(b)
	for b.Loop() {
		uncached := manage.Manager{Layers: l.app.Manager.Layers, Now: l.app.Manager.Now}
		_, err := uncached.Costs(b.Context())
		must(b, err)
	}
}

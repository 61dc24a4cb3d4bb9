package cloud_test

import (
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func TestAnIdempotencyKeyOrdersOnce(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		n := workersIn(1, "fsn1")
		n.Agreed, n.IdempotencyKey = client.Price{Net: "36", Currency: "EUR"}, "first"
		create := func() {
			got, err := s.Cloud.Create(t.Context(), "test", n)
			if err != nil || len(got.Orders) != 1 || got.Orders[0].Name != "prod-worker-1" || got.Operation.ID == "" {
				t.Errorf("got %+v, %v", got.Orders, err)
			}
		}
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(create)
		}
		wg.Wait()
		s.pass(4 * time.Minute)

		s.Sim.Cloud.SetPrice("cpx32", 9900) // a repeat is not quoted again
		create()
		n.Agreed.Net = "100"
		_, err := s.Cloud.Create(t.Context(), "test", n)
		operationtest.WantError(t, "another body", err, "different request", "new key")
		s.wantOrders("prod-worker-1 joined fsn1")
	})
}

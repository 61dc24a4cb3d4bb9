package talos_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

func TestAConnectionMayTakeAsLongAsTheLongestNodeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 30 * time.Second
		dropPackets := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		node, err := talos.OpenMaintenance(t.Context(), "203.0.113.10", "", dropPackets)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()

		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		began := time.Now()
		if _, err := node.Version(ctx); err == nil || time.Since(began) != limit {
			t.Errorf("the call ended after %s with %v, want an error after %s", time.Since(began), err, limit)
		}
	})
}

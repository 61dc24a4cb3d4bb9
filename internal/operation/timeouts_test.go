package operation_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestCallsToANodeOnASlowLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		ctx, s := t.Context(), l.Server(t, "control-plane-1")

		l.TalosLatency.Store(int64(time.Second))
		if l.Manager.Hooks.RunsConfiguredTalos(ctx, s) != fleet.ProbeYes {
			t.Errorf("at pace %g, a probe does not wait for a handshake of two seconds", l.Ops.Pace)
		}
		l.TalosLatency.Store(0)

		cluster, err := l.Store.Cluster(ctx, s.Assignment.ClusterID)
		if err != nil {
			t.Fatal(err)
		}
		cluster.Endpoint = "https://api.example.com:6443"
		l.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := l.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &slowUpload{Conn: conn}, nil
		}
		began := time.Now()
		changed, err := l.ClusterOps.ApplyEndpoint(ctx, &cluster, s)
		if took := time.Since(began); err != nil || !changed || took < uploadDelay {
			t.Errorf("a write that outlasts the timeout of a query: changed %t after %s, %v", changed, took, err)
		}
	})
}

const uploadDelay = 5 * time.Second

// slowUpload is a connection that stalls once, in the middle of a machine config.
type slowUpload struct {
	net.Conn
	sent int
}

func (c *slowUpload) Write(p []byte) (int, error) {
	const moreThanQueries = 8000 // bytes, including the handshake
	if c.sent <= moreThanQueries && c.sent+len(p) > moreThanQueries {
		time.Sleep(uploadDelay)
	}
	c.sent += len(p)
	return c.Conn.Write(p)
}

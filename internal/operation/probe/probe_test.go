package probe_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func dropPackets(ctx context.Context, _, _ string) (net.Conn, error) { return nil, hang(ctx) }

func TestASilentServerIsGivenUpAfterItsTimeout(t *testing.T) {
	for _, tc := range []struct {
		setting            time.Duration
		ping, query, write time.Duration
	}{
		{0, 2 * time.Second, 3 * time.Second, 8 * time.Second},
		{probe.DefaultTimeout, 2 * time.Second, 3 * time.Second, 8 * time.Second},
		{probe.MaxTimeout, 20 * time.Second, 30 * time.Second, 80 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, s := t.Context(), fleet.Server{}
			p := &probe.Prober{
				Timeouts: probe.NewTimeouts(tc.setting), Dial: dropPackets,
				DialerFor: func(context.Context, fleet.Server) talos.Dialer { return dropPackets },
			}
			check := func(name string, want time.Duration, call func() error) {
				began := time.Now()
				if err := call(); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != want {
					t.Errorf("setting %s: %s ended after %s with %v, want %s", tc.setting, name, time.Since(began), err, want)
				}
			}

			check("Ping", tc.ping, func() error { return p.Ping(ctx, "203.0.113.10").Err })
			check("Talos", tc.query, func() error { return p.Talos(ctx, s).Err })
			check("SSH", tc.query, func() error { return p.SSH(ctx, s) })
			check("Query", tc.query, func() error { return p.Query(ctx, hang) })
			check("Write", tc.write, func() error { return p.Write(ctx, hang) })
		})
	}
}

// The call that starts try mode may lose its reply. One probe must still end before the node reverts.
func TestTryModeLeavesTimeForAProbe(t *testing.T) {
	for _, setting := range []time.Duration{probe.DefaultTimeout, probe.MaxTimeout} {
		timeouts := probe.NewTimeouts(setting)
		if total := timeouts.TryTimeout() + timeouts.Timeout(probe.Query); total >= talos.TryTimeout {
			t.Errorf("setting %s: the call and a probe take %s", setting, total)
		}
	}
}

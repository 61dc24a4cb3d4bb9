package world_test

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestOnTheWallClockNoDialHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := world.New(world.Options{WallClock: true})
		defer w.Close()
		filtered := netip.MustParseAddr("203.0.113.11")
		w.Net.SetUp(filtered)
		w.Net.SetFilter(func(world.Flow) bool { return false }, filtered)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		for _, addr := range []string{"10.0.0.1:50000", "203.0.113.11:50000", "203.0.113.12:22"} {
			if _, err := w.Net.DialContext(ctx, "tcp", addr); !errors.Is(err, syscall.EHOSTUNREACH) {
				t.Errorf("%s: %v", addr, err)
			}
		}
	})
}

func TestSpeedShortensTimeoutsOnTheWallClockOnlyToTheMinimum(t *testing.T) {
	for _, tc := range []struct {
		wallClock       bool
		simulated, want time.Duration
	}{
		{false, time.Minute, time.Second},
		{true, 10 * time.Second, 10 * time.Second},
		{true, time.Minute, world.MinTimeout},
		{true, time.Hour, time.Minute},
	} {
		w := world.New(world.Options{Speed: 60, WallClock: tc.wallClock})
		if got := w.RealTimeout(tc.simulated); got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
		w.Close()
	}
}

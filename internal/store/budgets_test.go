package store_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestBudgetComesBackAtTheEndOfTheWindow(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		take := func(at time.Duration, wantNext time.Duration) {
			t.Helper()
			next := must(s.TakeCall(t.Context(), "a", "reset", 3, time.Hour, false, noon.Add(at)))(t)
			checkNextCall(t, at, next, wantNext)
		}
		take(0, 0)
		take(time.Minute, 0)
		take(2*time.Minute, 0)
		take(3*time.Minute, time.Hour)
		take(59*time.Minute, time.Hour)
		take(time.Hour, 0) // all are restored
		take(time.Hour, 0)
		take(time.Hour, 0)
		take(time.Hour+time.Second, 2*time.Hour)
		if next := must(s.TakeCall(t.Context(), "b", "reset", 3, time.Hour, false, noon))(t); !next.IsZero() {
			t.Error("accounts share a budget")
		}
		if next := must(s.TakeCall(t.Context(), "a", "boot", 3, time.Hour, false, noon))(t); !next.IsZero() {
			t.Error("groups of endpoints share a budget")
		}
	})
}

func TestBudgetComesBackEvenly(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		take := func(at time.Duration, wantNext time.Duration) {
			t.Helper()
			next := must(s.TakeCall(t.Context(), "a", "api", 4, time.Hour, true, noon.Add(at)))(t)
			checkNextCall(t, at, next, wantNext)
		}
		for range 4 {
			take(0, 0) // a burst
		}
		take(0, 15*time.Minute)
		take(14*time.Minute, 15*time.Minute)
		take(15*time.Minute, 0) // one was restored
		take(15*time.Minute, 30*time.Minute)
		take(45*time.Minute, 0) // two were
		take(45*time.Minute, 0)
		take(45*time.Minute, time.Hour)
	})
}

func TestBudgetRefusedByTheProvider(t *testing.T) {
	for _, test := range []struct {
		why    string
		refill bool
		second time.Duration // when the second call after the block may be made; 0: at once
	}{
		{"all come back at once", false, 0},
		{"one is back, the others come later", true, 30 * time.Minute},
	} {
		t.Run(test.why, func(t *testing.T) {
			storetest.EachStore(t, func(t *testing.T, s *store.Store) {
				take := func(at time.Duration, wantNext time.Duration) {
					t.Helper()
					next := must(s.TakeCall(t.Context(), "a", "g", 6, time.Hour, test.refill, noon.Add(at)))(t)
					checkNextCall(t, at, next, wantNext)
				}
				must(0, s.MarkCallsExhausted(t.Context(), "a", "g", noon.Add(20*time.Minute)))(t)
				must(0, s.MarkCallsExhausted(t.Context(), "a", "g", noon.Add(10*time.Minute)))(t) // an older answer shortens nothing
				take(0, 20*time.Minute)
				take(19*time.Minute, 20*time.Minute)
				take(20*time.Minute, 0)
				take(20*time.Minute, test.second)
			})
		})
	}
}

func checkNextCall(t *testing.T, at time.Duration, next time.Time, want time.Duration) {
	t.Helper()
	var at0 time.Time
	if want != 0 {
		at0 = noon.Add(want)
	}
	if !next.Equal(at0) {
		t.Errorf("a call at %s: next %s, want %s", at, next, at0)
	}
}

func TestBudgetIsSharedByReplicas(t *testing.T) {
	tier.Race(t)
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		const calls = 25
		replicas := []*store.Store{d.Open(t), d.Open(t)}
		var taken atomic.Int32
		var wg sync.WaitGroup
		for i := range 40 {
			wg.Go(func() {
				next, err := replicas[i%2].TakeCall(t.Context(), "a", "reset", calls, time.Hour, false, noon)
				if err != nil {
					t.Error(err)
				} else if next.IsZero() {
					taken.Add(1)
				}
			})
		}
		wg.Wait()
		if taken.Load() != calls {
			t.Errorf("%d calls were taken of %d", taken.Load(), calls)
		}
	})
}

func TestAZeroCallLimitIsAnInternalError(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		_, err := s.TakeCall(t.Context(), "a", "g", 0, time.Hour, false, noon)
		wantError(t, err, fleet.Internal)
	})
}

func TestAClockThatIsSetBackDoesNotStopCalls(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		why    string
		refill bool
		within time.Duration // until a call is allowed, after the clock was set back an hour
	}{
		{"calls that come back evenly", true, time.Second},
		{"calls that come back all at once", false, 0},
	} {
		var b store.Budget
		for range 10 {
			b, _ = b.Take(3600, time.Hour, c.refill, now)
		}
		if _, next := b.Take(3600, time.Hour, c.refill, now.Add(-time.Hour)); !next.IsZero() && next.After(now.Add(-time.Hour).Add(c.within)) {
			t.Errorf("%s: not before %s", c.why, next)
		}
	}
}

package robot

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// slowRobot has Robot's latency: 3.5 s for a reset, 200 ms for anything else.
type slowRobot struct {
	mu       sync.Mutex
	requests map[string]int
	cutOff   atomic.Int64 // calls whose callers did not wait for the answer
}

func (s *slowRobot) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	s.requests[r.Method]++
	s.mu.Unlock()
	takes := 200 * time.Millisecond
	if r.Method == http.MethodPost {
		takes = 3500 * time.Millisecond
	}
	select {
	case <-time.After(takes):
	case <-r.Context().Done():
		s.cutOff.Add(1)
		return nil, context.Cause(r.Context())
	}
	answers := map[string]string{"GET " + r.URL.Path: `200 {"reset":{"type":["hw"],"operating_status":"running"}}`, "POST " + r.URL.Path: `200 {"reset":{}}`}
	return (&scriptedRobot{responses: answers}).RoundTrip(r)
}

// laggingBoard reports off some time after a long press, and on after a short one.
type laggingBoard struct {
	lag     time.Duration
	off     time.Time // when it starts to report off; zero: it is on
	presses []string
}

func (b *laggingBoard) RoundTrip(r *http.Request) (*http.Response, error) {
	status := "running"
	if !b.off.IsZero() && time.Now().After(b.off) {
		status = "shut off"
	}
	if r.Method == http.MethodPost {
		time.Sleep(3500 * time.Millisecond)
		kind := r.FormValue("type")
		b.presses = append(b.presses, kind)
		if b.off = (time.Time{}); kind == ResetPowerLong {
			b.off = time.Now().Add(b.lag)
		}
	}
	answer := `200 {"reset":{"type":["power","power_long"],"operating_status":"` + status + `"}}`
	return (&scriptedRobot{responses: map[string]string{r.Method + " " + r.URL.Path: answer}}).RoundTrip(r)
}

// A step has 11 s, and Hetzner takes longer to report a server as off. The power cycle must resume in the next step, not only
// once the server is overdue.
func TestAPowerCycleGoesOnInTheNextStep(t *testing.T) {
	for _, lag := range []time.Duration{0, 3 * time.Second, 15 * time.Second} {
		t.Run(lag.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &laggingBoard{lag: lag}
				d := New(Options{User: user, Password: password, HTTP: &http.Client{Transport: b}})
				for {
					ctx, cancel := context.WithTimeout(t.Context(), 11*time.Second)
					err := d.Reset(ctx, "321", provider.PowerCycle)
					cancel()
					if err == nil {
						break
					}
					if fleet.KindOf(err) != fleet.Conflict || !strings.Contains(err.Error(), "it is powering off") {
						t.Fatalf("nobody is told what goes on: %v", err)
					}
					time.Sleep(5 * time.Second)
				}
				if !slices.Equal(b.presses, []string{ResetPowerLong, ResetPower}) {
					t.Errorf("pressed were %v", b.presses)
				}
			})
		})
	}
}

// Steps of many operations request a reset at once, with 11 s each. All resets succeed, no order is cut off, and the retries
// leave enough of the 500 calls an hour.
func TestManyResetsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const servers = 50
		s := &slowRobot{requests: map[string]int{}}
		d := New(Options{User: user, Password: password, HTTP: &http.Client{Transport: s}})
		var all sync.WaitGroup
		for range servers {
			all.Go(func() {
				for {
					ctx, cancel := context.WithTimeout(t.Context(), 11*time.Second)
					err := d.Reset(ctx, "321", provider.HardReset)
					cancel()
					if err == nil {
						return
					}
					var later interface{ RetryAt() time.Time }
					if !errors.As(err, &later) || fleet.KindOf(err) != fleet.Exhausted {
						t.Errorf("it fails: %v", err)
						return
					}
					time.Sleep(time.Until(later.RetryAt()))
				}
			})
		}
		all.Wait()
		if s.cutOff.Load() != 0 || s.requests[http.MethodPost] != servers || s.requests[http.MethodGet] > 200 {
			t.Errorf("%d calls were cut off; asked were %v", s.cutOff.Load(), s.requests)
		}
	})
}

package panics

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func explode() { panic("boom") }

func TestALoopRestartsWithBackoffAfterAPanicOfItsGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m := NewMonitor(slog.New(slog.NewTextHandler(&log, nil)))
		m.Expected = true

		began := time.Now()
		var starts []float64
		Supervise(t.Context(), m.Log.With("replica", 1), "sync", func(context.Context) {
			if starts = append(starts, time.Since(began).Seconds()); len(starts) < 4 {
				var wg WaitGroup
				wg.Go(explode)
				wg.Wait()
			}
		})

		if want := []float64{0, 1, 3, 7}; !slices.Equal(starts, want) {
			t.Errorf("the loop started after %v seconds, want %v", starts, want)
		}
		if n := len(m.Components); n != 3 || <-m.Components != "sync" {
			t.Errorf("the monitor saw %d panics, want 3 of sync", n)
		}
		if !strings.Contains(log.String(), "panics.explode") {
			t.Errorf("the log lacks the original stack:\n%s", &log)
		}
	})
}

func TestARecoveredPanicFailsATest(t *testing.T) {
	if os.Getenv("EXPLODE") != "" {
		defer Recover(NewMonitor(slog.New(slog.DiscardHandler)).Log, "sync")
		explode()
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
	cmd.Env = append(os.Environ(), "EXPLODE=1")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "panics.explode") {
		t.Errorf("the test ended with %v, want a failure with the stack:\n%s", err, out)
	}
}

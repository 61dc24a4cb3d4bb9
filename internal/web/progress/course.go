package progress

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// Course is how far many installs are together. Pages show it as one bar: CourseBar.
type Course struct {
	States page.Shares
	Left   string // "about 2 h 10 min", "" if nobody knows or nothing is under way
}

// ManyInstalls is from how many on installs are a bar and a square each; fewer are shown with all their phases.
const ManyInstalls = 13

// InstallCourse is how far the installs are that go on now, with those that were begun with them; without States if they are few.
func (s *Site) InstallCourse(ctx context.Context) (Course, error) {
	all, err := s.InstallWave(ctx)
	if err != nil || len(all) < ManyInstalls {
		return Course{}, err
	}
	return s.CourseOf(ctx, all)
}

// Beside are the operations that the bar does not stand for.
func (c Course) Beside(all []fleet.Operation) []fleet.Operation {
	if len(c.States) == 0 {
		return all
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return op.Kind == verb.Install.Kind })
}

// waveLength is how many of the newest installs are looked at.
const waveLength = 2000

// InstallWave reads the installs that go on or ended lately, and those that went on at the same time: of 300 that were ordered
// together, all are in it until the last one ended. Newest first, the last one of each server.
func (s *Site) InstallWave(ctx context.Context) ([]fleet.Operation, error) {
	all, err := s.Store.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, Latest: true, Limit: waveLength})
	return waveOf(all, time.Now()), err
}

// waveOf takes from all installs, the newest first, those of the wave.
func waveOf(all []fleet.Operation, now time.Time) []fleet.Operation {
	var since time.Time // when the first of them began
	for _, op := range all {
		on := !op.State.IsFinal() || now.Sub(op.FinishedAt) < lately
		if on || !since.IsZero() && !op.FinishedAt.Before(since) {
			since = op.CreatedAt
		}
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return since.IsZero() || op.CreatedAt.Before(since) })
}

// CourseState is what an install counts as.
func CourseState(op fleet.Operation) page.Share {
	switch {
	case op.State == fleet.Succeeded:
		return page.Share{Tone: page.Ok, Label: "done"}
	case op.State == fleet.Asking:
		return page.Share{Tone: page.Attention, Label: "asking"}
	case op.State.IsFinal():
		return page.Share{Tone: page.Broken, Label: "stopped"}
	case RunData{Op: op}.looksLate(): // the account's budget is used up, as a rule
		return page.Share{Label: "waiting for their turn"}
	}
	return page.Share{Tone: page.Working, Label: "under way"}
}

func (s *Site) CourseOf(ctx context.Context, all []fleet.Operation) (c Course, err error) {
	for _, op := range all {
		c.States.Add(CourseState(op))
	}
	c.States = c.States.Sorted()
	c.Left, err = s.timeLeft(ctx, all)
	return c, err
}

// forecastKept is how long a forecast of what is under way is good for: it is made of many records.
const forecastKept = 20 * time.Second

// installEnds remembers when the installs under way will end, by server.
type installEnds struct {
	mu   sync.Mutex
	at   time.Time
	ends map[string]time.Time
}

// timeLeft says how long installs will go on, roughly.
func (s *Site) timeLeft(ctx context.Context, all []fleet.Operation) (string, error) {
	if !slices.ContainsFunc(all, func(op fleet.Operation) bool { return !op.State.IsFinal() && op.State != fleet.Asking }) {
		return "", nil
	}
	s.ends.mu.Lock()
	defer s.ends.mu.Unlock()
	now := time.Now()
	if now.Sub(s.ends.at) > forecastKept {
		ends, err := s.Operations.ForecastInstallEnds(ctx)
		if err != nil {
			return "", err
		}
		s.ends.at, s.ends.ends = now, ends
	}

	var last time.Time
	for _, op := range all {
		if end := s.ends.ends[op.ServerID]; !op.State.IsFinal() && end.After(last) {
			last = end
		}
	}

	if !last.After(now) {
		return "", nil
	}
	left := last.Sub(now)
	if left > time.Hour {
		left = left.Round(10 * time.Minute)
	}
	return strings.TrimSuffix(roughly(left), " 0 min"), nil
}

// lately is how long an install that ended is shown without being asked for.
const lately = time.Hour

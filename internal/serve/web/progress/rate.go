package progress

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	rateWindow         = 30 * time.Second // averaging window: steady, yet quick to adapt
	minRateSpan        = time.Second      // closer samples give no useful rate
	rateEvictThreshold = 500              // operations; more than ever run at once
	rateTTL            = 10 * time.Minute
)

// rateTracker samples the progress of operations when pages load, to compute their speed. Records store only the progress.
type rateTracker struct {
	mu  sync.Mutex
	all map[string]*rateHistory
}

// rateHistory holds the samples of one step. It is reset when the step changes or restarts.
type rateHistory struct {
	step, unit string
	total      int64
	samples    []rateSample
}

type rateSample struct {
	at   time.Time // from the record, so that all viewers get the same rate
	done int64
}

// rate is a step's speed at a given time. Zero means unknown.
type rate struct {
	perSecond float64
	at        time.Time
}

// observe records op's progress and returns its rate.
func (rs *rateTracker) observe(op fleet.Operation) rate {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if op.State.IsFinal() || op.Done <= 0 {
		delete(rs.all, op.ID)
		return rate{}
	}
	if rs.all == nil {
		rs.all = map[string]*rateHistory{}
	}
	h := rs.all[op.ID]
	if h == nil || h.step != op.Step || h.unit != op.Unit || h.total != op.Total || h.last().done > op.Done {
		rs.evictStale(op.UpdatedAt)
		h = &rateHistory{step: op.Step, unit: op.Unit, total: op.Total}
		rs.all[op.ID] = h
	}
	if h.last().done != op.Done {
		h.add(rateSample{op.UpdatedAt, op.Done})
	}
	return h.rate(op.CurrentStep())
}

// evictStale drops old histories once there are many.
func (rs *rateTracker) evictStale(now time.Time) {
	if len(rs.all) < rateEvictThreshold {
		return
	}
	for id, h := range rs.all {
		if now.Sub(h.last().at) > rateTTL {
			delete(rs.all, id)
		}
	}
}

func (h *rateHistory) last() rateSample {
	if len(h.samples) == 0 {
		return rateSample{}
	}
	return h.samples[len(h.samples)-1]
}

func (h *rateHistory) add(p rateSample) {
	h.samples = append(h.samples, p)
	for len(h.samples) > 2 && p.at.Sub(h.samples[1].at) >= rateWindow {
		h.samples = h.samples[1:]
	}
}

// rate returns the average between the first and last sample. With only one sample, it averages since the step's start, unless
// the step was retried.
func (h *rateHistory) rate(step fleet.OperationStep) rate {
	first, last := h.samples[0], h.last()
	if elapsed := last.at.Sub(first.at); elapsed >= minRateSpan {
		return rate{float64(last.done-first.done) / elapsed.Seconds(), last.at}
	}
	if elapsed := last.at.Sub(step.StartedAt); step.Attempts <= 1 && !step.StartedAt.IsZero() && elapsed >= minRateSpan {
		return rate{float64(last.done) / elapsed.Seconds(), last.at}
	}
	return rate{at: last.at}
}

// format returns the speed (for bytes only) and the remaining time.
func (r rate) format(op fleet.Operation) string {
	if r.perSecond <= 0 {
		return ""
	}
	var text []string
	if op.Unit == "bytes" {
		text = append(text, fleet.FormatBytes(int64(r.perSecond))+"/s")
	}
	if op.Total > op.Done {
		text = append(text, formatEstimate(time.Duration(float64(op.Total-op.Done)/r.perSecond*float64(time.Second)))+" left")
	}
	return strings.Join(text, ", ")
}

// formatEstimate formats an estimated duration. It rounds up, more coarsely for longer durations.
func formatEstimate(d time.Duration) string {
	roundUp := func(to time.Duration) time.Duration { return time.Duration(math.Ceil(float64(d)/float64(to))) * to }
	switch {
	case d > 99*time.Hour:
		return "more than 99 h"
	case d <= 10*time.Second:
		return "a few seconds"
	case d <= 55*time.Second:
		return fmt.Sprintf("about %d s", int(roundUp(5*time.Second).Seconds()))
	case d <= 5*time.Minute:
		d = roundUp(30 * time.Second)
	default:
		d = roundUp(time.Minute)
	}
	switch h, m, s := int(d.Hours()), int(d.Minutes())%60, int(d.Seconds())%60; {
	case h > 0:
		return fmt.Sprintf("about %d h %d min", h, m)
	case s > 0:
		return fmt.Sprintf("about %d min %d s", m, s)
	default:
		return fmt.Sprintf("about %d min", m)
	}
}

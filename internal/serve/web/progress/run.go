package progress

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// RunData is the view model of an operation's steps.
type RunData struct {
	Op           fleet.Operation
	Rate         string    // e.g. "41 MB/s, about 2 min left"; "" if unknown
	RateAt       time.Time // when Rate was measured
	WaitingSince time.Time
	Recovery     Recovery // set if the operation waits for a person
}

// NewRunData returns the RunData that follows from the record alone.
func NewRunData(op fleet.Operation) RunData {
	return RunData{Op: op}
}

// Key returns a hash that changes with anything but the log.
func (d RunData) Key() string {
	if !d.hasLongWait() {
		d.Op.WaitUntil = time.Time{}
	}
	d.Op.UpdatedAt = time.Time{}
	return page.HashKey(d)
}

// longWaitThreshold is the delay from which a page mentions the time of the next check.
const longWaitThreshold = 30 * time.Second

// hasLongWait reports whether the operation's next check is far off, e.g. because an API budget is exhausted.
func (d RunData) hasLongWait() bool {
	return d.Op.State == fleet.Waiting && d.Op.WaitUntil.Sub(d.Op.UpdatedAt) >= longWaitThreshold
}

// LoadRunData returns op with its rate and the time it started waiting.
func (s *Site) LoadRunData(ctx context.Context, op fleet.Operation) (d RunData, err error) {
	d = RunData{Op: op}
	speed := s.rates.observe(op)
	if d.Rate = speed.format(op); d.Rate != "" {
		d.RateAt = speed.at
	}
	d.WaitingSince, err = s.Operations.WaitingSince(ctx, op)
	return d, err
}

// remedyActions returns the remedies of the operation, or of the failed child that it asks about. It omits links to the current page.
func (d RunData) remedyActions(ctx context.Context) (all []page.Action) {
	isHere := func(href string) bool {
		onServerPage := strings.HasPrefix(d.Recovery.BackURL, "/servers/")
		return href == d.Recovery.BackURL || href == "/operations/"+d.Op.ID || onServerPage && href == "/servers/"+d.Recovery.Server
	}
	for _, remedy := range page.OperationRemedies(d.failed()) {
		a, ok := page.RemedyAction(ctx, condition.Remedy{Remedy: remedy})
		if ok && !isHere(a.Href) && !slices.ContainsFunc(all, func(other page.Action) bool { return other.Href == a.Href }) {
			all = append(all, a)
		}
	}
	return all
}

// failed returns the operation whose failure a person has to handle.
func (d RunData) failed() fleet.Operation {
	if d.Op.State == fleet.Asking {
		return d.Recovery.FailedChild
	}
	return d.Op
}

// needsRemedyFirst reports whether a retry cannot succeed until a remedy has been applied.
func (d RunData) needsRemedyFirst() bool { return d.failed().Cause.Code == fleet.CodeTalosTooOld }

// StopData returns the data for this operation's StopBox.
func (d RunData) StopData() StopData {
	return StopData{Run: d, SharedAnswer: d.Op.Question.BulkAnswer()}
}

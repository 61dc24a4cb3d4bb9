package operations

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

// heading is the top of a run's page: its title, one sentence about its progress, and a bar.
type heading struct {
	Title             string
	Status            page.Status // Detail consists of whole sentences
	Started, Finished time.Time
	AskedAt           time.Time   // zero unless it waits for an answer
	Segments          []page.Tone // of the bar, one for each node or step; empty if Shares has the bar
	Shares            page.Shares
	Buttons           []button
}

// button posts to URL.
type button struct {
	Label, URL string
	Primary    bool
}

// maxSegments is the number of segments that fit on a phone.
const maxSegments = 40

// setBar draws a segment for each status, or a share for each kind of status if there are many.
func (h *heading) setBar(all []page.Status) {
	h.Segments, h.Shares = nil, countStatuses(all)
	if len(all) > maxSegments {
		return
	}
	for _, status := range all {
		h.Segments = append(h.Segments, status.Tone)
	}
}

// barLabel describes the bar for screen readers.
func (h *heading) barLabel() string {
	var words []string
	for _, share := range h.Shares {
		words = append(words, fmt.Sprintf("%s: %d", share.Label, share.Count))
	}
	return strings.Join(words, ", ")
}

func countStatuses(all []page.Status) (shares page.Shares) {
	for _, status := range all {
		shares.Add(page.Share{Tone: status.Tone, Label: status.Label})
	}
	return shares.Sorted()
}

// stepsHeading returns the heading of an operation, with a segment for each step.
func stepsHeading(title string, op fleet.Operation) heading {
	h := heading{Title: title, Status: runStatus(op), Started: op.CreatedAt, Finished: op.FinishedAt}
	if op.State == fleet.Asking || op.State == fleet.Failed || op.State == fleet.Cancelled {
		h.Status.Detail = "" // the box below explains it
	}
	if h.Status.Detail != "" {
		h.Status.Detail = fleet.AsSentence(h.Status.Detail)
	}

	steps := lists.Map(op.Steps, page.StepStatus)
	h.setBar(steps)
	return h
}

// showQuestion makes the heading say that the run waits for an answer, if one of stops is a question.
func (h *heading) showQuestion(stops []progress.StopData) {
	for _, stop := range stops {
		if op := stop.Run.Op; op.State == fleet.Asking {
			h.Status.Tone, h.Status.Label, h.AskedAt = page.Attention, labelAsking, progress.StoppedAt(op)
			return
		}
	}
}

const (
	labelAsking  = "Needs input"
	labelWorking = "In progress"
)

// runStatus returns an operation's status in the words of a run's page.
func runStatus(op fleet.Operation) page.Status {
	status := page.OperationStatus(op)
	switch op.State {
	case fleet.Running, fleet.Waiting:
		status.Label, status.Detail = labelWorking, condition.DescribeProgress(op)
	case fleet.Asking:
		status.Label = labelAsking
	case fleet.Failed:
		status.Detail = page.PatternRedactor.String(status.Detail)
	}
	return status
}

// describe returns an operation's row and title.
func (s *Site) describe(ctx context.Context, op fleet.Operation) (row progress.OperationRow, title string, err error) {
	rows, err := s.ops.OperationRows(ctx, []fleet.Operation{op}, page.Names{})
	if err != nil {
		return row, "", err
	}
	row = rows[0]
	title, err = s.LoadOperationTitle(ctx, row.ID, row.Kind, row.Server, row.Cluster)
	return row, title, err
}

package install

import (
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// planApproval makes the install ask a second person if it would delete data, whatever its disk policy allows.
func (o *Operations) planApproval(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) error {
	input, err := o.currentVerdictInput(ctx, run, s, state)
	if err != nil {
		return err
	}
	input.Policy = fleet.CleanOnly
	return o.PlanApproval(ctx, run, describeDataLoss(verdict.Decide(input).Question))
}

// describeDataLoss returns a sentence for each disk of a question, or "" if none of them loses data.
func describeDataLoss(q fleet.Question) string {
	if !q.DestroysData() {
		return ""
	}
	var sentences []string
	for _, d := range q.Disks {
		fate := "is affected"
		if d.LosesData {
			fate = "is overwritten"
		}
		sentences = append(sentences, fmt.Sprintf("Disk %s %s: %s.", d.Name, fate, strings.Join(d.Effects, "; ")))
	}
	return strings.Join(sentences, " ")
}

// approvalWarnings announces a second person's yes, unless the disk is known to hold no data.
func (o *Operations) approvalWarnings(ctx context.Context, s fleet.Server) ([]Problem, error) {
	forecast, err := o.ForecastApproval(ctx, verb.Install.Kind, s.Assignment.ClusterID, nil)
	if err != nil || forecast == "" {
		return nil, err
	}
	if s.Facts.At.IsZero() {
		return []Problem{{Text: "if its disk holds data, the install stops before it writes. " + forecast}}, nil
	}
	v, _, err := o.predictVerdict(ctx, s, Options{DiskPolicy: fleet.CleanOnly}, false)
	if err != nil || !v.Question.DestroysData() {
		return nil, err
	}
	return []Problem{{Text: "its disk holds data, so the install stops before it writes. " + forecast}}, nil
}

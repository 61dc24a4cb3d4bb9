package installs

import (
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// phaseProgress is the progress of one phase of an install.
type phaseProgress struct {
	Name     string
	Status   page.Status
	From, To time.Time // To is zero while it lasts
	Current  bool
}

// summarizePhases returns the progress of each phase of an install.
func summarizePhases(op fleet.Operation) []phaseProgress {
	all := make([]phaseProgress, len(install.Phases()))
	steps := make([][]fleet.OperationStep, len(all))
	for _, step := range op.Steps {
		i := verb.InstallPhaseIndex(step.Name)
		steps[i] = append(steps[i], step)
	}
	for i, name := range install.Phases() {
		all[i] = summarizePhase(name, steps[i])
		all[i].Current = !op.State.IsFinal() && all[i].Status.Tone != page.Ok && slices.ContainsFunc(steps[i], func(s fleet.OperationStep) bool { return s.Name == op.Step })
	}
	return all
}

func summarizePhase(name string, steps []fleet.OperationStep) phaseProgress {
	p := phaseProgress{Name: name, Status: page.Status{Label: "Pending"}}
	done := 0
	for _, step := range steps {
		if p.From.IsZero() || !step.StartedAt.IsZero() && step.StartedAt.Before(p.From) {
			p.From = step.StartedAt
		}
		if step.FinishedAt.After(p.To) {
			p.To = step.FinishedAt
		}
		if step.State == fleet.Succeeded || step.State == fleet.Skipped {
			done++
		} else if step.State != fleet.Pending {
			p.Status = page.StepStatus(step)
		}
	}

	switch {
	case len(steps) > 0 && done == len(steps):
		p.Status = page.Status{Tone: page.Ok, Label: "Done"}
		if condition.DescribeSkippedSteps(fleet.Operation{Steps: steps}) != "" {
			p.Status = page.Status{Tone: page.Skipped, Label: "Partially done"}
		}
	case p.Status.Tone == "" && done > 0: // between two steps
		p.Status = page.Status{Tone: page.Working, Label: "Running"}
	}

	if p.Status.Tone == page.Working || p.Status.Tone == page.Attention {
		p.To = time.Time{}
	}
	return p
}

package condition

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// stopped says that an operation of a kind did not come to its end.
func stopped(kind string) string { return fleet.Capital(verb.Of(kind).Noun) + " stopped" }

// OfOperation says how an operation does.
func OfOperation(op fleet.Operation) Condition {
	switch op.State {
	case fleet.Pending:
		return Condition{Level: Working, Word: "Queued", Since: op.CreatedAt}
	case fleet.Running:
		return Condition{Level: Working, Word: "Running", Why: op.Step, Since: op.CreatedAt}
	case fleet.Waiting:
		return Condition{Level: Working, Word: "Waiting", Why: WaitingFor(op), Since: op.CreatedAt}
	case fleet.Asking:
		return Condition{Level: Attention, Word: "Asks", Why: op.Question.Title, Since: op.UpdatedAt}
	case fleet.Succeeded:
		if op.Outcome != "" {
			return Condition{Level: Attention, Word: op.Outcome, Why: WithoutSteps(op), Since: op.FinishedAt}
		}
		return Condition{Level: OK, Word: "Done", Why: WithoutSteps(op), Since: op.FinishedAt}
	case fleet.Cancelled:
		return Condition{Level: Attention, Word: "Cancelled", Why: "at “" + op.Step + "”", Since: op.FinishedAt}
	case fleet.Failed:
		return Condition{Level: Broken, Word: "Failed", Why: op.Error, Since: op.FinishedAt}
	}
	return Condition{Level: Attention, Word: string(op.State)}
}

// Standing is where a running operation stands, and what for it waits.
func Standing(op fleet.Operation) string {
	switch {
	case op.State == fleet.Asking:
		return "Asks a question at “" + op.Step + "”"
	case op.State == fleet.Waiting && op.WaitingFor != "":
		return fleet.Capital(op.Step) + ": " + WaitingFor(op)
	case op.Step == "":
		return "Queued"
	}
	return fleet.Capital(op.Step)
}

// WaitingFor says for what an operation waits.
func WaitingFor(op fleet.Operation) string {
	if op.WaitingFor == "" {
		return "Waiting"
	}
	return "waiting for " + op.WaitingFor
}

// WithoutSteps names the steps that a person had left out.
func WithoutSteps(op fleet.Operation) string {
	var names []string
	for _, s := range op.Steps {
		if s.State == fleet.Skipped {
			names = append(names, "“"+s.Name+"”")
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "without " + strings.Join(names, " and ")
}

package condition

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// stoppedWord returns the word for a failed operation of this kind: "Install stopped".
func stoppedWord(kind string) string {
	v := verb.ByKind(kind)
	return fleet.Capitalize(cmp.Or(v.ReleasedNoun, v.Noun)) + " stopped"
}

// OfOperation returns the condition of an operation.
func OfOperation(op fleet.Operation) Condition {
	switch op.State {
	case fleet.Pending:
		return Condition{Level: Working, Word: "Queued", Since: op.CreatedAt}
	case fleet.Running:
		return Condition{Level: Working, Word: "Running", Reason: verb.StepTitle(op.Step), Since: op.CreatedAt}
	case fleet.Waiting:
		return Condition{Level: Working, Word: "Waiting", Reason: DescribeWait(op), Since: op.CreatedAt}
	case fleet.Asking:
		return Condition{Level: Attention, Word: "Asks", Reason: op.Question.Title, Since: op.UpdatedAt}
	case fleet.Succeeded:
		if op.Outcome != "" {
			return Condition{Level: Attention, Word: op.Outcome, Reason: DescribeSkippedSteps(op), Since: op.FinishedAt}
		}
		return Condition{Level: OK, Word: "Done", Reason: DescribeSkippedSteps(op), Since: op.FinishedAt}
	case fleet.Cancelled:
		return Condition{Level: Attention, Word: "Cancelled", Reason: "at “" + verb.StepTitle(op.Step) + "”", Since: op.FinishedAt}
	case fleet.Failed:
		return Condition{Level: Broken, Word: "Failed", Reason: op.Error, Since: op.FinishedAt}
	}
	return Condition{Level: Attention, Word: string(op.State)}
}

// DescribeProgress returns the current step of an active operation, and what it waits for.
func DescribeProgress(op fleet.Operation) string {
	switch {
	case op.State == fleet.Asking:
		return "Needs input at “" + verb.StepTitle(op.Step) + "”"
	case op.State == fleet.Waiting && op.WaitingFor != "":
		return fleet.Capitalize(verb.StepTitle(op.Step)) + ": " + DescribeWait(op)
	case op.Step == "":
		return "Queued"
	}
	return fleet.Capitalize(verb.StepTitle(op.Step))
}

// DescribeWait returns what an operation waits for, as "waiting for …".
func DescribeWait(op fleet.Operation) string {
	if op.WaitingFor == "" {
		return "Waiting"
	}
	return "waiting for " + op.WaitingFor
}

// DescribeSkippedSteps names the steps that a person skipped, as "without …". It returns "" if there are none.
func DescribeSkippedSteps(op fleet.Operation) string {
	var names []string
	for _, s := range op.Steps {
		if s.State == fleet.Skipped {
			names = append(names, "“"+verb.StepTitle(s.Name)+"”")
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "without " + strings.Join(names, " and ")
}

// AffectsAllNodes reports whether op is active and works on a whole cluster. A bootstrap does not count: it is part of
// the first installs. Add-ons change no node.
func AffectsAllNodes(op fleet.Operation) bool {
	isExempt := op.Kind == verb.Bootstrap.Kind || op.Kind == verb.Addons.Kind
	return op.ServerID == "" && !op.State.IsFinal() && !verb.ByKind(op.Kind).ReadOnly && !isExempt
}

// IsOwnChange reports whether an event is a change that no operation also records. The start of an operation is an event too.
func IsOwnChange(e fleet.Event) bool {
	return e.IsChange() && !slices.Contains(verb.Kinds(), e.Verb)
}

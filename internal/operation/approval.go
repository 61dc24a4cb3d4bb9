package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// In a cluster that requires approval, what loses data or takes a control plane away waits at verb.ApprovalStep. The step ignores
// answers. It passes only on a stored approval, which Approve writes for another person than the requester, and ContinueAlone for
// the requester. Children have no such step: the approval of their parent covers them.
//
// The operation is stored with that step as its current one, so a replica that does not know the step leaves it alone.

// approvalLifetime is how long after a yes the work may begin, or begin again after a failure.
const approvalLifetime = time.Hour

// approval is a second person's yes, or the requester's reason to go on alone.
type approval struct {
	Mark  string    `json:"mark"` // for the audit log: "approved by ben"
	At    time.Time `json:"at"`
	Shown string    `json:"shown"` // see shownText
}

const (
	approvalKey workflow.Key[approval] = "approval"
	// lateApprovalKey holds what an operation has found that it would lose; see PlanApproval.
	lateApprovalKey workflow.Key[string] = "to approve"
)

// shownText returns the part of a question that a yes is about. The rest says who can answer, and how.
func shownText(q fleet.Question) string { return q.Title + "\n" + q.Detail }

func (r *Runner) isFresh(a approval) bool { return r.Now().Sub(a.At) < approvalLifetime }

// Enqueue stores a new operation. One that needs approval begins by asking for it.
func (r *Runner) Enqueue(ctx context.Context, req workflow.Request) (fleet.Operation, error) {
	input, err := json.Marshal(req.Input)
	if err != nil {
		return fleet.Operation{}, err
	}
	clusterID, err := r.approvalCluster(ctx, fleet.Operation{Kind: req.Kind, ServerID: req.ServerID, ClusterID: req.ClusterID}, input)
	if err != nil {
		return fleet.Operation{}, err
	}
	if clusterID != "" {
		req.FirstStep = verb.ApprovalStep
	}
	return r.Engine.Enqueue(ctx, req)
}

// StartApproved is like Start for the manager's own work, which is already approved or needs no approval.
// The user has accepted the losses.
func (r *Runner) StartApproved(ctx context.Context, actor, kind, ref string, options []byte, losses ...string) (fleet.Operation, error) {
	return r.start(ctx, actor, kind, ref, options, false, func(ctx context.Context, req workflow.Request) (fleet.Operation, error) {
		req.Losses = append([]string{}, losses...) // nil would accept whatever the operation finds
		return r.Engine.Enqueue(ctx, req)
	})
}

// approvalCluster returns the ID of the cluster in which op needs approval before it begins, or "" if it needs none.
func (r *Runner) approvalCluster(ctx context.Context, op fleet.Operation, input []byte) (string, error) {
	var s fleet.Server
	var err error
	if op.ServerID != "" {
		if s, err = r.Store.Server(rights.Unscoped(ctx), op.ServerID); err != nil {
			return "", err
		}
	}
	v, options := verb.ByKind(op.Kind), any(nil)
	if v.Options != nil {
		if options, err = v.ParseOptions(input); err != nil {
			return "", err
		}
	}
	if !v.NeedsApproval(s, options) {
		return "", nil
	}

	for _, id := range []string{s.Assignment.ClusterID, op.ClusterID} { // they differ if the server has moved before a retry
		if required, err := r.Store.RequiresApproval(ctx, id); required || err != nil {
			return id, err
		}
	}
	return "", nil
}

// withApprovalStep puts the approval step before steps, if the operation began with it.
func (r *Runner) withApprovalStep(run *workflow.Run, steps []workflow.Step) []workflow.Step {
	if run == nil || slices.ContainsFunc(steps, func(s workflow.Step) bool { return s.Name == verb.ApprovalStep }) {
		return steps
	}
	if op := run.Operation(); op.Step != verb.ApprovalStep && !HasReachedStep(op, verb.ApprovalStep) {
		return steps
	}
	return append([]workflow.Step{r.approvalStep()}, steps...)
}

// PlanApproval is for a step that finds out what its operation would lose; loss is "" for nothing. If that needs a second person,
// LateApprovalSteps returns a step from now on, and the calling step runs once more so that the engine sees it.
func (r *Runner) PlanApproval(ctx context.Context, run *workflow.Run, loss string) error {
	op := run.Operation()
	required, err := r.Store.RequiresApproval(ctx, op.ClusterID)
	if err != nil {
		return err
	}
	if !required || op.ParentID != "" {
		loss = ""
	}
	planned, err := lateApprovalKey.Get(run)
	if err != nil || planned == loss {
		return err
	}
	return cmp.Or[error](lateApprovalKey.Set(ctx, run, loss), workflow.Wait("the next steps", time.Millisecond))
}

// LateApprovalSteps returns the step that follows the caller of PlanApproval, if there is one.
func (r *Runner) LateApprovalSteps(run *workflow.Run) ([]workflow.Step, error) {
	if _, planned, err := lateApprovalKey.Lookup(run); err != nil || !planned {
		return nil, err
	}
	return []workflow.Step{r.approvalStep()}, nil
}

func (r *Runner) approvalStep() workflow.Step {
	return workflow.Step{Name: verb.ApprovalStep, Do: r.askSecondPerson}
}

func (r *Runner) askSecondPerson(ctx context.Context, run *workflow.Run) error {
	q, err := r.approvalQuestion(ctx, run)
	if err != nil || q.Text == "" {
		return err
	}
	a, approved, err := approvalKey.Lookup(run)
	switch {
	case err != nil:
		return err
	case !approved:
	case a.Shown != shownText(q):
		run.Warn(ctx, "the approved plan has changed, so it needs approval again")
	case !r.isFresh(a):
		run.Warn(ctx, "the approval expired after %s, so it needs approval again", fleet.FormatDuration(approvalLifetime))
	default:
		return r.precheckAgain(ctx, run)
	}
	return workflow.Ask(q)
}

// precheckAgain repeats the checks of the request, because hours may have passed.
func (r *Runner) precheckAgain(ctx context.Context, run *workflow.Run) error {
	op := run.Operation()
	def := r.definitionOf(op.Kind)
	if def.Precheck == nil {
		return nil
	}
	var req Request
	var err error
	if def.HandWritten {
		req.Server, err = r.Store.Server(ctx, op.ServerID)
	} else {
		req, err = r.RequestOf(ctx, run)
	}
	if err != nil {
		return err
	}
	return def.Precheck(ctx, req)
}

// approvalQuestion returns the question to the second person. It has no text if nothing is left to approve.
func (r *Runner) approvalQuestion(ctx context.Context, run *workflow.Run) (fleet.Question, error) {
	loss, err := r.describeLoss(ctx, run)
	if err != nil || loss == "" {
		return fleet.Question{}, err
	}
	pending, err := r.PendingApproval(ctx, run.Operation())
	if err != nil {
		return fleet.Question{}, err
	}

	q := fleet.Question{Title: fmt.Sprintf("%s needs approval for %s.", pending.Requester, pending.What), Detail: loss, Answers: []string{pending.target}}
	q.Text = fmt.Sprintf("%s %s %s To approve, answer %s", q.Title, q.Detail, describeApprovers(pending.Approvers), pending.target)
	return q, nil
}

// describeLoss returns the sentences that the second person decides on: the operation's own question, if it has one.
func (r *Runner) describeLoss(ctx context.Context, run *workflow.Run) (loss string, err error) {
	if loss, late, err := lateApprovalKey.Lookup(run); late || err != nil {
		return loss, err
	}
	def := r.definitionOf(run.Operation().Kind)
	if def.Kind == verb.Request.Kind {
		var change GuardedChange
		err := run.Input(&change)
		return change.Loss + " Approval does not apply the change: the requester must repeat it within " + fleet.FormatDuration(approvalLifetime) + ".", err
	}

	var q fleet.Question
	if def.Confirmation != nil {
		req, err := r.RequestOf(ctx, run)
		if err != nil {
			return "", err
		}
		if q, err = buildConfirmation(ctx, run, req, def.Confirmation); err != nil {
			return "", err
		}
	}
	return cmp.Or(q.Text, "What is lost: "+def.Loses), nil
}

// PendingApproval describes the yes that an operation waits for.
type PendingApproval struct {
	What      string // "the reset of worker-1"
	Requester string
	Approvers []string // the other people who may say yes
	Own       bool     // the caller is the requester
	Level     rights.Level

	target string // the name that the second person types
}

// PendingApproval describes the yes that op needs.
func (r *Runner) PendingApproval(ctx context.Context, op fleet.Operation) (p PendingApproval, err error) {
	input, err := r.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return p, err
	}
	if p.target, err = r.targetNameOf(ctx, op); err != nil {
		return p, err
	}
	p.What, p.Level = describeOperation(op.Kind, p.target, input), approverLevel(op.Kind, input)

	requesterID, err := r.requesterID(ctx, op.ID)
	if err != nil {
		return p, err
	}
	p.Requester, p.Own = requesterID, requesterID == callerID(ctx)
	if person, err := r.Store.Person(ctx, requesterID); err == nil {
		p.Requester = person.Name
	} else if fleet.KindOf(err) != fleet.NotFound { // the first administrator has no record
		return p, err
	}
	p.Approvers, err = r.approvers(ctx, p.Level, op.ClusterID, p.Requester)
	return p, err
}

// requesterID returns the person whose yes does not count. An earlier release knows only the first administrator.
func (r *Runner) requesterID(ctx context.Context, operationID string) (string, error) {
	id, err := r.Store.OperationPersonID(ctx, operationID)
	return cmp.Or(id, rights.FirstAdministrator), err
}

func callerID(ctx context.Context) string {
	if caller := rights.CallerOf(ctx); caller != nil {
		return caller.PersonID
	}
	return rights.FirstAdministrator
}

func (r *Runner) targetNameOf(ctx context.Context, op fleet.Operation) (string, error) {
	if op.ServerID != "" {
		s, err := r.Store.Server(ctx, op.ServerID)
		return s.Name, err
	}
	c, err := r.Store.Cluster(ctx, op.ClusterID)
	return c.Name, err
}

// describeOperation returns an operation with its options: "the reset of worker-1 (--volumes=EPHEMERAL)".
func describeOperation(kind, target string, input []byte) string {
	v := verb.ByKind(kind)
	var change GuardedChange
	if kind == verb.Request.Kind && json.Unmarshal(input, &change) == nil {
		return change.What
	}
	text := "the " + v.Noun + " of " + target
	if options, err := v.ParseOptions(input); err == nil && len(v.FormatArgs(options)) > 0 {
		text += " (" + strings.Join(v.FormatArgs(options), " ") + ")"
	}
	return text
}

// approverLevel returns the level that a yes needs.
func approverLevel(kind string, input []byte) rights.Level {
	v := verb.ByKind(kind)
	action := v.Action()
	var change GuardedChange
	if kind == verb.Request.Kind && json.Unmarshal(input, &change) == nil {
		action = change.Action
	}
	rule, _ := rights.RuleOf(action)
	if kind == verb.Install.Kind || !v.HandWritten && v.NeedsAdministrator(input) { // an install asks only if it deletes data
		rule.Role = rights.Administrator
	}
	return rule.Level
}

// approvers returns the people with a level in a cluster, except the requester.
func (r *Runner) approvers(ctx context.Context, need rights.Level, clusterID, requester string) ([]string, error) {
	names, err := r.Store.PeopleWith(ctx, need, clusterID)
	return slices.DeleteFunc(names, func(name string) bool { return name == requester }), err
}

const maxNamedApprovers = 5

func describeApprovers(names []string) string {
	if len(names) == 0 {
		return "No other user has permission to approve."
	}
	return "Approvers: " + fleet.JoinTruncated(names, maxNamedApprovers) + "."
}

// ForecastApproval returns the sentences that announce a second person's yes to the caller, or "" if the cluster requires none.
func (r *Runner) ForecastApproval(ctx context.Context, kind, clusterID string, input []byte) (string, error) {
	if required, err := r.Store.RequiresApproval(ctx, clusterID); err != nil || !required {
		return "", err
	}
	requester := ""
	if caller := rights.CallerOf(ctx); caller != nil {
		requester = caller.Person
	}
	names, err := r.approvers(ctx, approverLevel(kind, input), clusterID, requester)
	return "This requires approval. " + describeApprovers(names) + " If no approver is available, you can override it with a reason.", err
}

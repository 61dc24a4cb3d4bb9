package operation

import (
	"context"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// MaxReasonLength is the longest reason to go on alone, in characters.
const MaxReasonLength = 500

// approveAsSecondPerson records the caller's yes to an operation that awaits approval.
func (r *Runner) approveAsSecondPerson(ctx context.Context, actor string, op fleet.Operation, answer string) error {
	pending, err := r.checkMayApprove(ctx, op)
	if err != nil {
		return err
	}
	if pending.Own {
		return fleet.Errorf(fleet.Refused, "%s requested %s, and you cannot approve your own request", pending.Requester, pending.What).
			WithHint("%s", approvalAdvice(op.ID, pending.Approvers))
	}
	if caller := rights.CallerOf(ctx); caller != nil && caller.ForPrograms { // the requester may know its secret
		return fleet.Errorf(fleet.Refused, "token %s is for automation, and only a user can approve", caller.Token).
			WithHint("approve the operation in the console, or log in as yourself: talos-manager login")
	}
	if err := op.Question.CheckAnswer(answer); err != nil {
		return err
	}
	name := personName(ctx, actor)
	return r.recordApproval(ctx, op, "approved by "+name, fleet.Event{
		Actor: actor, Verb: "operation.approve", Text: name + " approved " + pending.What + ", requested by " + pending.Requester,
	})
}

// ContinueAlone lets the requester of an operation go on without a second person. Everybody is told, with the reason.
func (r *Runner) ContinueAlone(ctx context.Context, actor, id, reason string) error {
	if err := r.CheckMayContinue(ctx, id); err != nil {
		return err
	}
	reason, err := cleanReason(reason)
	if err != nil {
		return err
	}
	op, err := r.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	if !verb.AwaitsApproval(op) {
		return fleet.Errorf(fleet.Conflict, "operation %s is not awaiting approval: it is %s", id, op.State)
	}
	pending, err := r.checkMayApprove(ctx, op)
	if err != nil {
		return err
	}
	if !pending.Own {
		return fleet.Errorf(fleet.Refused, "%s requested %s, so you can approve it without an override", pending.Requester, pending.What).
			WithHint("to approve: %s", fleet.Command("operation approve", id))
	}

	name := personName(ctx, actor)
	err = r.recordApproval(ctx, op, "alone: "+reason, fleet.Event{Actor: actor, Verb: store.AloneVerb, Text: name + " used a break-glass override for " + pending.What + ": “" + reason + "”"})
	if err == nil {
		r.NotifySoon()
	}
	return err
}

func (r *Runner) checkMayApprove(ctx context.Context, op fleet.Operation) (PendingApproval, error) {
	pending, err := r.PendingApproval(ctx, op)
	if err != nil {
		return pending, err
	}
	return pending, rights.Check(ctx, pending.Level, op.ClusterID)
}

// cleanReason returns a reason as one line of printable text.
func cleanReason(reason string) (string, error) {
	reason = strings.Join(strings.FieldsFunc(reason, func(c rune) bool { return unicode.IsSpace(c) || !unicode.IsPrint(c) }), " ")
	switch {
	case !strings.ContainsFunc(reason, unicode.IsLetter):
		return "", fleet.Errorf(fleet.Invalid, "a break-glass override requires a reason").WithHint("explain why it cannot wait for approval; all other users will see the reason")
	case utf8.RuneCountInString(reason) > MaxReasonLength:
		return "", fleet.Errorf(fleet.Invalid, "the reason is longer than %d characters", MaxReasonLength).WithHint("shorten it")
	}
	return reason, nil
}

// personName returns the caller's own name, also if the actor is a token.
func personName(ctx context.Context, actor string) string {
	if caller := rights.CallerOf(ctx); caller != nil {
		return caller.Person
	}
	return actor
}

// recordApproval lets op go on. The event is written in the same transaction, so nothing runs that the others are not told of.
func (r *Runner) recordApproval(ctx context.Context, op fleet.Operation, mark string, e fleet.Event) error {
	e.Subject, e.TargetID = "operation", op.ID
	a := approval{Mark: mark, At: r.Now(), Shown: shownText(op.Question)}
	s := workflow.Settlement{Value: approvalKey.To(a), Event: e}
	if op.Kind == verb.Request.Kind {
		s.Outcome = "Approved: repeat the change within " + fleet.FormatDuration(approvalLifetime)
	}
	return r.Engine.Settle(store.WithAuditMark(ctx, mark), op, s)
}

// approvalAdvice tells the requester how an operation gets its yes.
func approvalAdvice(id string, approvers []string) fleet.Advice {
	alone := fleet.Command("operation approve", id, "--break-glass", "--reason", "WHY")
	if len(approvers) == 0 {
		return fleet.Advicef("no other user can approve. To override, which notifies everyone: %s", alone)
	}
	return fleet.Advicef("ask one of %s to run %s. If none is available, override, which notifies everyone: %s",
		fleet.JoinTruncated(approvers, maxNamedApprovers), fleet.Command("operation approve", id), alone)
}

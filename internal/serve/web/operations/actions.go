package operations

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// CancelOperation cancels an operation.
func (s *Site) CancelOperation(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, s.Operations.Cancel, "Cancelled")
}

// RetryOperation continues an operation that has failed or was cancelled.
func (s *Site) RetryOperation(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, func(ctx context.Context, actor, id string) error {
		return firstError(s.Operations.RetryAll(ctx, actor, []string{id}, retryOptions(r))) // accepts a double click
	}, "Retried at "+page.FormatClock(time.Now())+" UTC")
}

// AnswerOperation answers an operation's question, if it is the question that the form showed. Forms of earlier releases do not say.
func (s *Site) AnswerOperation(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, func(ctx context.Context, actor, id string) error {
		if err := s.checkSameQuestion(r, id); err != nil {
			return err
		}
		return firstError(s.Operations.ApproveAll(ctx, actor, []string{id}, strings.TrimSpace(r.PostFormValue("answer"))))
	}, "Confirmed")
}

// ContinueAlone lets an operation go on without the second person that it waits for.
func (s *Site) ContinueAlone(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, func(ctx context.Context, actor, id string) error {
		if err := s.checkSameQuestion(r, id); err != nil {
			return err
		}
		return s.Operations.ContinueAlone(ctx, actor, id, r.PostFormValue("reason"))
	}, "Approval overridden")
}

func (s *Site) checkSameQuestion(r *http.Request, id string) error {
	op, err := s.Store.Operation(r.Context(), id)
	if err != nil {
		return err
	}
	if asked := r.PostFormValue("asked"); asked != "" && op.State == fleet.Asking && asked != page.HashKey(op.Question) {
		r.PostForm.Del("answer") // it must not prefill the new question
		return fleet.Errorf(fleet.Conflict, "the prompt has changed, so your answer was ignored").WithHint("review the new prompt and answer it")
	}
	return nil
}

// SkipStep skips the step that the form names, if the operation is still there.
func (s *Site) SkipStep(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, func(ctx context.Context, actor, id string) error {
		return s.Operations.SkipStep(ctx, actor, id, r.PostFormValue("step"))
	}, "Skipped")
}

// PauseRollout keeps a roll-out from starting more nodes.
func (s *Site) PauseRollout(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, s.Rollouts.Pause, "Paused")
}

// ResumeRollout continues a paused roll-out.
func (s *Site) ResumeRollout(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, s.Rollouts.Resume, "Resumed")
}

// StopRollout ends a roll-out once its active nodes are done.
func (s *Site) StopRollout(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, s.Rollouts.Stop, "Stopping")
}

// LeaveOutNode makes a roll-out skip a node.
func (s *Site) LeaveOutNode(w http.ResponseWriter, r *http.Request) error {
	return s.change(w, r, func(ctx context.Context, actor, id string) error {
		return s.Rollouts.LeaveOut(ctx, actor, id, strings.TrimSpace(r.PostFormValue("node")), r.PostFormValue("why"))
	}, "Skipped")
}

// change calls do for the operation in the request's path, and returns to its run.
func (s *Site) change(w http.ResponseWriter, r *http.Request, do func(ctx context.Context, actor, id string) error, notice string) error {
	id := r.PathValue("id")
	if err := do(r.Context(), access.Actor(r.Context()), id); err != nil {
		load, req := s.FindPage(r, cmp.Or(r.PostFormValue("back"), operationURL(id)))
		return s.RejectForm(w, req, load, err)
	}
	return s.ops.ReturnToRun(w, r, notice, id)
}

// RetryOperations retries the selected operations.
func (s *Site) RetryOperations(w http.ResponseWriter, r *http.Request) error {
	all, err := s.Operations.RetryAll(r.Context(), access.Actor(r.Context()), r.PostForm["stopped"], retryOptions(r))
	return s.ops.RespondToBulk(w, r, all, err, "Retried: ")
}

// AnswerOperations gives the selected operations their shared answer.
func (s *Site) AnswerOperations(w http.ResponseWriter, r *http.Request) error {
	all, err := s.Operations.ApproveAll(r.Context(), access.Actor(r.Context()), r.PostForm["stopped"], r.PostFormValue("shared"))
	return s.ops.RespondToBulk(w, r, all, err, "Confirmed: ")
}

func retryOptions(r *http.Request) (options operation.RetryOptions) {
	if r.PostForm.Has("sha256") {
		options.ImageSHA256 = new(strings.TrimSpace(r.PostForm.Get("sha256")))
	}
	return options
}

func firstError(all []operation.BulkResult, err error) error {
	if err != nil {
		return err
	}
	return all[0].Err
}

package operations

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// operationActionsData is what a person can do to an operation now.
type operationActionsData struct {
	Cancel, Retry bool
	Cancelling    bool // it was cancelled and tidies up
}

func actionsOf(op fleet.Operation) operationActionsData {
	cancelling := !op.State.IsFinal() && op.CurrentStep().State == fleet.Cancelled
	return operationActionsData{
		Cancel: !op.State.IsFinal() && !cancelling, Cancelling: cancelling, Retry: op.State == fleet.Failed || op.State == fleet.Cancelled,
	}
}

// CancelOperation stops an operation.
func (s *Site) CancelOperation(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	if err := s.Operations.Cancel(r.Context(), access.Actor(r.Context()), id); err != nil {
		return s.RejectForm(w, r, s.Operation, err)
	}
	return s.RedirectDone(w, r, "/operations/"+id, "Cancelled")
}

// RetryOperation continues an operation where it stopped.
func (s *Site) RetryOperation(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	if err := one(s.Operations.RetryAll(r.Context(), access.Actor(r.Context()), []string{id}, changeOfRetry(r))); err != nil {
		load, asked := s.FindPage(r, cmp.Or(r.PostFormValue("back"), "/operations/"+id))
		return s.RejectForm(w, asked, load, err)
	}
	return s.RedirectStarted(w, r, page.SafeRedirectURL(cmp.Or(r.PostFormValue("back"), "/operations/"+id)), "Tried again at "+page.FormatClock(time.Now())+" UTC")
}

// changeOfRetry reads what is to be otherwise when an operation is tried again.
func changeOfRetry(r *http.Request) (change operation.RetryOptions) {
	if r.PostForm.Has("sha256") {
		sum := strings.TrimSpace(r.PostForm.Get("sha256"))
		change.ImageSHA256 = &sum
	}
	return change
}

// SkipStep has an operation go on after the step that the page showed.
func (s *Site) SkipStep(w http.ResponseWriter, r *http.Request) error {
	id, step := r.PathValue("id"), r.PostFormValue("step")
	if err := s.Operations.SkipStep(r.Context(), access.Actor(r.Context()), id, step); err != nil {
		return s.RejectForm(w, r, s.Operation, err)
	}
	return s.RedirectDone(w, r, "/operations/"+id, "Skipped "+page.Quote(step))
}

// AnswerOperation answers the question an operation asks.
func (s *Site) AnswerOperation(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	answer := strings.TrimSpace(r.PostFormValue("answer"))
	if err := one(s.Operations.ApproveAll(r.Context(), access.Actor(r.Context()), []string{id}, answer)); err != nil {
		load, asked := s.FindPage(r, cmp.Or(r.PostFormValue("back"), "/operations/"+id))
		return s.RejectForm(w, asked, load, err)
	}
	return s.RedirectDone(w, r, page.SafeRedirectURL(cmp.Or(r.PostFormValue("back"), "/operations/"+id)), "Answered")
}

// DownloadLog hands out the log as a file.
func (s *Site) DownloadLog(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Store.Operation(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	lines, err := s.Store.OperationLog(r.Context(), op.ID, 0, 0)
	if err != nil {
		return err
	}
	var out strings.Builder
	for _, l := range lines {
		out.WriteString(l.At.UTC().Format(time.RFC3339) + " " + l.Level + " [" + l.Step + "] " + l.Text + "\n")
	}
	page.ServeDownload(w, "text/plain; charset=utf-8", op.Kind+"-"+op.ID+".log", []byte(out.String()))
	return nil
}

// restartsSum says how many restarts there were, and what they cost.
func restartsSum(all []operation.Restart) string {
	cost := 0
	for _, r := range all {
		cost += r.Cost
	}
	text := page.FormatCount(len(all), "restart")
	if cost == 0 {
		return text + "; they do not count against a limit"
	}
	return fmt.Sprintf("%s, for %d of the account's 50 resets an hour", text, cost)
}

func restartCost(r operation.Restart) string {
	if r.Cost == 0 {
		return "costs nothing"
	}
	return "costs " + page.FormatCount(r.Cost, "reset")
}

// RetryAlike takes several operations up again.
func (s *Site) RetryAlike(w http.ResponseWriter, r *http.Request) error {
	all, err := s.Operations.RetryAll(r.Context(), access.Actor(r.Context()), r.PostForm["stopped"], changeOfRetry(r))
	return s.ops.RespondToBulk(w, r, all, err, "Tried again: ")
}

// AnswerAlike gives several operations the answer that they share.
func (s *Site) AnswerAlike(w http.ResponseWriter, r *http.Request) error {
	all, err := s.Operations.ApproveAll(r.Context(), access.Actor(r.Context()), r.PostForm["stopped"], r.PostFormValue("shared"))
	return s.ops.RespondToBulk(w, r, all, err, "Answered: ")
}

// one is what became of a single operation.
func one(all []operation.BulkResult, err error) error {
	if err != nil {
		return err
	}
	return all[0].Err
}

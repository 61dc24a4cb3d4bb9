package servers

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// RetryServers retries the failed operations of the selected servers, and redirects to their run. The run also shows the
// operations that wait for an answer.
func (s *Site) RetryServers(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	ids, err := s.SelectedServerIDs(r)
	if err != nil {
		return err
	}
	latest, err := s.Store.LatestOperations(ctx, ids...)
	if err != nil {
		return err
	}

	var run []fleet.Operation
	var failed []string
	for _, id := range ids {
		switch op := latest[id]; {
		case op == nil:
		case op.State == fleet.Failed:
			run, failed = append(run, *op), append(failed, op.ID)
		case op.State == fleet.Asking:
			run = append(run, *op)
		}
	}
	if len(run) == 0 {
		err := fleet.Errorf(fleet.Invalid, "the selected servers have no failed operations").WithHint("servers that failed or need input are listed first")
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}

	results, err := s.Operations.RetryAll(ctx, access.Actor(ctx), failed, operation.RetryOptions{})
	var problems []error
	for _, result := range results {
		if result.Err != nil {
			problems = append(problems, result.Err)
		}
	}
	if err == nil && len(problems) > 0 {
		err = page.SummarizeRejections(problems, "Retried: ", len(results)-len(problems))
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}
	return s.RedirectToRun(w, r, run...)
}

package progress

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// ReturnToRun redirects to the run of the operations that a form has changed. That is the form's own page if it shows the run.
// Only the page of installs shows notice: it also lists installs that the form did not change.
func (s *Site) ReturnToRun(w http.ResponseWriter, r *http.Request, notice string, ids ...string) error {
	back := page.SafeRedirectURL(r.PostFormValue("back"))
	path, _, _ := strings.Cut(back, "?")
	if path == InstallsURL() {
		return s.RedirectStarted(w, r, back, notice)
	}
	if path == "/run" || strings.HasPrefix(path, "/operations/") {
		s.DeleteSentForm(r)
		http.Redirect(w, r, back, http.StatusSeeOther)
		return nil
	}

	ops, err := s.Store.OperationsByID(r.Context(), ids)
	if err != nil {
		return err
	}
	return s.RedirectToRun(w, r, ops...)
}

// RespondToBulk finishes a bulk retry or answer. If an operation was rejected, it returns to the form's page and says why.
func (s *Site) RespondToBulk(w http.ResponseWriter, r *http.Request, all []operation.BulkResult, err error, donePrefix string) error {
	var done []string
	var problems []error
	for _, result := range all {
		if result.Err != nil {
			problems = append(problems, result.Err)
		} else {
			done = append(done, result.ID)
		}
	}
	switch {
	case err == nil && len(problems) == 0:
		return s.ReturnToRun(w, r, donePrefix+fleet.FormatCount(len(done), "server"), done...)
	case err == nil:
		err = page.SummarizeRejections(problems, donePrefix, len(done))
	}
	load, req := s.FindPage(r, cmp.Or(r.PostFormValue("back"), "/"))
	return s.RejectForm(w, req, load, err)
}

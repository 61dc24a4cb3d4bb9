package servers

import (
	"context"
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// applyStateFilter restricts o to the servers whose displayed state matches f.
func (s *Site) applyStateFilter(ctx context.Context, f records.ServerFilter, o *store.ServerFilter) error {
	if f.State == "" {
		return nil
	}
	codes := records.CodesForStateFilter(f.State)
	if f.Missing {
		codes = append(codes, condition.Missing)
	}
	o.IncludeMissing = slices.Contains(codes, condition.Missing)
	ids, err := manage.ServerIDsInCondition(ctx, s.Store, codes...)
	o.IDs = append(ids, "") // a dummy id: an empty list would match all servers
	return err
}

// RetryServers retries the failed operations of the selected servers, then redirects to their open questions, if any.
func (s *Site) RetryServers(w http.ResponseWriter, r *http.Request) error {
	ctx, back := r.Context(), page.SafeRedirectURL("/servers?"+r.PostFormValue("of"))
	r.PostForm.Set("back", back)
	ids, err := s.selectedServerIDs(r)
	if err != nil {
		return err
	}

	latest, err := s.Store.LatestOperations(ctx, ids...)
	if err != nil {
		return err
	}
	var stopped, asking []string
	for _, id := range ids {
		switch op := latest[id]; {
		case op == nil:
		case op.State == fleet.Failed:
			stopped = append(stopped, op.ID)
		case op.State == fleet.Asking:
			asking = append(asking, op.ID)
		}
	}

	if len(stopped) == 0 && len(asking) == 0 {
		return s.RejectForm(w, r, s.LoadServersPage, fleet.Errorf(fleet.Invalid, "nothing stopped on the chosen servers").WithHint("those on which something did, or asks, come first in the table"))
	}
	if len(asking) > 0 && len(asking) <= page.MaxWizardServers {
		r.PostForm.Set("back", progress.InstallsURL(asking...))
	}

	if len(stopped) == 0 {
		return s.RedirectDone(w, r, r.PostForm.Get("back"), page.FormatCount(len(asking), "server")+" asked something")
	}
	all, err := s.Operations.RetryAll(ctx, access.Actor(ctx), stopped, operation.RetryOptions{})
	return s.ops.RespondToBulk(w, r, all, err, "Tried again: ")
}

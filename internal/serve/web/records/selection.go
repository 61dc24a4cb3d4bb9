package records

import (
	"context"
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SelectedServerIDs returns the servers named in the request or, with all=true, every server that matches the page's filter.
func (s *Site) SelectedServerIDs(r *http.Request) ([]string, error) {
	if r.Method == http.MethodPost && r.PostFormValue("all") != "true" || r.Method != http.MethodPost && r.URL.Query().Get("all") != "true" {
		return page.SelectedServers(r), nil
	}
	q, err := url.ParseQuery(r.FormValue("of"))
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "read the server filter: %w", err)
	}
	f := ParseServerFilter(q)
	f.Page = 0
	o := f.StoreFilter()
	if err := s.ApplyStateFilter(r.Context(), f, &o); err != nil {
		return nil, err
	}
	return s.Store.ServerIDs(r.Context(), o)
}

// ApplyStateFilter restricts o to the servers whose displayed state matches f.
func (s *Site) ApplyStateFilter(ctx context.Context, f ServerFilter, o *store.ServerFilter) error {
	if f.State == "" {
		return nil
	}
	return manage.FilterByCondition(ctx, s.Store, o, CodesForStateFilter(f.State))
}

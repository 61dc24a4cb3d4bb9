package installs

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// choiceData is the table of servers to choose from, before any is chosen.
type choiceData struct {
	Filter    records.ServerFilter
	Rows      []records.ServerRow // of this page
	Total     int                 // that the filter chooses
	All       int                 // whatever the filter
	Clusters  []page.Option
	Locations []page.Option
}

// choiceFew is up to how many servers need no filter.
const choiceFew = 10

// address is where a page of the table is.
func (d choiceData) address(page int) string {
	return "/install" + strings.TrimPrefix(d.Filter.PageURL(page), "/servers")
}

// allOfThem is what the box says that chooses more than those of one page.
func (d choiceData) allOfThem() string {
	if d.Total > mostInstalls {
		return fmt.Sprintf("The first %d of %d that match", mostInstalls, d.Total)
	}
	return fmt.Sprintf("All %d that match", d.Total)
}

// choiceFilterOf is what of the filter of servers can be asked for here.
func choiceFilterOf(q url.Values) records.ServerFilter {
	f := records.ParseServerFilter(q)
	return records.ServerFilter{Search: f.Search, Cluster: f.Cluster, Role: f.Role, Location: f.Location, Page: f.Page}
}

// choice reads a page of the servers that Talos can be installed on.
func (s *Site) choice(ctx context.Context, f records.ServerFilter) (d choiceData, err error) {
	d.Filter = f
	rows, err := s.freeServers(ctx, f)
	if err != nil {
		return d, err
	}
	d.Total, d.All = len(rows), len(rows)
	if len(f.Query()) > 0 {
		all, err := s.freeServers(ctx, records.ServerFilter{})
		if err != nil {
			return d, err
		}
		d.All = len(all)
	}
	d.Rows = rows[min(len(rows), (f.Page-1)*page.PerPage):min(len(rows), f.Page*page.PerPage)]
	locations, err := s.Store.ServerLocations(ctx)
	if err != nil {
		return d, err
	}
	d.Locations = page.BuildOptions([]page.Option{{Value: "", Name: "Any location"}}, locations, func(l string) page.Option { return page.Option{Value: l, Name: l} })
	d.Clusters, err = s.ClusterOptions(ctx, page.Option{Value: "", Name: "Any cluster"}, page.Option{Value: records.Unassigned, Name: "No cluster"})
	return d, err
}

// WizardChosen goes on with the servers that were ticked, or all that the filter chooses.
func (s *Site) WizardChosen(w http.ResponseWriter, r *http.Request) error {
	ids := page.SelectedServers(r)
	if r.URL.Query().Get("all") == "true" {
		q, err := url.ParseQuery(r.URL.Query().Get("of"))
		if err != nil {
			return fleet.Errorf(fleet.Invalid, "the filter of servers: %w", err)
		}
		rows, err := s.freeServers(r.Context(), choiceFilterOf(q))
		if err != nil {
			return err
		}
		ids = nil
		for _, row := range rows[:min(len(rows), mostInstalls)] {
			ids = append(ids, row.ID)
		}
	}
	if len(ids) == 0 {
		return s.RejectForm(w, r, s.WizardCluster, fleet.Errorf(fleet.Invalid, "no server was chosen").WithHint("tick the servers for Talos"))
	}
	http.Redirect(w, r, wizard{Refs: ids}.address("/install"), http.StatusSeeOther)
	return nil
}

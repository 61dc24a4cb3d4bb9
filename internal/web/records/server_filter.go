package records

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// ServerFilter is the address of the page of servers: what is chosen, in which order, which page of it.
type ServerFilter struct {
	Search, State, Cluster, Account, Role, Location, Problem, Sort string
	Missing                                                        bool
	Page                                                           int    // from 1; 0 is all of them
	Edit                                                           string // id of the server whose panel is open
}

// Unassigned is what the filter calls servers without a cluster; no id looks like it.
const Unassigned = "none"

func ServerFilterOf(q url.Values) ServerFilter {
	f := ServerFilter{
		Search: strings.TrimSpace(q.Get("search")), State: q.Get("state"), Cluster: q.Get("cluster"), Account: q.Get("account"),
		Role: q.Get("role"), Location: q.Get("location"), Problem: q.Get("problem"), Sort: q.Get("sort"), Missing: q.Get("missing") == "true", Page: 1, Edit: q.Get("edit"),
	}
	if n, err := strconv.Atoi(q.Get("page")); err == nil && n > 1 {
		f.Page = n
	}
	return f
}

func (f ServerFilter) Store() store.ServerFilter {
	o := store.ServerFilter{
		Search: f.Search, AccountID: f.Account, Role: fleet.Role(f.Role), Location: f.Location, Problem: fleet.ServerProblem(f.Problem), Sort: cmp.Or(f.Sort, "trouble"), IncludeMissing: f.Missing,
	}
	if f.Page > 0 {
		o.Limit, o.Offset = page.PerPage, (f.Page-1)*page.PerPage
	}
	if f.Cluster == Unassigned {
		o.Unassigned = true
	} else {
		o.ClusterID = f.Cluster
	}
	return o
}

// Query is what chooses servers, without the place in their list.
func (f ServerFilter) Query() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"search": f.Search, "state": f.State, "cluster": f.Cluster, "account": f.Account, "role": f.Role, "location": f.Location, "problem": f.Problem,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.Missing {
		q.Set("missing", "true")
	}
	return q
}

// Address is where the page with this filter is; what is not set is not in it.
func (f ServerFilter) Address() string {
	q := f.Query()
	for name, value := range map[string]string{"sort": f.Sort, "edit": f.Edit} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.Page > 1 {
		q.Set("page", strconv.Itoa(f.Page))
	}
	if len(q) == 0 {
		return "/servers"
	}
	return "/servers?" + q.Encode()
}

func (f ServerFilter) PageAt(n int) string {
	f.Page, f.Edit = n, ""
	return f.Address()
}

// Opening is the page with the panel of a server open; "" closes it.
func (f ServerFilter) Opening(id string) string {
	f.Edit = id
	return f.Address()
}

// Sorted is the address with another order: backwards if it is the column's already.
func (f ServerFilter) Sorted(column string) string {
	if f.Sort == column {
		column = "-" + column
	}
	f.Sort, f.Page, f.Edit = column, 1, ""
	return f.Address()
}

// Direction is what a column's header tells people who cannot see arrows.
func (f ServerFilter) Direction(column string) string {
	switch {
	case f.Sort == column:
		return "ascending"
	case f.Sort == "-"+column:
		return "descending"
	}
	return "none"
}

package records

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ServerFilter is the query of the servers page: filters, sort order and page number.
type ServerFilter struct {
	Search, State, Cluster, Account, Role, Location, Problem, Sort string
	Missing                                                        bool
	Page                                                           int // starts at 1; 0 means all rows
}

// Unassigned is the cluster filter value for servers without a cluster. It cannot collide with an id.
const Unassigned = "none"

func ParseServerFilter(q url.Values) ServerFilter {
	f := ServerFilter{
		Search: strings.TrimSpace(q.Get("search")), State: q.Get("state"), Cluster: q.Get("cluster"), Account: q.Get("account"),
		Role: q.Get("role"), Location: q.Get("location"), Problem: q.Get("problem"), Sort: q.Get("sort"), Missing: q.Get("missing") == "true", Page: 1,
	}
	if n, err := strconv.Atoi(q.Get("page")); err == nil && n > 1 {
		f.Page = n
	}
	return f
}

func (f ServerFilter) StoreFilter() store.ServerFilter {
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

// Query returns the filter parameters, without sorting and paging.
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

// URL returns the address of the filtered page. It omits unset values.
func (f ServerFilter) URL() string {
	q := f.Query()
	if f.Sort != "" {
		q.Set("sort", f.Sort)
	}
	if f.Page > 1 {
		q.Set("page", strconv.Itoa(f.Page))
	}
	if len(q) == 0 {
		return "/servers"
	}
	return "/servers?" + q.Encode()
}

func (f ServerFilter) PageURL(n int) string {
	f.Page = n
	return f.URL()
}

// SortURL returns the URL that sorts by column, descending if it is already the sort column.
func (f ServerFilter) SortURL(column string) string {
	if f.Sort == column {
		column = "-" + column
	}
	f.Sort, f.Page = column, 1
	return f.URL()
}

package clusters

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// nodeColumns are the titles of the node table. In lower case, they are the values of ?sort.
var nodeColumns = []string{"Name", "Address", "Pool", "Version", "Age", "Pods", "CPU", "Memory", "Disk"}

// overviewQuery is what the address of a cluster's Overview selects.
type overviewQuery struct {
	Path  string
	Sort  string // a "-" prefix reverses; "" puts problems first
	Page  int
	Range client.UsageRange
}

func parseOverviewQuery(r *http.Request, path string) overviewQuery {
	q := overviewQuery{Path: path, Sort: r.URL.Query().Get("sort"), Range: page.UsageRangeOf(r)}
	q.Page, _ = strconv.Atoi(r.URL.Query().Get("page"))
	if !slices.Contains(lists.Map(nodeColumns, strings.ToLower), q.column()) {
		q.Sort = ""
	}
	return q
}

func (q overviewQuery) column() string { return strings.TrimPrefix(q.Sort, "-") }

// withoutRange returns the address to which the charts add their range.
func (q overviewQuery) withoutRange() string { return q.withOrder(url.Values{}) }

// withOrder returns the address with values, the sort order and the page number.
func (q overviewQuery) withOrder(values url.Values) string {
	if q.Sort != "" {
		values.Set("sort", q.Sort)
	}
	if q.Page > 1 {
		values.Set("page", strconv.Itoa(q.Page))
	}
	return page.WithQuery(q.Path, values)
}

func (q overviewQuery) pageURL(n int) string {
	q.Page = n
	return page.UsageHistory{Range: q.Range}.Address(q.withoutRange()) + "#cluster-nodes"
}

// refreshURL queries the nodes, and keeps the view.
func (q overviewQuery) refreshURL() string {
	return page.UsageHistory{Range: q.Range}.Address(q.withOrder(url.Values{"ask": {"now"}}))
}

// sortURL sorts by column, or reverses the order. Columns of usage start with the busiest node.
func (q overviewQuery) sortURL(column string) string {
	isUsage := slices.Contains([]string{"pods", "cpu", "memory", "disk"}, column)
	if q.Sort == column || isUsage && q.column() != column {
		column = "-" + column
	}
	q.Sort = column
	return q.pageURL(1)
}

// sortedNode has the value of the sort column in text or number.
type sortedNode struct {
	id, name string
	text     string
	number   float64
}

// sortNodes returns the IDs of nodes in the order of q. Unknown values come last in both directions.
func sortNodes(nodes []store.NodeKey, q overviewQuery, f frame, pools page.Names) []string {
	var known, unknown []*sortedNode
	urgency := f.nodeUrgency()
	for _, n := range nodes {
		row := &sortedNode{id: n.ID, name: fleet.SortKey(n.Hostname)}
		switch q.column() {
		case "":
			n.Number, n.Text = new(-float64(urgency(n))), string(n.Role)
		case "name":
			n.Text = n.Hostname
		case "pool":
			n.Text = pools[n.ID]
		case "age":
			if at := cmp.Or(n.CreatedAt, f.installedAt(n.Installed)); !at.IsZero() {
				n.Number = new(-float64(at.Unix()))
			}
		}
		if n.Number == nil && n.Text == "" {
			unknown = append(unknown, row)
			continue
		}
		if n.Number != nil {
			row.number = *n.Number
		}
		row.text = fleet.SortKey(n.Text)
		known = append(known, row)
	}

	direction := 1
	if strings.HasPrefix(q.Sort, "-") {
		direction = -1
	}
	compare := func(a, b *sortedNode) int {
		byValue := cmp.Or(cmp.Compare(a.number, b.number), strings.Compare(a.text, b.text))
		return cmp.Or(direction*byValue, strings.Compare(a.name, b.name), strings.Compare(a.id, b.id))
	}
	slices.SortFunc(known, compare)
	slices.SortFunc(unknown, compare)
	return lists.Map(append(known, unknown...), func(n *sortedNode) string { return n.id })
}

// nodeUrgency returns a function that ranks a node's condition. In a large cluster, the frame has only one sample of
// the nodes whose condition follows from their state.
func (f frame) nodeUrgency() func(store.NodeKey) int {
	byID, byState := map[string]int{}, map[fleet.State]int{}
	for _, g := range f.nodes {
		byID[g.Sample.ID] = records.Urgency(f.status.ServerCondition(g.Sample).Level)
		if g.Count > 1 {
			byState[g.Sample.State] = byID[g.Sample.ID]
		}
	}
	return func(n store.NodeKey) int {
		if urgency, ok := byID[n.ID]; ok {
			return urgency
		}
		return byState[n.State]
	}
}

// installedAt returns the zero time unless the manager has installed the node for this cluster.
func (f frame) installedAt(install *fleet.InstallRecord) time.Time {
	if install == nil || install.ClusterID != f.Cluster.ID {
		return time.Time{}
	}
	return install.At
}

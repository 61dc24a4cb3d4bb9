package clusters

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// The Overview shows a line for each node of a small cluster, a square for each node of a large one, and a bar for each site of
// a huge one. Below squares and bars, only nodes that are not simply Ready get a line.
const maxTroubleLines = 8

type nodeList struct {
	ClusterID string
	Total     int
	Lines     []nodeLine
	Omitted   int         // nodes that are not simply Ready, and have no line
	States    page.Shares // nil if every node has a line
	Squares   []page.SquareGroup
	Bars      []siteBar
	Actions   []page.Action // of the cluster
}

type nodeLine struct {
	records.ServerRow
	LeadsEtcd bool
	Actions   []page.Action
}

type siteBar struct {
	Title  string
	States page.Shares
}

// nodeState is a node with its condition. In a huge cluster it stands for count equal nodes.
type nodeState struct {
	*fleet.Server
	condition.Condition
	count int
}

func (s *Site) loadNodeList(ctx context.Context, f frame) (list nodeList, err error) {
	nodes := make([]nodeState, len(f.nodes))
	for i, g := range f.nodes {
		nodes[i] = nodeState{&f.nodes[i].Sample, f.status.ServerCondition(g.Sample), g.Count}
	}
	slices.SortFunc(nodes, compareNodes)

	list = nodeList{ClusterID: f.Cluster.ID, Total: f.header.Row.Size(), Actions: f.header.Actions}
	listed := filterByLevel(nodes, page.Broken, page.Attention, page.Working)
	if list.Total <= page.MaxNodeRows {
		listed = append(listed, filterByLevel(nodes, page.Ok, "")...)
	} else {
		notReady := countStates(listed).Total()
		listed = listed[:min(len(listed), maxTroubleLines)]
		list.Omitted, list.States = notReady-len(listed), countStates(nodes)
		list.Squares, list.Bars = drawSites(nodes, list.Total)
	}
	list.Lines, err = s.loadNodeLines(ctx, f, listed)
	return list, err
}

// compareNodes orders control planes first, and then by name.
func compareNodes(a, b nodeState) int {
	return cmp.Or(cmp.Compare(a.Assignment.Role, b.Assignment.Role), fleet.CompareNames(a.Hostname(), b.Hostname()))
}

// filterByLevel returns the nodes that have one of the levels, in the order of the levels.
func filterByLevel(nodes []nodeState, levels ...condition.Level) (matches []nodeState) {
	for _, level := range levels {
		for _, n := range nodes {
			if n.Level == level {
				matches = append(matches, n)
			}
		}
	}
	return matches
}

func countStates(nodes []nodeState) page.Shares {
	var states page.Shares
	for _, n := range nodes {
		states.Add(page.Share{Tone: n.Level, Label: condition.Label(n.Word), Count: n.count})
	}
	return states.Sorted()
}

// drawSites groups nodes by site. It returns squares, or bars if there are too many nodes.
func drawSites(nodes []nodeState, total int) (squares []page.SquareGroup, bars []siteBar) {
	bySite := map[string][]nodeState{}
	for _, n := range nodes {
		site := records.SiteOf(n.Location)
		bySite[site] = append(bySite[site], n)
	}

	for _, site := range slices.SortedFunc(maps.Keys(bySite), fleet.CompareNames) {
		states := countStates(bySite[site])
		title := site + ", " + fleet.FormatCount(states.Total(), "node")
		if total > page.MaxSquares {
			bars = append(bars, siteBar{Title: title, States: states})
			continue
		}
		group := page.SquareGroup{Name: title}
		for _, n := range bySite[site] {
			group.Squares = append(group.Squares, page.Square{
				Href: "/servers/" + n.ID, Title: n.Hostname() + ": " + condition.Label(n.Word),
				Tone: n.Level, ControlPlane: n.Assignment.Role == fleet.ControlPlane,
			})
		}
		squares = append(squares, group)
	}
	return squares, bars
}

func (s *Site) loadNodeLines(ctx context.Context, f frame, nodes []nodeState) ([]nodeLine, error) {
	ids := lists.Map(nodes, func(n nodeState) string { return n.ID })
	servers, err := s.loadServers(ctx, ids)
	if err != nil {
		return nil, err
	}

	health := f.Cluster.Health
	lines := make([]nodeLine, len(servers))
	for i, row := range records.ServerRows(servers, nil, f.status) {
		subject := page.Subject{Server: &servers[i], Cordoned: f.status.IsCordoned(row.ID), InRescue: !row.RescueSince.IsZero(), Busy: f.status.IsBusy(row.ID)}
		lines[i] = nodeLine{
			ServerRow: row, LeadsEtcd: health.Etcd.OK && health.Leader() == servers[i].Hostname(),
			Actions: slices.DeleteFunc(page.Actions(ctx, subject), func(a page.Action) bool { return !a.Common }),
		}
	}
	return lines, nil
}

// loadServers reads complete records, except for their facts, in the order of ids.
func (s *Site) loadServers(ctx context.Context, ids []string) ([]fleet.Server, error) {
	if len(ids) == 0 {
		return nil, nil // an empty filter matches all servers
	}
	servers, err := s.Store.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
	slices.SortFunc(servers, func(a, b fleet.Server) int { return slices.Index(ids, a.ID) - slices.Index(ids, b.ID) })
	return servers, err
}

func (l nodeLine) name() string { return cmp.Or(l.Hostname, l.Name) }

func (l nodeLine) role() string {
	if l.LeadsEtcd {
		return page.RoleTitle(l.Role) + ", etcd leader"
	}
	return page.RoleTitle(l.Role)
}

// hardware returns the product and the location: "AX42 · FSN1-DC14".
func (l nodeLine) hardware() string {
	return page.JoinNonEmpty(l.Product, page.FormatLocation(l.Location))
}

package clusters

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// nodesPerPage is below page.PerPage, because a row with its bars and its menu takes 2 kB.
const nodesPerPage = 25

type nodeList struct {
	Query   overviewQuery
	Total   int
	Lines   []nodeLine
	States  page.Shares
	Actions []page.Action // of the cluster
}

type nodeLine struct {
	records.ServerRow
	Pool              string
	Talos, Kubernetes string
	JoinedAt          time.Time
	Usage             client.Usage
	LeadsEtcd         bool
	Actions           []page.Action
}

// loadNodeList sorts all nodes, and reads those of one page. pools has the pool names by server ID.
func (s *Site) loadNodeList(
	ctx context.Context, f frame, q overviewQuery, pools page.Names, sampledAt time.Time,
) (nodeList, error) {
	version := f.Cluster.ID + q.column() + sampledAt.String() // samples do not count as changes
	keys, err := s.nodeKeys.GetKeyed(ctx, s.Store, version, time.Minute, func(ctx context.Context) ([]store.NodeKey, error) {
		return s.Store.NodeKeys(ctx, f.Cluster.ID, q.column())
	})
	if err != nil {
		return nodeList{}, err
	}
	q.Page = max(1, min(q.Page, (len(keys)+nodesPerPage-1)/nodesPerPage))
	ids := sortNodes(keys, q, f, pools)[(q.Page-1)*nodesPerPage : min(q.Page*nodesPerPage, len(keys))]

	list := nodeList{Query: q, Total: len(keys), Actions: f.header.Actions}
	for _, g := range f.nodes {
		c := f.status.ServerCondition(g.Sample)
		list.States.Add(page.Share{Tone: c.Level, Label: condition.Label(c.Word), Count: g.Count})
	}
	list.Lines, err = s.loadNodeLines(ctx, f, ids, pools)
	return list, err
}

func (s *Site) loadNodeLines(ctx context.Context, f frame, ids []string, pools page.Names) ([]nodeLine, error) {
	servers, err := s.loadServers(ctx, ids)
	if err != nil {
		return nil, err
	}
	usages, err := s.Store.NodeUsages(ctx, f.Cluster.ID, ids...)
	if err != nil {
		return nil, err
	}

	created, err := s.Store.NodeCreationTimes(ctx, f.Cluster.ID, ids)
	if err != nil {
		return nil, err
	}
	health := f.Cluster.Health
	lines := make([]nodeLine, len(servers))
	for i, row := range records.ServerRows(servers, nil, f.status) {
		v := &servers[i]
		subject := page.Subject{
			Server: v, Cordoned: f.status.IsCordoned(v.ID), InRescue: !row.RescueSince.IsZero(), Busy: f.status.IsBusy(v.ID),
		}
		lines[i] = nodeLine{
			ServerRow: row, Pool: pools[v.ID], Talos: v.TalosVersion, Kubernetes: v.KubernetesVersion, Usage: usages[v.ID],
			JoinedAt:  cmp.Or(created[v.ID], f.installedAt(&v.Installed)),
			LeadsEtcd: health.Etcd.OK && health.Leader() == v.Hostname(),
			Actions:   slices.DeleteFunc(page.Actions(ctx, subject), func(a page.Action) bool { return !a.Common }),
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

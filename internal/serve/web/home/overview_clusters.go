package home

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	maxClusterLines = 12 // in a larger fleet, a healthy cluster shows only its name, usage and cost
	maxClusterNames = 60
	maxSquares      = 12 // a larger cluster shows a bar
)

// clusterSummary is one cluster on the first page.
type clusterSummary struct {
	ID, Name string
	Status   page.Status
	Since    time.Time // zero if unknown
	Health   string    // "API answers, etcd 3 of 3"
	Shares   page.Shares
	Squares  []page.Square // nil if Shares are shown instead

	Talos, Kubernetes records.Version // set by newClusterList
	Strip             records.Strip   // set by addStrips
	Usage             client.Usage    // set by addUsageAndCost
	Cost              client.CostSum

	cluster                fleet.Cluster
	controlPlanes, workers readyCount
	hasRun                 bool // a node is Ready, or was
	isStale                bool
}

type readyCount struct{ ready, all int }

// clusterList is the card of clusters.
type clusterList struct {
	Lines   []clusterSummary
	Healthy []clusterSummary // shown in brief
	Omitted int
	Cost    *client.CostSum // of the fleet; nil for users without a global role
}

// loadClusterSummaries returns the most urgent cluster first.
func (s *Site) loadClusterSummaries(ctx context.Context, clusters []fleet.Cluster, causes []condition.Cause) ([]clusterSummary, error) {
	status, err := manage.LoadFleetStatus(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	smallCluster := maxSquares
	if len(clusters) > maxClusterLines+maxClusterNames { // single nodes would add up to thousands
		smallCluster = 0
	}
	groups, err := s.nodeGroups.Get(ctx, s.Store, serverScanMaxAge, func(ctx context.Context) ([]store.NodeGroup, error) {
		return s.Store.NodeGroups(ctx, "", smallCluster)
	})
	if err != nil {
		return nil, err
	}

	byCluster := records.GroupByCluster(groups)
	all := make([]clusterSummary, len(clusters))
	for i, c := range clusters {
		all[i] = summarizeCluster(c, byCluster[c.ID], status)
		all[i].applyCauses(causes)
		if all[i].Shares.Total() <= smallCluster {
			all[i].Squares = nodeSquares(byCluster[c.ID], status)
		}
	}

	slices.SortFunc(all, func(a, b clusterSummary) int {
		return cmp.Or(cmp.Compare(records.Urgency(b.Status.Tone), records.Urgency(a.Status.Tone)), fleet.CompareNames(a.Name, b.Name))
	})
	return all, nil
}

func summarizeCluster(c fleet.Cluster, groups []store.NodeGroup, status manage.FleetStatus) clusterSummary {
	sum := clusterSummary{ID: c.ID, Name: c.Name, Health: describeHealth(c.Health), cluster: c}
	for _, g := range groups {
		cond := status.ServerCondition(g.Sample)
		filter := records.ServerFilter{Cluster: c.ID, State: string(cond.Code)}
		sum.Shares.Add(page.Share{Tone: cond.Level, Count: g.Count, Label: condition.Label(cond.Word), Href: filter.URL()})

		count := &sum.workers
		if g.Sample.Assignment.Role == fleet.ControlPlane {
			count = &sum.controlPlanes
		}
		count.all += g.Count
		if g.Sample.State == fleet.Ready && cond.Code != condition.NotReady {
			count.ready += g.Count
		}
		sum.hasRun = sum.hasRun || g.Sample.State == fleet.Ready || g.Sample.State == fleet.Unhealthy
	}
	sum.Shares = sum.Shares.Sorted()

	cond := status.GroupedClusterCondition(c, groups)
	sum.Status, sum.Since = page.Status{Tone: cond.Level, Label: condition.Label(cond.Word), Word: cond.Word}, cond.Since
	if (cond.Code == condition.NoQuorum || cond.Code == condition.NoAPI) && c.Health.API.OK { // its health lags behind its faults
		sum.Health = ""
	}
	if reason := status.Freshness(c.ID).StaleReason; reason != "" {
		sum.Health, sum.isStale = fleet.Capitalize(reason), true
	}
	return sum
}

// applyCauses makes the status agree with the cluster's first card. causes are sorted worst first.
func (sum *clusterSummary) applyCauses(causes []condition.Cause) {
	i := slices.IndexFunc(causes, func(c condition.Cause) bool {
		isApproval := c.Kind == condition.KindQuestion && sum.Status.Tone == page.Ok // other prompts change the tone
		return c.ClusterID == sum.ID && !c.IsCapacityWarning() && !isApproval
	})
	if i < 0 {
		return
	}
	if sum.Status.Tone == page.Ok {
		sum.Status.Label, sum.Since = fleet.Capitalize(causes[i].Impact), time.Time{}
	}
	sum.Status.Tone = causes[i].Level
}

// nodeSquares returns control planes first. Each group must be a single server.
func nodeSquares(groups []store.NodeGroup, status manage.FleetStatus) []page.Square {
	slices.SortFunc(groups, func(a, b store.NodeGroup) int {
		return cmp.Or(cmp.Compare(a.Sample.Assignment.Role, b.Sample.Assignment.Role), fleet.CompareNames(a.Sample.Name, b.Sample.Name))
	})
	var squares []page.Square
	for _, g := range groups {
		v, cond := g.Sample, status.ServerCondition(g.Sample)
		squares = append(squares, page.Square{
			Href: "/servers/" + v.ID, Title: v.Name + ": " + condition.Label(cond.Word),
			Tone: cond.Level, ControlPlane: v.Assignment.Role == fleet.ControlPlane,
		})
	}
	return squares
}

// describeHealth says what is known about the Kubernetes API and etcd.
func describeHealth(h fleet.ClusterHealth) string {
	if !h.API.Known() {
		return ""
	}
	api := "API reachable"
	if !h.API.OK {
		api = "API unreachable"
	} else if h.Endpoint.Failing() {
		api = "kubectl cannot connect"
	}
	running, voters := h.CountVoters()
	if voters == 0 || h.Talos.Known() && !h.Talos.OK { // only Talos can tell which members run
		return api
	}
	return fmt.Sprintf("%s, etcd %d of %d", api, running, voters)
}

// newClusterList selects the clusters to show and looks up their versions. all must be sorted by urgency.
func (s *Site) newClusterList(ctx context.Context, all []clusterSummary) (list clusterList) {
	for _, c := range all {
		shown, limit := &list.Lines, maxClusterLines
		if len(all) > maxClusterLines && c.Status.Tone == page.Ok {
			shown, limit = &list.Healthy, maxClusterNames
		}
		if len(*shown) == limit {
			list.Omitted++
			continue
		}
		c.Talos, c.Kubernetes = s.ClusterVersions(ctx, c.cluster)
		*shown = append(*shown, c)
	}
	return list
}

func (s *Site) addStrips(ctx context.Context, lines []clusterSummary) error {
	since := map[string]time.Time{}
	for _, c := range lines {
		since[c.ID] = c.cluster.BootstrappedAt
	}
	strips, err := s.LoadStrips(ctx, since)
	for i := range lines {
		lines[i].Strip = strips[lines[i].ID]
	}
	return err
}

func (s *Site) addUsageAndCost(ctx context.Context, list *clusterList) error {
	usages, err := s.Store.ClusterUsages(ctx)
	if err != nil {
		return err
	}
	costs, err := s.Manager.Costs(ctx)
	if err != nil {
		return err
	}
	for _, shown := range [][]clusterSummary{list.Lines, list.Healthy} {
		for i, c := range shown {
			shown[i].Usage, shown[i].Cost = usages[c.ID].Usage, costs.Of(c.ID).Monthly
		}
	}
	if costs.Fleet != nil {
		list.Cost = &costs.Fleet.Monthly
	}
	return nil
}

// countServers returns the number of servers in the clusters.
func countServers(clusters []clusterSummary) (n int) {
	for _, c := range clusters {
		n += c.Shares.Total()
	}
	return n
}

func clusterSheet(all []clusterSummary) page.Sheet {
	sheet := page.Sheet{
		Name: "overview", Title: "clusters",
		Columns: []string{"cluster", "state", "control_planes", "control_planes_ready", "workers", "workers_ready", "talos", "kubernetes", "servers"},
	}
	for _, c := range all {
		sheet.Rows = append(sheet.Rows, []string{
			c.Name, c.Status.Word, strconv.Itoa(c.controlPlanes.all), strconv.Itoa(c.controlPlanes.ready), strconv.Itoa(c.workers.all),
			strconv.Itoa(c.workers.ready), c.cluster.TalosVersion, c.cluster.KubernetesVersion, strconv.Itoa(c.Shares.Total()),
		})
	}
	return sheet
}

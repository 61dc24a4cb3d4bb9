package home

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// overviewData is the first page: what there is, what runs, what needs a person.
type overviewData struct {
	Clusters []clusterCapacity
	Needs    []need
	Ways     map[string]needWay // by the address of the need
	Untried  bool               // nobody has tried the machine configs since the records changed
	Active   []progress.OperationRow
	More     int                    // active operations that are not in Active
	Course   progress.BatchProgress // of many installs, which are not in Active
	Changed  []records.EventRow     // last
	Counts   []tally
	Free     capacity
	Map      fleetMap
	Guide    guide

	standing manage.FleetStatus
}

// tally is a number with where to look at what it counts.
type tally struct {
	Name, Href string
	Number     int
	Status     page.Tone // "" for a number that needs no judgement
}

// capacity is what servers have together.
type capacity struct {
	Servers, Unknown int // Unknown were never looked at
	Cores            int
	Memory, Disks    int64
}

func (c *capacity) add(v store.ServerBrief) {
	c.Servers++
	if !v.HasFacts {
		c.Unknown++
	}
	c.Cores, c.Memory, c.Disks = c.Cores+v.Cores, c.Memory+v.MemoryBytes, c.Disks+v.DiskBytes
}

// clusterCapacity is a cluster with what its servers have.
type clusterCapacity struct {
	records.ClusterRow
	capacity
	Lost []lostNode // the one that is lost longest first
}

// lostNode is a node that was Ready and is not any more.
type lostNode struct {
	ID, Name string
	Status   page.Status
	Since    time.Time
}

func lostNodes(nodes []fleet.Server, standing manage.FleetStatus) (lost []lostNode) {
	for _, v := range nodes {
		if is := standing.ServerCondition(v); is.Code == condition.NotReady {
			lost = append(lost, lostNode{v.ID, v.Hostname(), page.ConditionStatus(is), is.Since})
		}
	}
	slices.SortStableFunc(lost, func(a, b lostNode) int { return a.Since.Compare(b.Since) })
	return lost
}

const (
	overviewActive = 10 // operations on the first page
	overviewNeeds  = 20 // things of each kind that need a person
	overviewEvents = 8
)

// Overview is the first page.
func (s *Site) Overview(r *http.Request) (page.View, error) {
	d, err := s.overviewData(r)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Overview", Section: "/", Address: "/",
		Body: func([]fleet.LogLine) templ.Component { return overviewPage(d) },
		Parts: []page.Part{
			page.NewPart("overview-guide", d.Guide, guideCard),
			{ID: "overview-clusters", Key: page.HashKey(d.Clusters), Component: vitalsCard(d)},
			{ID: "overview-needs", Key: page.HashKey([]any{d.Needs, d.Ways, d.Untried}), Component: needsCard(d)},
			{ID: "overview-active", Key: page.HashKey([]any{d.Active, d.More, d.Course}), Component: activeCard(d)},
			page.NewPart("overview-lately", d.Changed, changedCard),
			page.NewPart("overview-counts", d.Counts, countsCard),
			{ID: "overview-capacity", Key: page.HashKey([]any{d.Clusters, d.Free}), Component: capacityCard(d)},
			page.NewPart("overview-map", d.Map, mapCard),
		},
		ReloadOn: page.MatchTables("servers", "clusters", "accounts", "configs", "layers", "budgets", "events"),
		Sheet:    func() (page.Sheet, error) { return d.sheet(), nil },
		Commands: []page.Command{
			{Label: "List the clusters", CLI: "cluster list", API: "GET /api/v1/clusters"},
			{Label: "List what runs", CLI: "operation list --state active", API: "GET /api/v1/operations?state=pending,running,waiting,asking"},
			{Label: "List the free servers", CLI: "server list --unassigned", API: "GET /api/v1/servers?unassigned=true"},
			{Label: "Try the machine configs of all servers, against what the nodes run", CLI: "plan --running", API: `POST /api/v1/plan {"running": true}`},
		},
	}, nil
}

func (s *Site) overviewData(r *http.Request) (d overviewData, err error) {
	ctx := r.Context()
	briefs, err := s.Store.ServerBriefs(ctx)
	if err != nil {
		return d, err
	}

	existing, err := s.Store.Clusters(ctx)
	if err != nil {
		return d, err
	}
	accounts, err := s.Store.Accounts(ctx)
	if err != nil {
		return d, err
	}

	if d.standing, err = s.LoadStanding(ctx); err != nil {
		return d, err
	}
	d.Counts = tallies(briefs, d.standing)
	d.Clusters, d.Free = capacities(briefs, existing, d.standing)
	d.Map = fleetMapOf(briefs, existing, d.standing)

	if err := s.changedLast(ctx, &d); err != nil {
		return d, err
	}
	if d.Guide, err = s.guideOf(r, briefs, existing, accounts); err != nil {
		return d, err
	}

	if err := s.needs(r, &d, briefs, accounts); err != nil {
		return d, err
	}
	return d, s.active(ctx, &d)
}

// changedLast reads what people and the manager changed last. That machines fetch their configs changes nothing.
func (s *Site) changedLast(ctx context.Context, d *overviewData) error {
	last, err := s.Store.Events(ctx, store.EventFilter{Limit: 10 * overviewEvents})
	if err != nil {
		return err
	}
	last = slices.DeleteFunc(last, func(e fleet.Event) bool { return e.Actor == "machine" })
	d.Changed, err = s.EventRows(ctx, last[:min(len(last), overviewEvents)])
	return err
}

// tallies counts servers by how they do. The numbers add up to that of all.
func tallies(briefs []store.ServerBrief, standing manage.FleetStatus) []tally {
	all := []tally{{Name: "Servers", Href: "/servers"}}
	at := map[condition.Code]int{}
	for _, o := range records.StateOptions()[1:] {
		code := condition.Code(o.Value)
		at[code] = len(all)
		all = append(all, tally{Name: o.Name, Href: records.ServerFilter{State: o.Value}.URL()})
	}
	for _, v := range briefs {
		if v.Missing {
			continue
		}
		is := standing.ServerCondition(v.Server())
		t := &all[at[is.Code]]
		t.Number, t.Status = t.Number+1, is.Level
		all[0].Number++
	}
	return all
}

// capacities are the clusters with what their servers have, and what the servers in none have.
func capacities(briefs []store.ServerBrief, existing []fleet.Cluster, standing manage.FleetStatus) (all []clusterCapacity, free capacity) {
	nodes, sums := map[string][]fleet.Server{}, map[string]*capacity{"": &free}
	for _, c := range existing {
		sums[c.ID] = &capacity{}
	}
	for _, v := range briefs {
		sum, known := sums[v.ClusterID]
		if !known || v.ClusterID == "" && v.Missing {
			continue
		}
		sum.add(v)
		if v.ClusterID != "" {
			nodes[v.ClusterID] = append(nodes[v.ClusterID], v.Server())
		}
	}
	for _, c := range existing {
		all = append(all, clusterCapacity{records.NewClusterRow(c, nodes[c.ID], standing), *sums[c.ID], lostNodes(nodes[c.ID], standing)})
	}
	slices.SortFunc(all, func(a, b clusterCapacity) int { return records.CompareByUrgency(a.ClusterRow, b.ClusterRow) })
	return all, free
}

// active reads what runs.
func (s *Site) active(ctx context.Context, d *overviewData) error {
	all, err := s.Store.Operations(ctx, store.OperationFilter{Active: true})
	if err != nil {
		return err
	}
	if d.Course, err = s.ops.CurrentBatchProgress(ctx); err != nil {
		return err
	}
	all = d.Course.OmitBatchInstalls(all)
	if d.More = max(0, len(all)-overviewActive); d.More > 0 {
		all = all[:overviewActive]
	}
	d.Active, err = s.ops.OperationRows(ctx, all, page.Names{})
	return err
}

// Sheet is the table of clusters, with the free servers at its end.
func (d overviewData) sheet() page.Sheet {
	out := page.Sheet{Name: "overview", Columns: []string{"cluster", "state", "control_planes", "control_planes_ready", "workers", "workers_ready", "talos", "kubernetes", "servers", "servers_never_looked_at", "cores", "memory_bytes", "disk_bytes"}}
	sums := func(c capacity) []string {
		return []string{strconv.Itoa(c.Servers), strconv.Itoa(c.Unknown), strconv.Itoa(c.Cores), strconv.FormatInt(c.Memory, 10), strconv.FormatInt(c.Disks, 10)}
	}
	for _, c := range d.Clusters {
		out.Rows = append(out.Rows, append([]string{
			c.Name, c.Status.Label, strconv.Itoa(c.ControlPlanes), strconv.Itoa(c.ReadyControlPlanes), strconv.Itoa(c.Workers), strconv.Itoa(c.ReadyWorkers), c.Talos, c.Kubernetes,
		}, sums(c.capacity)...))
	}
	out.Rows = append(out.Rows, append([]string{"", "Free", "", "", "", "", "", ""}, sums(d.Free)...))
	return out
}

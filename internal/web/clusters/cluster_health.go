package clusters

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

const (
	healthFor    = 7 * 24 * time.Hour // that the page looks back
	healthLines  = 100
	justBefore   = 30 * time.Minute // what changed then may be the reason
	beforeLines  = 4
	mostTroubles = 50 // shown, the urgent first
)

// healthData is the page that a person opens when something is wrong.
type healthData struct {
	Row      records.ClusterRow
	Troubles []troubleRow // there now
	More     int          // of them that are not shown
	Happened []happened
}

// troubleRow is something that is wrong, with what changed just before it began.
type troubleRow struct {
	fleet.Fault
	Before []happened
}

func (t troubleRow) tone() page.Tone {
	if t.Urgent {
		return page.Broken
	}
	return page.Attention
}

// happened is a line of what happened to a cluster.
type happened struct {
	At   time.Time
	By   string // who did it
	Text string
	Href string
	Tone page.Tone // of a trouble that begins or ends; "" for what was done
}

// ClusterHealth is the page of what is wrong with a cluster, since when, and what changed before.
func (s *Site) ClusterHealth(r *http.Request) (page.View, error) {
	ctx, now := r.Context(), time.Now()
	b, err := s.clusterBase(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	done, err := s.doneTo(ctx, b, now.Add(-healthFor))
	if err != nil {
		return page.View{}, err
	}
	troubles, err := s.Store.Faults(ctx, b.Cluster.ID, now.Add(-healthFor))
	if err != nil {
		return page.View{}, err
	}

	d := healthData{Row: b.Row, Happened: done}
	for _, t := range troubles {
		if t.Until.IsZero() {
			d.Troubles = append(d.Troubles, troubleRow{t, before(done, t.Since)})
		} else {
			d.Happened = append(d.Happened, happened{At: t.Until, Text: said(t), Tone: page.Ok})
		}
		row := troubleRow{Fault: t}
		d.Happened = append(d.Happened, happened{At: t.Since, Text: said(t), Tone: row.tone()})
	}
	d.More = max(0, len(d.Troubles)-mostTroubles)
	d.Troubles = d.Troubles[:len(d.Troubles)-d.More]
	slices.SortStableFunc(d.Happened, func(a, b happened) int { return b.At.Compare(a.At) })
	d.Happened = d.Happened[:min(len(d.Happened), healthLines)]

	v := clusterView(b, "/health")
	v.ReloadOn = page.MatchTables("clusters", "servers", "operations")
	v.Body = func([]fleet.LogLine) templ.Component { return healthTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-troubles", Key: page.HashKey([]any{d.Troubles, d.More}), Component: troublesCard(d)},
		page.NewPart("cluster-happened", d.Happened, happenedCard),
	}
	at := "/api/v1/clusters/" + b.Row.Name
	v.Commands = []page.Command{
		{Label: "List what was not well", CLI: "cluster health " + b.Row.Name + " --since 24h", API: "GET " + at + "/troubles?since=TIME"},
		{Label: "Ask the nodes now", CLI: "cluster health " + b.Row.Name, API: "GET " + at + "/health"},
	}
	return v, nil
}

// before are the last lines that were done before a moment, the newest first.
func before(done []happened, at time.Time) (out []happened) {
	for _, h := range done {
		if h.At.After(at) || at.Sub(h.At) > justBefore {
			continue
		}
		if out = append(out, h); len(out) == beforeLines {
			break
		}
	}
	return out
}

// doneTo lists what people and operations did to a cluster and its servers, the newest first.
func (s *Site) doneTo(ctx context.Context, b clusterBase, since time.Time) (out []happened, err error) {
	events, err := s.Store.EventsOfCluster(ctx, b.Cluster.ID, since, healthLines)
	if err != nil {
		return nil, err
	}
	rows, err := s.EventRows(ctx, events)
	if err != nil {
		return nil, err
	}
	for _, e := range rows {
		out = append(out, happened{At: e.At, By: e.Actor, Text: page.Capitalize(e.Text), Href: e.Href})
	}

	operations, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: b.Cluster.ID, Limit: healthLines})
	if err != nil {
		return nil, err
	}
	known := page.Names{}
	for _, v := range b.Nodes {
		known[v.ID] = v.Name
	}
	ops, err := s.ops.OperationRows(ctx, operations, known)
	if err != nil {
		return nil, err
	}
	for _, o := range ops {
		if o.Created.After(since) {
			out = append(out, happened{At: o.Created, By: o.Actor, Text: operationLine(o), Href: "/operations/" + o.ID})
		}
	}
	slices.SortStableFunc(out, func(a, b happened) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Text, b.Text)) })
	return out, nil
}

func operationLine(o progress.OperationRow) string { return o.Title() + ": " + o.Status.Label }

// said is a trouble as a sentence begins; etcd is always written like this.
func said(t fleet.Fault) string {
	if t.Node == "" && t.Check == fleet.FaultEtcd {
		return t.String()
	}
	return page.Capitalize(t.String())
}

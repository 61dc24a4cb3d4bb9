package clusters

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

const (
	historyPeriod  = 30 * 24 * time.Hour
	historyEntries = 100
	// historySurplus is how many more records are read than shown, because routine ones are dropped afterwards.
	historySurplus = 60
)

// historyEntry is an operation, a change or a fault.
type historyEntry struct {
	At     time.Time
	Actor  string // "" for a fault
	Text   string
	Href   string
	Status page.Status // of an operation or a fault
}

// LoadHistoryPage loads the tab that lists a cluster's operations, changes and faults.
func (s *Site) LoadHistoryPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	entries, err := s.loadChanges(ctx, f.Cluster, historyEntries)
	if err != nil {
		return page.View{}, err
	}
	faults, err := s.Store.Faults(ctx, f.Cluster.ID, time.Now().Add(-historyPeriod))
	if err != nil {
		return page.View{}, err
	}
	for _, fault := range faults {
		entries = append(entries, faultEntry(fault))
	}
	entries = newestEntries(entries, historyEntries)

	card := historyCard(f.Cluster.ID, entries)
	v := f.view("/history", card, page.Part{ID: "cluster-history", Key: page.HashKey(entries), Component: card})
	v.ReloadOn = reloadOn("events")
	name := f.Cluster.Name
	v.Commands = []page.Command{{Label: "List its past faults", CLI: "cluster health " + name + " --since 24h", API: "GET /api/v1/clusters/" + name + "/troubles?since=TIME"}}
	return v, nil
}

// loadChanges returns the newest operations and changes of a cluster and its servers within historyPeriod. A roll-out is one entry.
func (s *Site) loadChanges(ctx context.Context, c fleet.Cluster, limit int) ([]historyEntry, error) {
	since := time.Now().Add(-historyPeriod)
	events, err := s.Store.Events(ctx, store.EventFilter{ClusterID: c.ID, Since: since, Limit: limit + historySurplus})
	if err != nil {
		return nil, err
	}
	events = slices.DeleteFunc(events, func(e fleet.Event) bool { return !condition.IsOwnChange(e) })
	eventRows, err := s.EventRows(ctx, events[:min(len(events), limit)])
	if err != nil {
		return nil, err
	}

	ops, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, TopLevel: true, Limit: limit + historySurplus})
	if err != nil {
		return nil, err
	}
	ops = slices.DeleteFunc(ops, func(op fleet.Operation) bool { return op.CreatedAt.Before(since) || isRoutineOperation(op) })
	opRows, err := s.ops.OperationRows(ctx, ops[:min(len(ops), limit)], nil)

	var entries []historyEntry
	for _, e := range eventRows {
		entry := historyEntry{At: e.At, Actor: e.Actor, Text: e.Text, Href: e.FilterURL}
		if e.Name == "" || !strings.HasPrefix(e.Text, e.Name) {
			entry.Text = page.Capitalize(e.Text)
		}
		entries = append(entries, entry)
	}
	for _, op := range opRows {
		entries = append(entries, operationEntry(op))
	}
	return newestEntries(entries, limit), err
}

// isRoutineOperation reports whether op ran by a schedule and changed nothing, like a backup. Scheduled upgrades are not routine.
func isRoutineOperation(op fleet.Operation) bool {
	return op.Actor == fleet.PolicyActor && op.State == fleet.Succeeded && op.Kind != verb.UpgradeCluster.Kind
}

func operationEntry(op progress.OperationRow) historyEntry {
	v := verb.ByKind(op.Kind)
	entry := historyEntry{At: op.Created, Actor: op.Actor, Text: v.Title, Href: "/operations/" + op.ID, Status: page.Status{Tone: op.Status.Tone, Label: op.Status.Label}}
	switch {
	case op.Server != "" && v.HandWritten: // it has no heading of its own
		entry.Text = op.Title()
	case op.Server != "":
		entry.Text = v.Heading(op.Server)
	}
	return entry
}

func faultEntry(f fleet.Fault) historyEntry {
	entry := historyEntry{At: f.Since, Text: f.String(), Status: page.Status{Tone: page.Attention, Label: "Not over"}}
	if f.Node != "" {
		entry.Text = f.Node + ": " + f.Reason
	}
	if f.ServerID != "" {
		entry.Href = "/servers/" + f.ServerID
	}
	switch {
	case !f.Until.IsZero():
		entry.Status = page.Status{Tone: page.Ok, Label: "Over after " + page.FormatDuration(f.Until.Sub(f.Since))}
	case f.Urgent:
		entry.Status.Tone = page.Broken
	}
	return entry
}

func newestEntries(entries []historyEntry, limit int) []historyEntry {
	slices.SortStableFunc(entries, func(a, b historyEntry) int { return b.At.Compare(a.At) })
	return entries[:min(len(entries), limit)]
}

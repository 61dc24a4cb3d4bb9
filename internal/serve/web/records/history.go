package records

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// RecentChanges is the length of the list "Changed last".
	RecentChanges = 4
	// historySurplus is how many more records are read than shown, because routine ones are dropped afterwards.
	historySurplus = 60
)

// HistoryFilter selects the history of a server, of a cluster and its servers, or, without either, of the whole fleet.
type HistoryFilter struct {
	ClusterID, ServerID string
	From, Until         time.Time // the last 30 days if zero
	WithFaults          bool
	Summarize           bool // the faults: see summarizeFaults
	Limit               int
}

// HistoryEntry is an operation, a change or a fault.
type HistoryEntry struct {
	At         time.Time
	Actor      string // "" for a fault
	Text, Href string
	Status     page.Status // of an operation or a fault
}

// LoadHistory returns the newest entries that f selects. A roll-out is one entry, except in the history of a server.
func (s *Site) LoadHistory(ctx context.Context, f HistoryFilter) (all []HistoryEntry, err error) {
	f.From = cmp.Or(f.From, time.Now().Add(-stripDays*day))
	for _, load := range []func(context.Context, HistoryFilter) ([]HistoryEntry, error){s.loadOperationEntries, s.loadEventEntries, s.loadFaultEntries} {
		entries, err := load(ctx, f)
		if err != nil {
			return nil, err
		}
		all = append(all, entries...)
	}
	all = slices.DeleteFunc(all, func(e HistoryEntry) bool { return e.At.Before(f.From) || !f.Until.IsZero() && !e.At.Before(f.Until) })
	slices.SortStableFunc(all, func(a, b HistoryEntry) int { return b.At.Compare(a.At) })
	return all[:min(len(all), f.Limit)], nil
}

func (s *Site) loadOperationEntries(ctx context.Context, f HistoryFilter) (entries []HistoryEntry, err error) {
	filter := store.OperationFilter{ServerID: f.ServerID, CreatedBefore: f.Until, Limit: f.Limit + historySurplus}
	if f.ServerID == "" {
		filter.ClusterID, filter.TopLevel = f.ClusterID, true
	}
	ops, err := s.Store.Operations(ctx, filter)
	if err != nil {
		return nil, err
	}
	ops = slices.DeleteFunc(ops, func(op fleet.Operation) bool { // scheduled backups, and the upkeep of firewalls
		return op.State == fleet.Succeeded && (op.Actor == fleet.PolicyActor && verb.ByKind(op.Kind).ReadOnly || op.Actor == firewalls.Actor)
	})
	ops = ops[:min(len(ops), f.Limit)]

	var serverIDs []string
	for _, op := range ops {
		serverIDs = append(serverIDs, op.ServerID)
	}
	servers, err := s.ServerNames(ctx, serverIDs)
	if err != nil {
		return nil, err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	for _, op := range ops {
		title, err := s.LoadOperationTitle(ctx, op.ID, op.Kind, servers[op.ServerID], clusters[op.ClusterID])
		if err != nil {
			return nil, err
		}
		status := page.OperationStatus(op)
		entries = append(entries, HistoryEntry{op.CreatedAt, op.Actor, title, page.RunURL(op), page.Status{Tone: status.Tone, Label: status.Label}})
	}
	return entries, nil
}

func (s *Site) loadEventEntries(ctx context.Context, f HistoryFilter) (entries []HistoryEntry, err error) {
	filter := store.EventFilter{TargetID: f.ServerID, Since: f.From, Until: f.Until, Limit: f.Limit + historySurplus}
	if f.ServerID == "" {
		filter.ClusterID = f.ClusterID
	}
	events, err := s.Store.Events(ctx, filter)
	if err != nil {
		return nil, err
	}
	events = slices.DeleteFunc(events, func(e fleet.Event) bool { return !condition.IsOwnChange(e) })
	rows, err := s.EventRows(ctx, events[:min(len(events), f.Limit)])
	for _, row := range rows {
		entry := HistoryEntry{At: row.At, Actor: row.Actor, Text: row.Text, Href: row.FilterURL}
		if row.Name == "" || !strings.HasPrefix(row.Text, row.Name) {
			entry.Text = fleet.Capitalize(row.Text)
		}
		entries = append(entries, entry)
	}
	return entries, err
}

func (s *Site) loadFaultEntries(ctx context.Context, f HistoryFilter) (entries []HistoryEntry, err error) {
	if !f.WithFaults || f.ClusterID == "" {
		return nil, nil
	}
	faults, err := s.Store.Faults(ctx, f.ClusterID, f.From)
	faults = slices.DeleteFunc(faults, func(fault fleet.Fault) bool {
		isTooLate := !f.Until.IsZero() && !fault.Since.Before(f.Until)
		return isTooLate || f.ServerID != "" && f.ServerID != fault.ServerID
	})
	if f.Summarize {
		faults = summarizeFaults(faults)
	}
	for _, fault := range faults {
		entries = append(entries, faultEntry(fault))
	}
	return entries, err
}

func faultEntry(f fleet.Fault) HistoryEntry {
	entry := HistoryEntry{At: f.Since, Text: f.String(), Status: page.Status{Tone: page.Attention, Label: "Ongoing"}}
	if f.Node != "" {
		entry.Text = f.Node + ": " + f.Reason
	}
	if f.ServerID != "" {
		entry.Href = "/servers/" + f.ServerID
	}
	switch {
	case !f.Until.IsZero():
		entry.Status = page.Status{Tone: page.Ok, Label: "Resolved after " + fleet.FormatDuration(f.Until.Sub(f.Since))}
	case f.Urgent:
		entry.Status.Tone = page.Broken
	}
	return entry
}

// ChangesPart returns the card "Changed last". allURL leads to the whole history.
func ChangesPart(entries []HistoryEntry, allURL string) page.Part {
	return page.Part{ID: "changes", Key: page.HashKey(entries), Component: changesCard(entries, allURL)}
}

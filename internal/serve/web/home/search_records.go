package home

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	maxSearchedOperations = 200
	minSerialLength       = 4
	idLength              = 20
	maxServersWithLastRun = 3 // a search that finds more servers omits their last operations
)

// addServers adds the servers that match text as in the list of servers, or else by UUID or serial number, and returns them.
func (s *Site) addServers(ctx context.Context, d *searchData, text string, status manage.FleetStatus) ([]fleet.Server, error) {
	filter := store.ServerFilter{Search: text, WithoutFacts: true, IncludeMissing: true, Limit: maxHits}
	found, err := s.Store.Servers(ctx, filter)
	total := len(found)
	if err == nil && total == maxHits {
		total, err = s.Store.CountServers(ctx, filter)
	}
	if err == nil {
		found, err = s.putMatchesFirst(ctx, found, text)
	}
	if err == nil && len(found) == 0 {
		found, err = s.findByHardware(ctx, text)
	}
	if err != nil || len(found) == 0 {
		return nil, err
	}

	clusters, err := s.ClusterNames(ctx)
	group := hitGroup{Name: "Servers"}
	for _, row := range records.ServerRows(found, clusters, status) {
		detail := page.JoinNonEmpty(row.Hostname, row.Address, row.Cluster, page.FormatLocation(row.Location))
		group.Hits = append(group.Hits, hit{Icon: "server", Title: row.Name, Detail: detail, Href: "/servers/" + row.ID, Status: row.Status})
	}
	if total > len(found) {
		group.More = page.Option{Value: records.ServerFilter{Search: text, Missing: true, Page: 1}.URL(), Name: "All " + fleet.FormatCount(total, "matching server")}
	}
	if found[0].Matches(text) {
		d.Groups = slices.Insert(d.Groups, 0, group)
	} else {
		d.Groups = append(d.Groups, group)
	}
	return found, err
}

// putMatchesFirst prepends the servers that ref means, even if the search or its limit left them out.
func (s *Site) putMatchesFirst(ctx context.Context, found []fleet.Server, ref string) ([]fleet.Server, error) {
	all, err := s.Store.MatchServers(ctx, "", ref)
	for _, v := range found {
		if !slices.ContainsFunc(all, func(match fleet.Server) bool { return match.ID == v.ID }) {
			all = append(all, v)
		}
	}
	return all[:min(len(all), maxHits)], err
}

// findByHardware returns the servers with this UUID or serial number.
func (s *Site) findByHardware(ctx context.Context, text string) ([]fleet.Server, error) {
	if len(text) < minSerialLength || strings.Contains(text, " ") {
		return nil, nil
	}
	all, err := s.Store.ServersByUUID(ctx, text)
	if err != nil || len(all) > 0 {
		return all, err
	}
	return s.Store.ServersBySerial(ctx, text, maxHits)
}

// addNamedRecords adds the accounts, clusters, configs and schematics whose names contain text.
func (s *Site) addNamedRecords(ctx context.Context, d *searchData, text string) error {
	all, err := s.Store.SearchByName(ctx, text, 3*maxHits)
	for _, n := range all {
		switch n.Kind {
		case "account":
			d.add("Providers", allowedHits(ctx, []hit{{Icon: "account", Title: n.Name, Detail: page.AccountTitle(fleet.Provider(n.Detail)), Href: "/accounts"}})...)
		case "cluster":
			d.add("Clusters", hit{Icon: "cluster", Title: n.Name, Detail: n.Detail, Href: "/clusters/" + n.ID})
		case "config":
			d.add("Configs", hit{Icon: "config", Title: n.Name, Href: "/configs/" + n.ID})
		case "schematic":
			d.add("Schematics", hit{Icon: "schematic", Title: n.Name, Href: "/schematics/" + n.ID})
		}
	}
	return err
}

// addOperations adds the unfinished operations that match, the operation whose ID is the query, and the last operation of each
// of a few servers.
func (s *Site) addOperations(ctx context.Context, d *searchData, q query, servers []fleet.Server) error {
	active, err := s.Store.Operations(ctx, store.OperationFilter{Active: true, Limit: maxSearchedOperations})
	if err != nil {
		return err
	}
	found, err := s.operationHits(ctx, active)
	if err != nil {
		return err
	}
	found = q.filter(found)

	related, err := s.findRelatedOperations(ctx, q.text, servers)
	if err != nil {
		return err
	}
	more, err := s.operationHits(ctx, related)
	for _, h := range more {
		if !slices.Contains(found, h) {
			found = append(found, h)
		}
	}
	d.add("Operations", found[:min(len(found), maxHits)]...)
	return err
}

func (s *Site) findRelatedOperations(ctx context.Context, text string, servers []fleet.Server) (all []fleet.Operation, err error) {
	if len(text) == idLength {
		op, err := s.Store.Operation(ctx, strings.ToLower(text))
		if err == nil {
			all = append(all, op)
		} else if fleet.KindOf(err) != fleet.NotFound {
			return nil, err
		}
	}
	if len(servers) > maxServersWithLastRun {
		return all, nil
	}
	for _, v := range servers {
		last, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: v.ID, Limit: 1})
		if err != nil {
			return nil, err
		}
		all = append(all, last...)
	}
	return all, nil
}

func (s *Site) operationHits(ctx context.Context, ops []fleet.Operation) (hits []hit, err error) {
	rows, err := s.ops.OperationRows(ctx, ops, page.Names{})
	for _, row := range rows {
		hits = append(hits, hit{Icon: "operation", Title: row.Title(), Detail: fleet.Capitalize(row.Status.Detail), Href: "/operations/" + row.ID, Status: row.Status})
	}
	return hits, err
}

package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ServerBrief is the part of a server that totals over thousands of servers need: identity, assignment, state and hardware.
type ServerBrief struct {
	ID, AccountID, Name string
	Provider            fleet.Provider
	Product, Location   string
	State               fleet.State
	StateSince          time.Time // zero: not known
	StateReason         string    // what is wrong, while it is fleet.Unhealthy
	Cancelled, Missing  bool
	MissingAt           time.Time
	Hostname            string // of its node
	ClusterID           string
	Role                fleet.Role
	Draft               bool // its assignment is a draft
	Cores               int
	MemoryBytes         int64
	DiskBytes           int64 // of all its disks
}

// Server converts the brief to a partially filled fleet.Server.
func (b ServerBrief) Server() fleet.Server {
	return fleet.Server{
		ID: b.ID, AccountID: b.AccountID, Name: b.Name, Provider: b.Provider, Product: b.Product, Location: b.Location, Cancelled: b.Cancelled, MissingAt: b.MissingAt,
		State: b.State, StateSince: b.StateSince, StateReason: b.StateReason,
		Assignment: fleet.Assignment{ClusterID: b.ClusterID, Role: b.Role, Hostname: b.Hostname, Draft: b.Draft},
	}
}

func briefColumns(v *ServerBrief) columns {
	return columns{
		{"id", &v.ID},
		{"account_id", &v.AccountID},
		{"name", &v.Name},
		{"provider", &v.Provider},
		{"product", &v.Product},
		{"location", &v.Location},
		{"state", &v.State},
		{stateSinceSQL, timeAdapter{&v.StateSince}},
		{stateReasonSQL, &v.StateReason},
		{"cancelled", &v.Cancelled},
		{"missing_at <> 0", &v.Missing},
		{"missing_at", timeAdapter{&v.MissingAt}},
		{"CASE WHEN hostname = '' THEN name ELSE hostname END", &v.Hostname},
		{"cluster_id", nullStringAdapter{&v.ClusterID}},
		{"role", &v.Role},
		{"draft", &v.Draft},
		{"cores", &v.Cores},
		{"memory_bytes", &v.MemoryBytes},
		{"disk_bytes", &v.DiskBytes},
	}
}

// ServerBriefs lists all servers, including missing ones, sorted by name.
func (s *Store) ServerBriefs(ctx context.Context) ([]ServerBrief, error) {
	all, err := selectAll(ctx, s.reader, briefColumns, `servers ORDER BY `+s.sortKeySQL("name")+`, id`)
	return all, s.wrapError("list server summaries", err)
}

// Names returns the names of all accounts, clusters, configs, schematics and vSwitches, by ID. IDs are unique across kinds of records.
func (s *Store) Names(ctx context.Context) (map[string]string, error) {
	return s.queryNames(ctx, "records", `
		SELECT id, name FROM accounts UNION ALL SELECT id, name FROM clusters UNION ALL SELECT id, name FROM configs
		UNION ALL SELECT id, name FROM schematics UNION ALL SELECT id, name FROM vswitches`)
}

// ServerLocations lists the distinct locations of all servers.
func (s *Store) ServerLocations(ctx context.Context) ([]string, error) {
	all, err := queryAll(ctx, s.reader, scanText, `SELECT location FROM servers WHERE location <> '' GROUP BY location ORDER BY `+s.sortKeySQL("location"))
	return all, s.wrapError("list the locations of servers", err)
}

// LatestOperations returns the newest operation of each server, without its steps, keyed by server ID.
func (s *Store) LatestOperations(ctx context.Context, serverIDs ...string) (map[string]*fleet.Operation, error) {
	latest := map[string]*fleet.Operation{}
	if len(serverIDs) == 0 {
		return latest, nil
	}
	f := filter{}
	whereIDIn(&f, "server_id", serverIDs)
	f.and(isLatestSQL)
	all, err := selectAll(ctx, s.reader, operationColumns, `operations`+f.where(), f.args...)
	for i := range all {
		latest[all[i].ServerID] = &all[i]
	}
	return latest, s.wrapError("read the newest operations of servers", err)
}

package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ServerBrief has what sums over thousands of servers need: identity, assignment, state and hardware.
type ServerBrief struct {
	ID, AccountID, Name string
	Provider            fleet.Provider
	Product, Location   string
	State               fleet.State
	StateSince          time.Time // zero: not known
	StateWhy            string    // what is wrong with its node, while it is fleet.Unhealthy
	Cancelled, Missing  bool
	MissingAt           time.Time
	Hostname            string // of its node
	ClusterID           string
	Role                fleet.Role
	Draft               bool   // its assignment is a draft
	UUID                string // that its Talos goes by: the board's, or the one that META gives; "" before the first look
	Looked              bool   // it told what it has
	Differs             int    // fields of the machine config that its node runs, from the settings
	DiffersSince        time.Time
	AtReboot            fleet.PendingReboot // settings that its node does not follow before its next boot
	Cores               int
	MemoryBytes         int64
	DiskBytes           int64 // of all its disks
}

// Server is the record as far as the brief has it.
func (b ServerBrief) Server() fleet.Server {
	return fleet.Server{
		ID: b.ID, AccountID: b.AccountID, Name: b.Name, Provider: b.Provider, Product: b.Product, Location: b.Location, Cancelled: b.Cancelled, MissingAt: b.MissingAt,
		State: b.State, StateSince: b.StateSince, StateReason: b.StateWhy,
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
		{stateSince, moment{&v.StateSince}},
		{stateWhy, &v.StateWhy},
		{"cancelled", &v.Cancelled},
		{"missing_at <> 0", &v.Missing},
		{"missing_at", moment{&v.MissingAt}},
		{"CASE WHEN hostname = '' THEN name ELSE hostname END", &v.Hostname},
		{"cluster_id", optional{&v.ClusterID}},
		{"role", &v.Role},
		{"draft", &v.Draft},
		{goesBy, &v.UUID},
		{"facts <> ''", &v.Looked},
		{"cores", &v.Cores},
		{"memory_bytes", &v.MemoryBytes},
		{"disk_bytes", &v.DiskBytes},
		{ifNode("differs", "0"), &v.Differs},
		{"differs_since", moment{&v.DiffersSince}},
		{ifNode("waits", "''"), document{&v.AtReboot}},
	}
}

// ServerBriefs reads all servers in brief, those that are missing too, by name.
func (s *Store) ServerBriefs(ctx context.Context) ([]ServerBrief, error) {
	all, err := selectAll(ctx, s.reader, briefColumns, `servers ORDER BY `+s.byName("name")+`, id`)
	return all, s.explain("list servers in brief", err)
}

// Names reads what accounts, clusters, configs, schematics and vSwitches are called, by id. Ids of different kinds of records
// never meet.
func (s *Store) Names(ctx context.Context) (map[string]string, error) {
	type named struct{ id, name string }
	all, err := list(ctx, s.reader, func(r row) (n named, err error) { return n, r.Scan(&n.id, &n.name) }, `
		SELECT id, name FROM accounts UNION ALL SELECT id, name FROM clusters UNION ALL SELECT id, name FROM configs
		UNION ALL SELECT id, name FROM schematics UNION ALL SELECT id, name FROM vswitches`)
	names := make(map[string]string, len(all))
	for _, n := range all {
		names[n.id] = n.name
	}
	return names, s.explain("read names", err)
}

// ServerLocations lists where servers are.
func (s *Store) ServerLocations(ctx context.Context) ([]string, error) {
	all, err := list(ctx, s.reader, scanName, `SELECT location FROM servers WHERE location <> '' GROUP BY location ORDER BY `+s.byName("location"))
	return all, s.explain("list the locations of servers", err)
}

// LatestOperations reads the newest operation of each of these servers, without its steps, by the server's id.
func (s *Store) LatestOperations(ctx context.Context, servers ...string) (map[string]*fleet.Operation, error) {
	latest := map[string]*fleet.Operation{}
	if len(servers) == 0 {
		return latest, nil
	}
	f := filter{}
	among(&f, "server_id", servers)
	f.and(nothingNewer)
	all, err := selectAll(ctx, s.reader, operationColumns, `operations`+f.where(), f.args...)
	for i := range all {
		latest[all[i].ServerID] = &all[i]
	}
	return latest, s.explain("read the newest operations of servers", err)
}

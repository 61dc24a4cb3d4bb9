package records

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type ServerRow struct {
	ID, Name, Hostname     string // Hostname is set only if it differs from Name
	Status                 page.Status
	Since                  time.Time // start of the status; zero if unknown
	OperationID            string    // the running, asking or failed operation
	Cordoned               bool      // Ready, but accepts no new pods
	Power                  fleet.Power
	RescueSince            time.Time // when it booted the rescue system, if that was the last action
	Provider               fleet.Provider
	Product, Location      string
	Address                string
	ClusterID, Cluster     string
	Role                   fleet.Role
	PrivateIP, VSwitch     string
	Config                 string // the server's own config
	Cancelled              bool   // at the provider
	Account, ProviderID    string
	Seen                   time.Time
	Cores                  int
	MemoryBytes, DiskBytes int64
	UUID                   string
}

// ServerRows builds the table rows of servers, including their status.
func ServerRows(all []fleet.Server, clusters page.Names, standing manage.FleetStatus) []ServerRow {
	rows := make([]ServerRow, 0, len(all))
	for _, v := range all {
		cond := standing.ServerCondition(v)
		row := ServerRow{
			ID: v.ID, Name: v.Name, Status: page.ConditionStatus(cond), Since: cond.Since, Power: v.Power, Provider: v.Provider, Product: v.Product,
			Location: v.Location, Address: v.Address(), ClusterID: v.Assignment.ClusterID, Role: v.Assignment.Role, PrivateIP: v.Assignment.PrivateIP,
			Cancelled: v.Cancelled, ProviderID: v.ProviderID, Seen: v.SeenAt.UTC(), Cores: v.Facts.Cores, MemoryBytes: v.Facts.MemoryBytes, UUID: v.NodeUUID(),
		}
		for _, disk := range v.Facts.Disks {
			row.DiskBytes += disk.SizeBytes
		}
		if row.ClusterID != "" {
			row.Cluster = clusters[row.ClusterID]
		}
		if v.Hostname() != v.Name {
			row.Hostname = v.Hostname()
		}
		if op := standing.LatestOperation(v.ID); op != nil && (!op.State.IsFinal() || op.State == fleet.Failed) {
			row.OperationID = op.ID
		}
		row.Cordoned = cond.Code == condition.Ready && standing.IsCordoned(v.ID)
		if cond.Code == condition.InRescue {
			row.RescueSince = cond.Since
		}
		rows = append(rows, row)
	}

	return rows
}

// ServerSubject returns a server with the facts that decide which actions apply to it.
func ServerSubject(v *fleet.Server, status manage.FleetStatus) page.Subject {
	op := status.LatestOperation(v.ID)
	return page.Subject{Server: v, Cordoned: status.IsCordoned(v.ID), Busy: status.IsBusy(v.ID), InRescue: op != nil && verb.LeftInRescue(*op)}
}

func ServerIDs(servers []fleet.Server) (ids []string) {
	for i := range servers {
		ids = append(ids, servers[i].ID)
	}
	return ids
}

func RowElementID(row ServerRow) string { return "server-" + row.ID }

// CodesForStateFilter returns the conditions that a state filter matches. It also accepts the record states that URLs of earlier
// releases used.
func CodesForStateFilter(state string) []condition.Code {
	switch fleet.State(state) {
	case fleet.Known:
		return []condition.Code{condition.Free, condition.NotInstalled}
	case fleet.Installing:
		return []condition.Code{condition.Busy}
	case fleet.Configured:
		return []condition.Code{condition.Joining}
	case fleet.Unhealthy:
		return []condition.Code{condition.NotReady}
	case fleet.Broken:
		return []condition.Code{condition.Stopped}
	}
	return []condition.Code{condition.Code(state)}
}

// StateFilterLabel returns the label of a state filter, e.g. "Free or not installed".
func StateFilterLabel(state string) string {
	var words []string
	for _, code := range CodesForStateFilter(state) {
		if i := slices.IndexFunc(StateOptions(), func(o page.Option) bool { return o.Value == string(code) }); i > 0 {
			words = append(words, StateOptions()[i].Name)
		}
	}
	if len(words) == 2 {
		return words[0] + " or " + strings.ToLower(words[1])
	}
	return cmp.Or(strings.Join(words, ""), state)
}

package records

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// ServerRow is one server in a table.
type ServerRow struct {
	ID, Name, Hostname string // Hostname only where it differs
	Status             page.Status
	Since              time.Time // of the status; zero: not known
	OperationID        string    // that has it now, or that it waits for a person with
	Cordoned           bool      // its node is Ready, and takes no new pods
	Power              fleet.Power
	Rescue             time.Time // when it was booted into the rescue system, if nothing else was done since
	Provider           fleet.Provider
	Product, Location  string
	Address            string
	ClusterID, Cluster string
	Role               fleet.Role
	PrivateIP, VSwitch string
	Config             string // its own
	Cancelled          bool   // at its provider
	Account, Number    string // Number is the provider's
	Seen               time.Time
	Cores              int
	Memory, Disks      int64
	UUID               string
}

// ServerRows are servers with how they do.
func ServerRows(all []fleet.Server, clusters page.Names, standing manage.FleetStatus) []ServerRow {
	rows := make([]ServerRow, 0, len(all))
	for _, v := range all {
		is := standing.ServerCondition(v)
		row := ServerRow{
			ID: v.ID, Name: v.Name, Status: page.ConditionStatus(is), Since: is.Since, Power: v.Power, Provider: v.Provider, Product: v.Product,
			Location: v.Location, Address: v.Address(), ClusterID: v.Assignment.ClusterID, Role: v.Assignment.Role, PrivateIP: v.Assignment.PrivateIP,
			Cancelled: v.Cancelled, Number: v.ProviderID, Seen: v.SeenAt.UTC(), Cores: v.Facts.Cores, Memory: v.Facts.MemoryBytes, UUID: v.NodeUUID(),
		}
		for _, disk := range v.Facts.Disks {
			row.Disks += disk.SizeBytes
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
		row.Cordoned = is.Code == condition.Ready && standing.IsCordoned(v.ID)
		if is.Code == condition.InRescue {
			row.Rescue = is.Since
		}
		rows = append(rows, row)
	}

	return rows
}

func RowID(row ServerRow) string { return "server-" + row.ID }

// CodesOf are the conditions that the address of a filter means. Addresses of earlier releases name the records' own states.
func CodesOf(state string) []condition.Code {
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

// StateWord is what a filter's state is called: "Free or not installed".
func StateWord(state string) string {
	var words []string
	for _, code := range CodesOf(state) {
		if i := slices.IndexFunc(StateOptions(), func(o page.Option) bool { return o.Value == string(code) }); i > 0 {
			words = append(words, StateOptions()[i].Name)
		}
	}
	if len(words) == 2 {
		return words[0] + " or " + strings.ToLower(words[1])
	}
	return cmp.Or(strings.Join(words, ""), state)
}

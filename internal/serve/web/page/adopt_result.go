package page

import (
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AdoptResult is the outcome of taking over a cluster. Imported lists the settings taken into the records, and Differences the
// settings that nodes run differently from the records. It holds no secrets.
type AdoptResult struct {
	Nodes            []AdoptedNode `json:"Nodes"`
	Queried          bool          `json:"Asked"`           // the servers were queried, not just a file read
	DryRun           bool          `json:"Tried,omitempty"` // nothing was written
	UnreachableCount int           `json:"Silent"`
	Imported         []string      `json:"Over"`
	Differences      []string      `json:"Left"`
}

type AdoptedNode struct {
	ID       string     `json:"ID"`
	Name     string     `json:"Name"`
	Hostname string     `json:"Hostname"`
	Talos    string     `json:"Talos"`
	Role     fleet.Role `json:"Role"`
	Problem  string     `json:"Problem"`
	Hint     string     `json:"Hint"`
}

// Heading returns a one-line summary of the result.
func (a AdoptResult) Heading() string {
	adopted := 0
	for _, n := range a.Nodes {
		if n.Problem == "" {
			adopted++
		}
	}
	switch {
	case !a.Queried:
		return "Machine config import"
	case a.DryRun:
		return "Not adopted yet"
	case len(a.Nodes) == 0:
		return fmt.Sprintf("No nodes of this cluster found on %s", fleet.FormatCount(a.UnreachableCount, "server"))
	}
	return "Adopted " + fleet.FormatCount(adopted, "node")
}

package page

import (
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Adopted is what became of taking over. It holds no secrets.
type Adopted struct {
	Nodes  []AdoptedNode `json:"Nodes"`
	Asked  bool          `json:"Asked"`           // servers were asked, not only a file read
	Tried  bool          `json:"Tried,omitempty"` // nothing was written
	Silent int           `json:"Silent"`
	Over   []string      `json:"Over"`
	Left   []string      `json:"Left"`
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

// Heading says in a line what became of it.
func (a Adopted) Heading() string {
	taken := 0
	for _, n := range a.Nodes {
		if n.Problem == "" {
			taken++
		}
	}
	switch {
	case !a.Asked:
		return "What its machine config says"
	case a.Tried:
		return "Not taken over yet"
	case len(a.Nodes) == 0:
		return fmt.Sprintf("None of %s runs as a node of this cluster", Count(a.Silent, "server"))
	}
	return "Taken over: " + Count(taken, "node")
}

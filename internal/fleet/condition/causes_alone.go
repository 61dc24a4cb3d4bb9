package condition

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// aloneIDPrefix begins the ID of a cause that reports a person who went on without a second one.
const aloneIDPrefix = "alone/"

// AloneRun is the event of a person who went on without a second one, with the cluster of its operation.
type AloneRun struct {
	fleet.Event
	ClusterID string
}

// aloneCause tells everybody of a run. It leaves the cluster's condition as it is.
func (s *Snapshot) aloneCause(run AloneRun) Cause {
	c := Cause{
		ID: aloneIDPrefix + run.ID, Kind: KindAlone, Level: Attention, OperationID: run.TargetID, Began: run.At,
		Impact: "had a break-glass override", Fact: run.Text, Meaning: "It is flagged in the audit log. This notice expires after a day.",
		Remedies: []Remedy{showOperation(run.TargetID, "View operation")},
	}
	for _, cluster := range s.Clusters {
		if cluster.ID == run.ClusterID {
			c.ClusterID, c.Cluster = cluster.ID, cluster.Name
		}
	}
	c.raise(c.ID, true)
	return c
}

// IsNews reports whether the cause with this ID reports something that has happened. Unlike a problem, it has no end to announce.
func IsNews(id string) bool { return strings.HasPrefix(id, aloneIDPrefix) }

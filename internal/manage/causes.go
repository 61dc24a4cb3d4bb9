package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LoadCauses returns the causes of a cluster, or of the whole fleet if clusterID is "", the worst first. It reads only records.
func LoadCauses(ctx context.Context, s *store.Store, clusterID string) ([]condition.Cause, error) {
	faults, err := s.Faults(ctx, clusterID, time.Time{})
	if err != nil || len(faults) == 0 {
		return nil, err
	}
	names, err := s.ClusterNames(ctx)
	var all []condition.Cause
	for _, f := range faults {
		c := condition.Cause{
			ID: f.ID, Level: condition.Attention, ClusterID: f.ClusterID, Cluster: names[f.ClusterID], ServerIDs: f.SourceServerIDs(),
			Impact: "has a fault", Fact: f.String(), Since: f.Since,
		}
		for _, r := range f.Hint.Remedies {
			c.Remedies = append(c.Remedies, condition.Remedy{Remedy: r, Label: r.Action})
		}
		all = append(all, c)
	}
	return all, err
}

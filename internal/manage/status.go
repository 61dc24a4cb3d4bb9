package manage

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// FleetStatus is a snapshot of the operations that still affect the condition of a server or cluster, and of the open faults.
// The API, the web pages and the CLI all derive conditions from it, so they agree.
type FleetStatus struct {
	servers       map[string]*fleet.Operation
	clusters      map[string][]fleet.Operation
	faults        map[string][]fleet.Fault
	cordonedSince map[string]time.Time // by server ID
}

// LoadFleetStatus reads the current status. The result is small, because a healthy server has no entry.
func LoadFleetStatus(ctx context.Context, s *store.Store) (FleetStatus, error) {
	out := FleetStatus{map[string]*fleet.Operation{}, map[string][]fleet.Operation{}, map[string][]fleet.Fault{}, map[string]time.Time{}}
	faults, err := s.Faults(ctx, "", time.Time{})
	if err != nil {
		return out, err
	}
	for _, t := range faults {
		out.faults[t.ClusterID] = append(out.faults[t.ClusterID], t)
		if t.Check == fleet.FaultCordon {
			out.cordonedSince[t.ServerID] = t.Since
		}
	}
	all, err := s.Operations(ctx, store.OperationFilter{Latest: true, StillRelevant: true})
	for i, op := range all {
		if op.ServerID != "" {
			out.servers[op.ServerID] = &all[i]
		} else {
			out.clusters[op.ClusterID] = append(out.clusters[op.ClusterID], op)
		}
	}
	return out, err
}

// LatestOperation returns the server's newest operation, or nil if none is still relevant.
func (s FleetStatus) LatestOperation(serverID string) *fleet.Operation { return s.servers[serverID] }

// IsBusy reports whether the server has an unfinished operation.
func (s FleetStatus) IsBusy(serverID string) bool {
	op := s.servers[serverID]
	return op != nil && !op.State.IsFinal()
}

func (s FleetStatus) ServerCondition(v fleet.Server) condition.Condition {
	cond := condition.OfServer(v, s.servers[v.ID])
	if since, cordoned := s.cordonedSince[v.ID]; cordoned {
		return cond.WithCordon(since)
	}
	return cond
}

// IsCordoned reports whether the server's node is known to be cordoned.
func (s FleetStatus) IsCordoned(serverID string) bool {
	_, cordoned := s.cordonedSince[serverID]
	return cordoned
}

// ClusterCondition returns the condition of a cluster with the given nodes.
func (s FleetStatus) ClusterCondition(c fleet.Cluster, nodes []fleet.Server) condition.Cluster {
	all := make([]condition.Node, len(nodes))
	for i, v := range nodes {
		all[i] = condition.Node{Name: v.Hostname(), Role: v.Assignment.Role, State: v.State, Condition: s.ServerCondition(v)}
	}
	return condition.OfCluster(c, all, s.clusters[c.ID]...).WithFaults(s.faults[c.ID])
}

// Faults returns a cluster's open faults, urgent ones first.
func (s FleetStatus) Faults(clusterID string) []fleet.Fault { return s.faults[clusterID] }

func (s FleetStatus) HasUrgentFault(clusterID string) bool {
	all := s.faults[clusterID]
	return len(all) > 0 && all[0].Urgent
}

// ServerIDsInCondition returns the IDs of the servers whose condition has one of the codes.
func ServerIDsInCondition(ctx context.Context, s *store.Store, codes ...condition.Code) ([]string, error) {
	status, err := LoadFleetStatus(ctx, s)
	if err != nil {
		return nil, err
	}
	all, err := s.ServerBriefs(ctx)
	ids := []string{}
	for _, v := range all {
		if slices.Contains(codes, status.ServerCondition(v.Server()).Code) {
			ids = append(ids, v.ID)
		}
	}
	return ids, err
}

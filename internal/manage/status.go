package manage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// FleetStatus is a snapshot of the operations that still affect the condition of a server or cluster, and of the causes.
// The API, the web pages and the CLI all derive conditions from it, so they agree.
type FleetStatus struct {
	at            time.Time
	servers       map[string]*fleet.Operation
	clusters      map[string][]fleet.Operation
	cordonedSince map[string]time.Time       // by server ID
	offSince      map[string]time.Time       // by server ID
	freshness     map[string]store.Freshness // by cluster ID

	causes func() map[string][]condition.Cause // by cluster ID; derived on first use, because only clusters need them
}

// LoadFleetStatus reads the current status. The result is small, because a healthy server has no entry.
func LoadFleetStatus(ctx context.Context, s *store.Store) (FleetStatus, error) {
	snapshot, err := loadSnapshot(ctx, s, "")
	if err != nil {
		return FleetStatus{}, err
	}
	out := FleetStatus{
		at: snapshot.Now, servers: map[string]*fleet.Operation{}, clusters: map[string][]fleet.Operation{},
		cordonedSince: map[string]time.Time{}, offSince: snapshot.OffSince(),
	}
	out.causes = sync.OnceValue(func() map[string][]condition.Cause {
		byCluster := map[string][]condition.Cause{}
		for _, c := range condition.Causes(snapshot) {
			byCluster[c.ClusterID] = append(byCluster[c.ClusterID], c)
		}
		return byCluster
	})
	for _, f := range snapshot.Faults {
		if f.Check == fleet.FaultCordon {
			out.cordonedSince[f.ServerID] = f.Since
		}
	}

	if out.freshness, err = s.Freshness(ctx); err != nil {
		return out, err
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

// Freshness returns the age of a cluster's stored state.
func (s FleetStatus) Freshness(clusterID string) store.Freshness { return s.freshness[clusterID] }

func (s FleetStatus) ServerCondition(v fleet.Server) condition.Condition {
	if f := s.freshness[v.Assignment.ClusterID]; v.IsNode() {
		return s.lastServerCondition(v).AsStale(f.StaleReason, f.CheckedAt)
	}
	return s.lastServerCondition(v)
}

func (s FleetStatus) lastServerCondition(v fleet.Server) condition.Condition {
	cond := condition.OfServer(s.withPower(v), s.servers[v.ID])
	if since, cordoned := s.cordonedSince[v.ID]; cordoned {
		return cond.WithCordon(since)
	}
	return cond
}

// withPower returns v as Unhealthy and off if its node is known to be off. Its state may lag, and summaries of servers lack the power.
func (s FleetStatus) withPower(v fleet.Server) fleet.Server {
	if since, off := s.offSince[v.ID]; off && v.IsNode() {
		v.State, v.StateSince, v.Power = fleet.Unhealthy, since, fleet.PowerOff
	}
	return v
}

// IsCordoned reports whether the server's node is known to be cordoned.
func (s FleetStatus) IsCordoned(serverID string) bool {
	_, cordoned := s.cordonedSince[serverID]
	return cordoned
}

// ClusterCondition returns the condition of a cluster with the given nodes.
func (s FleetStatus) ClusterCondition(c fleet.Cluster, nodes []fleet.Server) condition.Cluster {
	all := lists.Map(nodes, func(v fleet.Server) condition.Node { return s.conditionNode(v, 0) })
	return s.clusterCondition(c, all, s.clusters[c.ID])
}

// GroupedClusterCondition is like ClusterCondition for nodes that the store has grouped. It ignores
// pending approvals, which would hide the health in the console. API clients rely on the code that they cause.
func (s FleetStatus) GroupedClusterCondition(c fleet.Cluster, groups []store.NodeGroup) condition.Cluster {
	all := make([]condition.Node, len(groups))
	for i, g := range groups {
		all[i] = s.conditionNode(g.Sample, g.Count-1)
		if op := s.servers[g.Sample.ID]; op != nil && verb.AwaitsApproval(*op) {
			all[i].Condition = condition.OfServer(s.withPower(g.Sample), nil)
		}
	}
	return s.clusterCondition(c, all, slices.DeleteFunc(slices.Clone(s.clusters[c.ID]), verb.AwaitsApproval))
}

func (s FleetStatus) conditionNode(v fleet.Server, others int) condition.Node {
	return condition.Node{Name: v.Hostname(), Role: v.Assignment.Role, State: s.withPower(v).State, Condition: s.lastServerCondition(v), Others: others}
}

func (s FleetStatus) clusterCondition(c fleet.Cluster, nodes []condition.Node, ops []fleet.Operation) condition.Cluster {
	out, f := condition.OfCluster(c, nodes, ops...).WithCauses(s.causes()[c.ID], s.at), s.freshness[c.ID]
	out.Condition = out.AsStale(f.StaleReason, f.CheckedAt)
	return out
}

// FilterByCondition restricts f to the servers whose condition has one of the codes. If f includes missing servers, they match too.
func FilterByCondition(ctx context.Context, s *store.Store, f *store.ServerFilter, codes []condition.Code) error {
	if f.IncludeMissing {
		codes = append(slices.Clip(codes), condition.Missing)
	}
	f.IncludeMissing, f.Condition = slices.Contains(codes, condition.Missing), &store.ConditionFilter{}
	for _, state := range []fleet.State{fleet.Known, fleet.Installing, fleet.Configured, fleet.Ready, fleet.Broken} {
		if slices.Contains(codes, condition.OfServer(fleet.Server{State: state}, nil).Code) {
			f.Condition.Unassigned = append(f.Condition.Unassigned, state)
		}
		if slices.Contains(codes, condition.OfServer(fleet.Server{State: state, Assignment: fleet.Assignment{ClusterID: "any"}}, nil).Code) {
			f.Condition.Assigned = append(f.Condition.Assigned, state)
		}
	}

	status, err := LoadFleetStatus(ctx, s)
	if err != nil {
		return err
	}
	exceptional, err := s.ExceptionalServers(ctx)
	for _, v := range exceptional {
		if slices.Contains(codes, status.ServerCondition(v.Server()).Code) {
			f.Condition.ExceptionalIDs = append(f.Condition.ExceptionalIDs, v.ID)
		}
	}
	return err
}

// HasCauses reports whether a cluster has a fault, even one that leaves it healthy. It ignores capacity warnings.
func (s FleetStatus) HasCauses(c fleet.Cluster) bool { return len(s.causes()[c.ID]) > 0 }

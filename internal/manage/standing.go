package manage

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Standing are the operations that still say something of their server or cluster, and what is not well with clusters now. With them, and the records,
// every door says the same of how these do.
type Standing struct {
	servers  map[string]*fleet.Operation
	clusters map[string][]fleet.Operation
	troubles map[string][]fleet.Fault
	cordons  map[string]time.Time // since when, by server
}

// StandingOf reads them. There are few: of a server that is well there is none.
func StandingOf(ctx context.Context, s *store.Store) (Standing, error) {
	out := Standing{map[string]*fleet.Operation{}, map[string][]fleet.Operation{}, map[string][]fleet.Fault{}, map[string]time.Time{}}
	troubles, err := s.Troubles(ctx, "", time.Time{})
	if err != nil {
		return out, err
	}
	for _, t := range troubles {
		out.troubles[t.ClusterID] = append(out.troubles[t.ClusterID], t)
		if t.Check == fleet.FaultCordon {
			out.cordons[t.ServerID] = t.Since
		}
	}
	all, err := s.Operations(ctx, store.OperationFilter{Latest: true, Standing: true})
	for i, op := range all {
		if op.ServerID != "" {
			out.servers[op.ServerID] = &all[i]
		} else {
			out.clusters[op.ClusterID] = append(out.clusters[op.ClusterID], op)
		}
	}
	return out, err
}

// Latest is the newest operation on a server; nil if there is none that still says something.
func (s Standing) Latest(serverID string) *fleet.Operation { return s.servers[serverID] }

// Busy says whether an operation has the server.
func (s Standing) Busy(serverID string) bool {
	op := s.servers[serverID]
	return op != nil && !op.State.IsFinal()
}

// Server says how a server does.
func (s Standing) Server(v fleet.Server) condition.Condition {
	is := condition.OfServer(v, s.servers[v.ID])
	if since, cordoned := s.cordons[v.ID]; cordoned {
		return is.WithCordon(since)
	}
	return is
}

// Cordoned says whether the node of a server is known to take no new pods.
func (s Standing) Cordoned(serverID string) bool {
	_, cordoned := s.cordons[serverID]
	return cordoned
}

// Cluster says how a cluster does whose servers are nodes.
func (s Standing) Cluster(c fleet.Cluster, nodes []fleet.Server) condition.Cluster {
	all := make([]condition.Node, len(nodes))
	for i, v := range nodes {
		all[i] = condition.Node{Name: v.Hostname(), Role: v.Assignment.Role, State: v.State, Condition: s.Server(v)}
	}
	return condition.OfCluster(c, all, s.clusters[c.ID]...).WithFaults(s.troubles[c.ID])
}

// Troubles are what is not well with a cluster now, the urgent first.
func (s Standing) Troubles(clusterID string) []fleet.Fault { return s.troubles[clusterID] }

// Urgent says whether something urgent is wrong with a cluster now.
func (s Standing) Urgent(clusterID string) bool {
	all := s.troubles[clusterID]
	return len(all) > 0 && all[0].Urgent
}

// ServersThat lists the ids of the servers that are in one of the conditions.
func ServersThat(ctx context.Context, s *store.Store, codes ...condition.Code) ([]string, error) {
	standing, err := StandingOf(ctx, s)
	if err != nil {
		return nil, err
	}
	all, err := s.ServerBriefs(ctx)
	ids := []string{}
	for _, v := range all {
		if slices.Contains(codes, standing.Server(v.Server()).Code) {
			ids = append(ids, v.ID)
		}
	}
	return ids, err
}

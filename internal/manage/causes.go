package manage

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// A change within changeWindow before a failure may be its reason.
	changeWindow         = 30 * time.Minute
	maxChangesPerCause   = 4
	maxCausesWithChanges = 10 // each costs a query
	aloneShownFor        = 24 * time.Hour
)

// LoadCauses returns the causes of a cluster, or of the whole fleet if clusterID is "", the worst first. It reads only records,
// and none of healthy servers.
func LoadCauses(ctx context.Context, s *store.Store, clusterID string) ([]condition.Cause, error) {
	snapshot, err := loadSnapshot(ctx, s, clusterID)
	if err != nil {
		return nil, err
	}
	if snapshot.Alone, err = loadAloneRuns(ctx, s, clusterID, snapshot.Now); err != nil {
		return nil, err
	}
	if snapshot.PodLists, err = s.PodLists(ctx); err != nil {
		return nil, err
	}
	all := condition.Causes(snapshot)
	for i := range all[:min(len(all), maxCausesWithChanges)] {
		c := &all[i]
		if !c.IsOutage() && c.Code != condition.Degraded && c.Kind != condition.KindSettings {
			continue
		}
		events, err := s.ChangesOfCluster(ctx, c.ClusterID, c.Began.Add(-changeWindow), c.Began, maxChangesPerCause)
		if err != nil {
			return nil, err
		}
		for _, e := range events {
			c.Before = append(c.Before, condition.Note{Text: fleet.Capitalize(e.Text) + ", by " + e.Actor, At: e.At})
		}
	}
	return all, nil
}

// LoadHealthCauses returns the causes of a cluster, followed by those of its checklist.
func LoadHealthCauses(ctx context.Context, s *store.Store, c fleet.Cluster) ([]condition.Cause, error) {
	all, causesErr := LoadCauses(ctx, s, c.ID)
	precautions, err := s.Precautions(ctx)
	if p := precautions[c.ID]; p != nil {
		for _, item := range condition.Checklist(c, *p) {
			if item.Cause != nil {
				all = append(all, *item.Cause)
			}
		}
	}
	return all, errors.Join(causesErr, err)
}

func loadSnapshot(ctx context.Context, s *store.Store, clusterID string) (out condition.Snapshot, err error) {
	out.Now = time.Now()
	if out.Clusters, err = s.ClusterHealths(ctx, clusterID); err != nil {
		return out, err
	}
	if out.Faults, err = s.OpenFaults(ctx, clusterID); err != nil {
		return out, err
	}
	stopped := store.OperationFilter{States: []fleet.OperationState{fleet.Asking, fleet.Failed}, Latest: true, StillRelevant: true}
	if out.Stopped, err = s.Operations(ctx, stopped); err != nil {
		return out, err
	}
	retried, err := loadRetriedFirewallUpdates(ctx, s)
	if err != nil {
		return out, err
	}
	out.Stopped = append(out.Stopped, retried...)
	if clusterID != "" { // filtered here, because the database would read the cluster's whole history instead
		out.Stopped = slices.DeleteFunc(out.Stopped, func(op fleet.Operation) bool { return op.ClusterID != clusterID })
	} else if out.Accounts, err = s.FailingAccounts(ctx); err != nil {
		return out, err
	} else if out.Panic, err = loadLastPanic(ctx, s); err != nil {
		return out, err
	} else if out.Unknown, err = cloudproject.LoadUnknownServers(ctx, s); err != nil {
		return out, err
	}
	if out.Servers, err = loadAffectedServers(ctx, s, clusterID, out); err != nil {
		return out, err
	}

	unhealthy := func(c fleet.Cluster) bool { return c.Health.HasProblem() }
	if len(out.Faults)+len(out.Servers) == 0 && !slices.ContainsFunc(out.Clusters, unhealthy) {
		return out, nil // running operations only explain symptoms, and there are none
	}
	if out.Active, err = s.Operations(ctx, store.OperationFilter{Active: true}); err != nil {
		return out, err
	}
	if out.Latest, err = s.LatestOperations(ctx, slices.Collect(maps.Keys(out.Servers))...); err != nil {
		return out, err
	}
	if out.Firewalls, err = loadFirewallStates(ctx, s, out.Now); err != nil {
		return out, err
	}
	out.ShutDown, err = findShutdowns(ctx, s, out.Latest)
	return out, err
}

// loadAloneRuns returns where people have gone on without a second one lately.
func loadAloneRuns(ctx context.Context, s *store.Store, clusterID string, now time.Time) (runs []condition.AloneRun, err error) {
	events, err := s.AloneEvents(ctx, now.Add(-aloneShownFor))
	for _, e := range events {
		op, err := s.Operation(ctx, e.TargetID)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return nil, err
		}
		if clusterID == "" || op.ClusterID == clusterID {
			runs = append(runs, condition.AloneRun{Event: e, ClusterID: op.ClusterID})
		}
	}
	return runs, err
}

// loadAffectedServers returns the servers that need attention or that the snapshot's faults and operations name, by ID.
func loadAffectedServers(ctx context.Context, s *store.Store, clusterID string, snapshot condition.Snapshot) (map[string]fleet.Server, error) {
	all, err := s.ServersNeedingAttention(ctx, clusterID)
	if err != nil {
		return nil, err
	}
	servers := lists.KeyBy(all, func(v fleet.Server) string { return v.ID })

	ids := lists.Map(snapshot.Faults, func(f fleet.Fault) string { return f.ServerID })
	for _, op := range snapshot.Stopped {
		ids = append(ids, op.ServerID)
	}
	if ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" || servers[id].ID != "" }); len(ids) == 0 {
		return servers, nil
	}
	all, err = s.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
	for _, v := range all {
		servers[v.ID] = v
	}
	return servers, err
}

// findShutdowns returns the IDs of the operations that switch their server off.
func findShutdowns(ctx context.Context, s *store.Store, ops map[string]*fleet.Operation) (map[string]bool, error) {
	type switching interface{ StaysOff() bool }
	verbs := map[string]verb.Verb{} // by operation ID
	for _, op := range ops {
		v := verb.ByKind(op.Kind)
		if _, ok := v.Options.(switching); ok {
			verbs[op.ID] = v
		}
	}
	inputs, err := s.OperationInputs(ctx, slices.Collect(maps.Keys(verbs)))
	shutdowns := map[string]bool{}
	for id, input := range inputs {
		options, err := verbs[id].ParseOptions(input)
		shutdowns[id] = err == nil && options.(switching).StaysOff() // a later release may have stored unknown options
	}
	return shutdowns, err
}

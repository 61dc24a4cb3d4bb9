package gitops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxCommitAttempts limits how often a commit is repeated because records of other clusters changed meanwhile.
const maxCommitAttempts = 20

// save writes everything in one transaction, unless there is nothing to write. Then it starts the confirmed work.
func (a *applier) save(ctx context.Context) error {
	remove, add := a.diffParts()
	if len(a.writes)+len(a.plan.Changes)+len(remove)+len(add) == 0 {
		return nil
	}
	if err := a.checkNoNewInstall(ctx); err != nil {
		return err
	}
	err := a.commit(ctx, func(e *store.Edit) error {
		if err := a.write(ctx, e); err != nil {
			return err
		}
		return e.UpdateFileParts(ctx, remove, add)
	})
	if err == nil {
		return a.start(context.WithoutCancel(ctx))
	}
	if now, e := a.m.Store.Version(ctx); e == nil && now != a.before.Version && fleet.KindOf(err) == fleet.Conflict {
		return store.ErrStale // a concurrent apply was faster with the same record
	}
	return err
}

// commit makes the writes while the records that they depend on are as they were staged. Staging can take longer than a
// busy cluster keeps still, so a change elsewhere only repeats the commit.
func (a *applier) commit(ctx context.Context, write func(*store.Edit) error) error {
	base := a.before.Version
	for attempt := 1; ; attempt++ {
		err := a.m.Store.Edit(ctx, "apply files", &base, write)
		if !errors.Is(err, store.ErrStale) || attempt == maxCommitAttempts {
			return err
		}
		now, loadErr := a.loadState(ctx)
		if loadErr != nil || now.Version == base || !a.isUnaffectedBy(now) {
			return cmp.Or(loadErr, err)
		}
		base = now.Version
	}
}

// isUnaffectedBy reports whether now differs from the staged state only in clusters that the plan does not change.
func (a *applier) isUnaffectedBy(now *fleetState) bool {
	clusters, isLimited := a.changedClusters()
	if !isLimited {
		return false
	}
	describe := func(st *fleetState) (fleetfile.Fleet, map[string]secretRecord, map[string]string) {
		x, nodes := a.newExporter(st, st), map[string]string{}
		x.sealed = true
		docs := x.documents(func(id string) bool {
			s, isServer := st.servers[id]
			_, isCluster := st.Clusters[id]
			_, isPool := st.groups[id]
			if !isServer && !isCluster && !isPool {
				return true
			}
			isAffected := clusters[id] || clusters[st.groups[id].ClusterID] ||
				isServer && (clusters[s.Assignment.ClusterID] || clusters[a.after.servers[id].Assignment.ClusterID])
			if isAffected {
				nodes[id] = fmt.Sprint(s.IsNode(), s.TalosVersion, st.Clusters[id].BootstrappedAt.IsZero())
			}
			return isAffected
		})
		return docs, x.secrets, nodes
	}
	oldDocs, oldSecrets, oldNodes := describe(a.before)
	docs, secrets, nodes := describe(now)
	return maps.Equal(oldSecrets, secrets) && maps.Equal(oldNodes, nodes) && len(fleetfile.Diff(oldDocs, docs)) == 0
}

// changedClusters returns the IDs of the clusters that the plan changes. isLimited is false if it may change others too.
func (a *applier) changedClusters() (ids map[string]bool, isLimited bool) {
	ids = map[string]bool{}
	for _, c := range a.plan.Changes {
		name, _, _ := strings.Cut(c.Name, "/")
		cluster, found := a.findCluster(name)
		if !found || c.Kind != kindCluster && c.Kind != kindWorkerGroup {
			return nil, false
		}
		ids[cluster.ID] = true
	}
	return ids, a.imported == nil && (len(ids) > 0 || len(a.writes) == 0)
}

// start begins the work of saved files. The reconciler would also start all of it, except a change of control planes.
func (a *applier) start(ctx context.Context) error {
	for _, c := range a.creations {
		op, err := a.orders.StartOrders(ctx, a.actor, c.clusterID)
		if err != nil {
			a.m.Log.Warn("cannot start ordering servers", "cluster", c.quote.Cluster, "error", err)
			continue
		}
		a.plan.Operations = append(a.plan.Operations, op.ID)
	}
	a.m.RecordImageDrift(ctx, store.ServerFilter{})
	a.probeNewClusters(ctx)
	a.startAddons(ctx)
	for _, p := range a.poolPlans {
		a.pools.Start(p)
	}

	var errs []error
	for _, p := range a.controlPlanePlans {
		op, err := a.controlPlanes.Start(ctx, a.actor, p.Plan, p.losses)
		if err != nil {
			errs = append(errs, fleet.Errorf(fleet.Refused, "the files are saved, but the control planes of %s are unchanged: %w",
				p.cluster, err).
				WithHint("apply them again to review a new plan"))
			continue
		}
		a.plan.Operations = append(a.plan.Operations, op.ID)
	}
	return errors.Join(errs...)
}

package cloud

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// workerBatch returns the workers of a request, and chooses their node pool if it asks for one.
func (o *Operations) workerBatch(ctx context.Context, q *Quote, catalog provider.Catalog) (b Batch, err error) {
	n := q.request
	b = Batch{
		Count: n.Workers, Prefix: cmp.Or(n.Name, NamePrefix(q.Cluster, fleet.Worker)),
		OrderSpec: fleet.OrderSpec{Role: fleet.Worker, Type: n.Type, Locations: n.Locations},
	}
	if !n.InPool || n.Workers == 0 {
		return b, nil
	}
	if b.Agreed, err = HighestPrice(catalog, n.Type, n.Locations...); err != nil { // auto-repair may use any location
		return b, err
	}
	if q.pool, err = o.choosePool(ctx, q, b); err != nil {
		return b, err
	}
	b.GroupID, b.Prefix = q.pool.ID, q.Cluster+"-"+q.pool.Name
	b.members, err = o.Store.Orders(ctx, store.OrderFilter{GroupID: q.pool.ID, Open: true})

	note := "The workers join node pool " + q.pool.Name + "."
	if after := q.pool.ReplaceAfter; after > 0 {
		note += " " + resourceplan.AutoRepairNote(after)
	}
	q.facts = append(q.facts, note)
	return b, err
}

// choosePool returns a pool that can take the workers without another change, or else a new one.
func (o *Operations) choosePool(ctx context.Context, q *Quote, b Batch) (fleet.WorkerGroup, error) {
	pools, err := o.Store.WorkerGroups(ctx, q.cluster.ID)
	if err != nil {
		return fleet.WorkerGroup{}, err
	}
	name, taken := q.request.Name, map[string]bool{}
	for _, g := range pools {
		taken[g.Name] = true
		sameOffer := g.AccountID == q.accountID && g.Type == b.Type && !b.Agreed.Exceeds(g.Agreed) &&
			slices.Equal(slices.Sorted(slices.Values(g.Locations)), slices.Sorted(slices.Values(b.Locations)))
		isSteady := !g.Hold.Paused && !g.Deleting && !g.Roll.Active() && len(g.Removals) == 0
		isPlain := g.ConfigID+g.SchematicID == "" && len(g.Labels)+len(g.Taints) == 0
		switch fits := sameOffer && isSteady && isPlain && g.Count+b.Count <= fleet.MaxPoolSize; {
		case fits && (name == "" || name == g.Name):
			return g, nil
		case name == g.Name:
			return g, fleet.Errorf(fleet.Conflict, "node pool %s has other settings, or is being changed", name).
				WithHint("choose another name, or scale it: %s", g.Command("scale", q.Cluster, "--count", fmt.Sprint(g.Count+b.Count)))
		}
	}

	if name == "" {
		name = fleet.DefaultGroup
		for i := 2; taken[name]; i++ { // "worker-2" would name its servers like the second server of "worker"
			name = fmt.Sprint("pool", i)
		}
	}
	spec := fleet.GroupSpec{Type: b.Type, Locations: b.Locations, Agreed: b.Agreed, ReplaceAfter: fleet.DefaultRepairAfter}
	return fleet.WorkerGroup{ID: fleet.NewID(), AccountID: q.accountID, Name: name, GroupSpec: spec}, fleet.CheckName("node pool", name)
}

// growPool raises the count of the workers' pool, and creates it if it is new.
func (q *Quote) growPool(ctx context.Context, e *store.Edit, actor, clusterID string, now time.Time) error {
	seen := q.pool
	if seen.Name == "" {
		return nil
	}
	if seen.ClusterID == "" {
		seen.ClusterID = clusterID
		if err := e.CreateWorkerGroup(ctx, seen); err != nil {
			return err
		}
	}
	g, err := e.LockWorkerGroup(ctx, seen.ID)
	if err != nil || g.Revision != seen.Revision {
		return cmp.Or[error](err, store.ErrStale)
	}

	g.Revision, g.Count, g.SetAt = g.Revision+1, g.Count+q.request.Workers, now
	if err := e.UpdateWorkerGroup(ctx, g); err != nil {
		return err
	}
	text := fmt.Sprintf("node pool %s of %s: %s", g.Name, q.Cluster, resourceplan.DescribeSet(g.Count, g.Type, g.Locations))
	return e.Audit(ctx, actor, "group.set", "cluster", clusterID, text)
}

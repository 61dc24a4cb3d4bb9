package recovery

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	refilledKey workflow.Key[[]string] = "refilled" // the node pools that have been told to order
	movedKey    workflow.Key[bool]     = "endpoint moved"
)

// reconnectSurvivors gives all nodes the endpoint, and adopts the workers that the records lack. It never wipes one.
func (rc *recoverer) reconnectSurvivors(ctx context.Context, t task) error {
	c := t.Cluster
	nodes, unadopted, err := rc.findSurvivors(ctx, t)
	if err != nil {
		return err
	}
	if err := rc.spreadEndpoint(ctx, t, slices.Concat(nodes, unadopted)); err != nil {
		return err
	}
	if len(unadopted) == 0 {
		return ctx.Err()
	}

	ids := lists.Map(unadopted, func(s fleet.Server) string { return s.ID })
	result, err := rc.Adopter.AdoptNodes(ctx, t.Actor, c.ID, adopt.Options{Servers: ids})
	for _, n := range result.Nodes {
		if n.Err == nil {
			t.run.Log(ctx, "adopted the surviving worker %s", n.Server.Name)
			continue
		}
		t.run.Warn(ctx, "%s was not adopted, and is left as it is: %s. Its firewall may block this manager, or its disks may be locked. "+
			"When it answers: %s", n.Server.Name, talos.ErrorText(n.Err), fleet.Command("cluster adopt", c.Name))
		t.run.SetOutcome("Recovered, not all workers adopted")
	}
	return err
}

// spreadEndpoint does not go by the plan, because an earlier recovery may have moved the endpoint.
func (rc *recoverer) spreadEndpoint(ctx context.Context, t task, nodes []fleet.Server) error {
	c, changed, errs := t.Cluster, make([]bool, len(nodes)), make([]error, len(nodes))
	operation.ForEachParallel(len(nodes), func(i int) { changed[i], errs[i] = rc.Clusters.ApplyEndpoint(ctx, &c, nodes[i]) })
	if t.Rebuild.Endpoint != "" || slices.Contains(changed, true) {
		if err := movedKey.Set(ctx, t.run, true); err != nil {
			return err
		}
	}
	if i := slices.IndexFunc(errs, talos.LacksCertificate); i >= 0 && rc.isWithin(t, silenceTimeout) {
		return rc.Wait(nodes[i].Name+" to get a certificate from the new control plane", pollInterval)
	}
	if hasMoved, err := movedKey.Get(t.run); err != nil || !hasMoved {
		return err
	}
	for i, err := range errs {
		if err != nil {
			t.run.Warn(ctx, "%s still has the old endpoint (%s). When it is back: %s",
				nodes[i].Name, talos.ErrorText(err), fleet.Command("cluster endpoint", c.Name, c.Endpoint))
		}
	}
	t.run.Warn(ctx, "the endpoint is now %s. To update your kubeconfig: %s",
		c.Endpoint, fleet.Command("cluster kubeconfig", c.Name, "--merge", "--force"))
	return nil
}

// findSurvivors returns the cluster's nodes, and the servers that may be its workers according to files or their names.
func (rc *recoverer) findSurvivors(ctx context.Context, t task) (nodes, unadopted []fleet.Server, err error) {
	servers, err := rc.Store.Servers(ctx, store.ServerFilter{})
	for _, s := range servers {
		isMember := s.Assignment.ClusterID == t.Cluster.ID && !s.Assignment.Draft
		isInherited := !s.Assignment.Assigned() && slices.Contains(t.Rebuild.Inherited, "server "+s.Name)
		switch {
		case isMember && s.IsNode():
			nodes = append(nodes, s)
		case s.State != fleet.Known || s.IsLost() || s.WasNode():
		case isInherited, isMember && s.Assignment.Role == fleet.Worker:
			unadopted = append(unadopted, s)
		}
	}
	return nodes, unadopted, err
}

// replaceWorkers returns nil once the successors of the lost workers have joined.
func (rc *recoverer) replaceWorkers(ctx context.Context, t task) error {
	refilled, err := refilledKey.Get(t.run)
	if err != nil {
		return err
	}
	for _, refill := range t.Rebuild.Pools {
		if slices.Contains(refilled, refill.Name) {
			continue
		}
		if err := rc.refill(ctx, t, refill); isRefusal(err) && fleet.CauseOf(err).Code != fleet.CodeAPIUnreachable {
			t.run.Warn(ctx, "node pool %s is left as it is: %v. %s", refill.Name, err, fleet.Capitalize(fleet.HintOf(err)))
			t.run.SetOutcome("Recovered, node pool " + refill.Name + " not refilled")
		} else if err != nil {
			return err
		}
		refilled = append(refilled, refill.Name)
		if err := refilledKey.Set(ctx, t.run, refilled); err != nil {
			return err
		}
	}

	planned := cloud.Planned{Cluster: t.Cluster.Name, Role: fleet.Worker, Orders: t.Rebuild.Workers}
	other := fleet.Command("server create", "", "--cluster", t.Cluster.Name, "--type", "TYPE", "--location", "LOCATION")
	if err := rc.Orders.Fill(ctx, t.run, planned, fleet.Advicef("%s", other)); err != nil {
		return err
	}
	return rc.awaitPools(ctx, t)
}

// refill confirms a pool's count again, which resumes it, unless it would now buy more than planned or delete a server.
func (rc *recoverer) refill(ctx context.Context, t task, refill poolRefill) error {
	pools, err := rc.Store.WorkerGroups(ctx, t.Cluster.ID)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(pools, func(g fleet.WorkerGroup) bool { return g.Name == refill.Name })
	if i < 0 || pools[i].Count != refill.Count || pools[i].Hold.ByUser { // a user has decided since
		return nil
	}
	preview, err := rc.Pools.Preview(ctx, t.Cluster.ID, refill.Name, client.WorkerGroupChange{Count: &refill.Count})
	if err != nil {
		return err
	}
	isDearer := func(row client.ResourceChange) bool { return fleet.Price(row.Monthly).Exceeds(refill.Each.Rounded()) }
	bought := resourceplan.Rows(*preview.Plan, client.ActionCreate)
	if len(bought) > refill.Order || slices.ContainsFunc(bought, isDearer) || len(preview.Change.Remove) > 0 {
		return fleet.Errorf(fleet.Refused, "its servers or their prices differ from the confirmed plan").
			WithHint("%s", pools[i].ResumeHint(t.Cluster.Name))
	}
	_, err = rc.Pools.Set(ctx, t.Actor, t.Cluster.ID, refill.Name, preview.Change)
	return err
}

func (rc *recoverer) awaitPools(ctx context.Context, t task) error {
	pools, err := rc.Pools.List(ctx, t.Cluster.ID)
	for _, pool := range pools {
		isRefilled := func(r poolRefill) bool { return r.Name == pool.Name && r.Order > 0 }
		hasJoined := func(m client.GroupMember) bool {
			return m.State == client.MemberReady || m.State == client.MemberNotReady
		}
		switch {
		case pool.Paused || !slices.ContainsFunc(t.Rebuild.Pools, isRefilled):
		case len(lists.Filter(pool.Members, hasJoined)) >= pool.Count:
		case pool.NeedsPerson && !pool.Busy:
			return fleet.Errorf(fleet.Refused, "node pool %s has %s", pool.Name, pool.Summary).
				WithHint("see what it needs: %s. Then: %s", fleet.Command("pool show", t.Cluster.Name, pool.Name), operation.RetryCommand(t.run))
		default:
			return rc.Wait("node pool "+pool.Name+" ("+pool.Summary+")", pollInterval)
		}
	}
	return err
}

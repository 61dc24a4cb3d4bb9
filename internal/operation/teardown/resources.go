package teardown

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// lateResourceWindow is how long a request without a response may still create a network or a load balancer.
const lateResourceWindow = 10 * time.Minute

// checkMayDeleteVolumes requires a global administrator, because a PersistentVolume can name any volume of the project.
func checkMayDeleteVolumes(ctx context.Context, _ fleet.Operation, input []byte) error {
	var options verb.DestroyClusterOptions
	if err := json.Unmarshal(input, &options); err != nil || !options.DeleteVolumes {
		return err
	}
	return rights.Check(ctx, rights.Level{Role: rights.Administrator})
}

// readKubernetesOnce repeats a missed query, but does not wait for the API, because a broken cluster must be removable too.
// It skips a cluster without control planes: another customer may have the endpoint's address by now.
func (o *clusters) readKubernetesOnce(
	ctx context.Context, c fleet.Cluster, read func(context.Context, *kube.Cluster) error,
) error {
	if planes, err := o.Store.ControlPlanes(ctx, c, fleet.NodeStates...); len(planes) == 0 {
		return err
	}
	return probe.RetryMissed(ctx, func() error { return operation.QueryKubernetes(ctx, o.runner, c.ID, read) })
}

// findResources adds to d what is deleted besides servers, and what stays.
func (o *clusters) findResources(ctx context.Context, req destroyClusterRequest, d *doomedCluster) (err error) {
	readErr := o.readKubernetesOnce(ctx, req.Cluster, func(ctx context.Context, k *kube.Cluster) (err error) {
		d.Kubernetes, err = k.CloudResources(ctx)
		return err
	})
	d.unreachable = readErr != nil && req.Options.DeleteLoadBalancers && !req.Cluster.BootstrappedAt.IsZero()
	if wasRead := d.Kubernetes.Services != nil && readErr == nil; !wasRead {
		if err := o.recallKubernetes(ctx, req.Cluster, d); err != nil {
			return err
		}
	}
	d.Stays, err = o.findStaying(ctx, req, d)
	return err
}

// recallKubernetes reuses what an earlier destruction has read before it began to delete servers.
func (o *clusters) recallKubernetes(ctx context.Context, c fleet.Cluster, d *doomedCluster) error {
	earlier, err := o.Store.Operations(ctx, store.OperationFilter{
		ClusterID: c.ID, Kind: verb.DestroyCluster.Kind, FinishedSince: c.BootstrappedAt,
		States: []fleet.OperationState{fleet.Failed, fleet.Cancelled, fleet.Succeeded},
	})
	for _, op := range earlier {
		plan, _, err := doomedKey.Read(ctx, o.Store, op.ID)
		if err != nil {
			return err
		}
		if c.BootstrappedAt.IsZero() { // that destruction has ended, and its volumes may have a new user
			plan.Kubernetes.Volumes = nil
		}
		if plan.Deleted > 0 && len(plan.Kubernetes.Services)+len(plan.Kubernetes.Volumes) > 0 {
			d.Kubernetes, d.unreachable = plan.Kubernetes, false
			return nil
		}
	}
	return err
}

func (o *clusters) planTeardown(
	ctx context.Context, p *cloudproject.Project, req destroyClusterRequest, d doomedCluster,
) (cloudproject.Teardown, error) {
	orders, err := o.Store.Orders(rights.Unscoped(ctx), store.OrderFilter{AccountID: p.Account.ID})
	if err != nil {
		return cloudproject.Teardown{}, err
	}
	deleted := map[string]bool{}
	for _, order := range orders {
		isNext := slices.ContainsFunc(d.Servers[d.Deleted:], func(s doomedServer) bool { return s.OrderID == order.ID })
		deleted[order.ProviderID] = isNext || order.State == fleet.OrderGone
	}
	return p.PlanTeardown(ctx, cloudproject.TeardownRequest{
		ClusterID: req.Cluster.ID, Balancers: req.Options.DeleteLoadBalancers, Volumes: req.Options.DeleteVolumes,
		Kubernetes: d.Kubernetes, Deleted: deleted, Others: operation.Workloads{Runner: o.runner},
	})
}

// resourceSteps follow the deletion of the servers, because a running cloud controller recreates its load balancers.
func (o *clusters) resourceSteps(options verb.DestroyClusterOptions) (steps []workflow.Step) {
	add := func(name string, kind provider.ResourceKind) {
		do := func(ctx context.Context, run *workflow.Run, req destroyClusterRequest) error {
			return o.WaitIfBusy(o.deleteResources(ctx, run, req, kind), "Hetzner")
		}
		steps = append(steps, workflow.Step{Name: name, Do: operation.TypedStep(o.runner, do), Timeout: time.Minute})
	}
	if options.DeleteLoadBalancers {
		add("delete the load balancers", provider.Balancer)
		add("delete the network", provider.CloudNetwork)
	}
	if options.DeleteVolumes {
		add(verb.DeleteVolumesStep, provider.Volume)
	}
	return steps
}

// deleteResources plans again, so that it keeps a resource that was protected or put to use after the confirmation.
func (o *clusters) deleteResources(
	ctx context.Context, run *workflow.Run, req destroyClusterRequest, kind provider.ResourceKind,
) error {
	d, err := doomedKey.Get(run)
	if err != nil {
		return err
	}
	if err := o.checkNoMembers(ctx, req.Cluster); err != nil {
		return err
	}
	for _, accountID := range d.Accounts {
		p, err := cloudproject.Open(ctx, o.Store, o.Drivers, accountID)
		if err != nil {
			return err
		}
		plan, err := o.planTeardown(ctx, p, req, d)
		if err != nil {
			return err
		}
		isDeleted := func(r provider.Resource) bool { return slices.ContainsFunc(plan.Delete, r.Is) }
		d.Stays = UnionOfResources(plan.Stays, slices.DeleteFunc(d.Stays, isDeleted))
		d.Delete = UnionOfResources(d.Delete, plan.Delete)
		if err := doomedKey.Set(ctx, run, d); err != nil {
			return err
		}
		for _, r := range lists.Filter(plan.Delete, func(r provider.Resource) bool { return r.Kind == kind }) {
			if err := o.deleteResource(ctx, run, p, r); err != nil {
				return err
			}
		}
	}
	return o.closeResourceOrder(ctx, req.Cluster, d, kind)
}

func (o *clusters) deleteResource(ctx context.Context, run *workflow.Run, p *cloudproject.Project, r provider.Resource) error {
	if isAttached := r.ServerID != "" || len(r.Balancers) > 0; isAttached { // to something that was just deleted
		return o.WaitAtMost("Hetzner to detach "+r.Title(), 10*time.Second, operation.BusyTimeout)
	}
	if err := o.CheckNotStale(ctx, run, p.Account.ID); err != nil {
		return err
	}
	if err := p.Driver.DeleteResource(ctx, r); err != nil {
		return err
	}
	op, text := run.Operation(), "deleted "+describeResource(r)
	run.Log(ctx, "%s", text)
	return o.Store.Audit(ctx, op.Actor, "order.update", "cluster", op.ClusterID, text)
}

// closeResourceOrder unlinks the network or load balancer that the manager has ordered, once it does not exist.
func (o *clusters) closeResourceOrder(
	ctx context.Context, c fleet.Cluster, d doomedCluster, kind provider.ResourceKind,
) error {
	orders, err := o.Store.ResourceOrders(ctx, c.ID)
	i := slices.IndexFunc(orders, func(order fleet.ResourceOrder) bool { return order.Kind == string(kind) })
	if i < 0 {
		return err
	}
	order := orders[i]
	fills := func(r provider.Resource) bool { return r.Fills(order) }
	if slices.ContainsFunc(d.Stays, fills) {
		return nil
	}
	neverSeen := order.ProviderID == "" && !slices.ContainsFunc(d.Delete, fills)
	if neverSeen && o.Now().Sub(order.SentAt) < o.Paced(lateResourceWindow) {
		return o.Wait("Hetzner to report whether it has created "+order.Name+" (up to 10 minutes)", time.Minute)
	}
	return o.Store.Edit(ctx, "close the order for "+order.Name, nil, func(e *store.Edit) error {
		if err := e.ChangeCluster(ctx, c.ID, func(c *fleet.Cluster) { c.Unlink(order) }); err != nil {
			return err
		}
		return e.RemoveResourceOrder(ctx, order)
	})
}

// Package teardown deletes what the manager has created at Hetzner: one server, or a whole cluster with its network, load
// balancers and volumes. It deletes no server that does not match one of the manager's orders.
package teardown

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	maxNamesInPlan      = 40
	pollInterval        = 2 * time.Second
	apiPollInterval     = 5 * time.Second
	restartPollInterval = 30 * time.Second
	briefOutage         = 2 * time.Minute // is waited out where a missing answer would change the plan
	bootTimeout         = 15 * time.Minute
)

// Wiper inspects the nodes that are wiped instead of deleted; see node.Operations.
type Wiper interface {
	IsAlreadyWiped(ctx context.Context, req operation.Request) bool
	CheckWipeable(ctx context.Context, c fleet.Cluster, s fleet.Server) error
}

// Firewalls undoes a cluster's changes to provider firewalls; see firewalls.Operations.
type Firewalls interface {
	RestoreProviderFirewalls(ctx context.Context, records []store.ProviderFirewall) error
}

// clusters implements verb.DestroyCluster.
type clusters struct {
	Servers
	runner    *operation.Runner
	layers    *patches.Layers
	firewalls Firewalls
	wiper     Wiper
}

// Register adds the destruction of clusters to a runner.
func Register(r *operation.Runner, firewalls Firewalls, wiper Wiper) {
	o := &clusters{Servers: NewServers(r), runner: r, layers: patches.New(r.Renderer), firewalls: firewalls, wiper: wiper}
	r.Register(o.destroyClusterDefinition())
}

type destroyClusterRequest = operation.TypedRequest[verb.DestroyClusterOptions]

// destroyClusterDefinition wipes before it deletes: a wipe can fail, and a restarted worker needs a control plane to
// issue its Talos API certificate.
func (o *clusters) destroyClusterDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.DestroyCluster, Precheck: operation.TypedCheck(o.checkDestroyCluster),
		Confirmation: operation.TypedPreview(o.destroyClusterQuestion),
		OnCancel:     func(ctx context.Context, run *workflow.Run) error { return run.CancelChildren(ctx) },
		CheckRights:  checkMayDeleteVolumes,
		RetryPoint: func(context.Context, fleet.Operation, fleet.Server) (string, []workflow.Edit, error) {
			return "", []workflow.Edit{operation.RetryChildKey.To(true), restartedKey.Cleared()}, nil
		},
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.DestroyClusterOptions
			err := run.Input(&options)
			steps := []workflow.Step{
				{Name: "look at the servers", Do: operation.TypedStep(o.runner, o.planDestroyCluster), Timeout: time.Minute},
				{Name: "end the groups", Do: o.endGroups},
				{Name: "stop other operations", Do: o.stopOtherOperations},
				{Name: "cancel the orders", Do: o.cancelOrders},
				{Name: "resolve unanswered orders", Do: o.resolveSentOrders},
				{Name: "reach the nodes to wipe", Do: o.reachNodesToWipe},
				{Name: "wipe the nodes", Do: o.wipeNodes},
				{Name: "delete the servers", Do: o.deleteServers},
				{Name: "clean up the network", Do: o.runner.ClusterStep(o.cleanUpNetwork)},
			}
			steps = slices.Concat(steps, o.resourceSteps(options), []workflow.Step{
				{Name: "reset the cluster record", Do: operation.TypedStep(o.runner, o.resetClusterRecord)},
				{Name: "see what stays", Do: o.finishDestroyCluster},
			})
			if options.DeleteRecord {
				steps = append(steps, workflow.Step{Name: verb.DeleteRecordStep, Do: o.deleteClusterRecord, Timeout: time.Minute})
			}
			return steps, err
		},
	}
}

// deleteServers deletes one server each time that it runs.
func (o *clusters) deleteServers(ctx context.Context, run *workflow.Run) error {
	d, err := doomedKey.Get(run)
	if err != nil || d.Deleted == len(d.Servers) {
		return err
	}
	if err := o.deleteDoomed(ctx, run, d.Servers[d.Deleted]); err != nil {
		return err
	}
	d.Deleted++
	run.Progress(ctx, int64(d.Deleted), int64(len(d.Servers)), "servers")
	if err := doomedKey.Set(ctx, run, d); err != nil || d.Deleted == len(d.Servers) {
		return err
	}
	return o.Wait("the next server", 100*time.Millisecond)
}

func (o *clusters) deleteDoomed(ctx context.Context, run *workflow.Run, doomed doomedServer) error {
	op := run.Operation()
	order, err := o.OrderByID(ctx, doomed.OrderID)
	if err != nil || order.ProviderID == "" {
		return err
	}
	s, err := o.Store.Server(ctx, cmp.Or(doomed.ID, order.ServerID))
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return err
	}
	if order.State.IsOpen() && !belongsTo(op.ClusterID, order, s) {
		run.Warn(ctx, "%s has since left the cluster and is not deleted", doomed.Name)
		return nil
	}

	if err := o.DeleteOrdered(ctx, run, order.ID, func(Ownership) error { return nil }); err != nil || s.ID == "" {
		return err
	}
	if err := manage.ReleaseServer(ctx, o.layers, op.Actor, s.ID, time.Time{}); err != nil {
		return o.WaitIfBusy(err, "another change to "+s.Name+" to finish")
	}
	return o.ForgetServer(ctx, run, s.ID, s.Name)
}

func (o *clusters) checkNoMembers(ctx context.Context, c fleet.Cluster) error {
	members, err := o.members(ctx, c.ID)
	if err != nil {
		return err
	}
	if len(members) > 0 {
		return fleet.Errorf(fleet.Refused, "server %s was added to cluster %s after the confirmation, so it is kept", members[0].Name, c.Name).
			WithHint("repeat the command to include it")
	}
	return nil
}

// cleanUpNetwork undoes the cluster's changes to firewalls and to its load balancer.
func (o *clusters) cleanUpNetwork(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	if err := o.checkNoMembers(ctx, c); err != nil {
		return err
	}

	records, err := o.Store.ProviderFirewalls(ctx, c.ID)
	if err != nil {
		return err
	}
	if err := o.firewalls.RestoreProviderFirewalls(ctx, records); err != nil {
		return o.WaitIfBusy(err, "the firewalls to be restored")
	}
	projects, err := o.projectsOf(ctx, c, nil)
	if err != nil {
		return err
	}
	for _, p := range projects {
		if err := p.Driver.DeleteUnusedFirewalls(ctx, c.ID); err != nil {
			return o.WaitIfBusy(err, "Hetzner to release the firewalls")
		}
	}
	return o.WaitIfBusy(o.removeBalancerTargets(ctx, c), "the load balancer")
}

// removeBalancerTargets takes the former control planes out of the cluster's load balancer.
func (o *clusters) removeBalancerTargets(ctx context.Context, c fleet.Cluster) error {
	for _, target := range c.BalancerStatus().Targets {
		_, err := o.Store.Server(ctx, target.ServerID)
		if fleet.KindOf(err) == fleet.NotFound && target.IP == "" { // Hetzner removes the target of a deleted server
			continue
		}
		driver, err := o.runner.NetworkDriver(ctx, c.Cloud.Balancer.AccountID)
		if err != nil {
			return err
		}
		if err := driver.RemoveTarget(ctx, c.Cloud.Balancer.ID, target.TargetAddress); err != nil {
			return err
		}
	}
	return nil
}

func (o *clusters) finishDestroyCluster(ctx context.Context, run *workflow.Run) error {
	d, err := doomedKey.Get(run)
	if err != nil {
		return err
	}
	balancer.Update(ctx, o.runner, run, run.Operation().ClusterID)
	for _, accountID := range d.Accounts {
		p, err := cloudproject.Open(ctx, o.Store, o.Drivers, accountID)
		if err == nil {
			err = p.LabelLeftVolumes(ctx, run.Operation().ClusterID, d.Kubernetes.Volumes)
		}
		if err != nil { // they can still be deleted at Hetzner
			run.Log(ctx, "the remaining volumes were not labeled: %v", err)
		}
	}

	orderIDs := lists.Map(d.Servers, func(s doomedServer) string { return s.OrderID })
	return o.TidyUp(ctx, run, orderIDs, d.Stays)
}

func (o *clusters) deleteClusterRecord(ctx context.Context, run *workflow.Run) error {
	op := run.Operation()
	c, err := o.Store.Cluster(ctx, op.ClusterID)
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	if err := o.stopOtherOperations(ctx, run); err != nil {
		return err
	}
	if err := o.checkNoStrayNodes(ctx, c, true); err != nil {
		return err
	}
	err = o.Store.Edit(ctx, "remove cluster "+c.Name, nil, func(e *store.Edit) error {
		if err := e.RemoveDestroyedCluster(ctx, c.ID, op.ID); err != nil {
			return err
		}
		return e.Audit(ctx, op.Actor, "cluster.delete", "cluster", c.ID, "deleted "+c.Name)
	})
	if err == nil {
		run.Log(ctx, "deleted the record of %s, with its secrets and patches", c.Name)
	}
	return o.WaitIfBusy(err, "the cluster to be idle")
}

package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) destroyClusterDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.DestroyCluster, Precheck: o.checkDestroyCluster, Confirmation: o.destroyClusterQuestion,
		Steps: operation.FixedSteps(
			workflow.Step{Name: "look at the servers", Do: o.planDestroyCluster},
			workflow.Step{Name: "end the groups", Do: o.endGroups},
			workflow.Step{Name: "delete the servers", Do: o.deleteServers},
			workflow.Step{Name: "see what stays", Do: o.finishDestroyCluster},
		),
	}
}

// doomedCluster lists what the destruction of a cluster deletes. A server that joins later was not agreed to, and stays.
type doomedCluster struct {
	Servers []doomedServer      `json:"servers"` // workers first
	Stays   []provider.Resource `json:"stays,omitempty"`
	Deleted int                 `json:"deleted,omitempty"` // how many of Servers are done
}

type doomedServer struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	OrderID string `json:"order"`
}

func (o *Operations) checkDestroyCluster(ctx context.Context, req operation.Request) error {
	_, err := o.findDoomed(ctx, req.Cluster)
	return err
}

// findDoomed refuses a cluster unless all its servers can be deleted, because a part of a cluster would be left without etcd.
func (o *Operations) findDoomed(ctx context.Context, c fleet.Cluster) (d doomedCluster, err error) {
	if err := o.checkNothingElseRuns(ctx, c); err != nil {
		return d, err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return d, err
	}
	if len(servers) == 0 {
		return d, fleet.Errorf(fleet.Refused, "cluster %s has no servers", c.Name).WithHint("to delete its record: %s", fleet.Command("cluster delete", c.Name))
	}

	resources := map[string][]provider.Resource{} // by account
	for _, s := range servers {
		own, err := o.ownershipOf(ctx, s)
		if err != nil {
			return d, err
		}
		if !own.ours {
			return d, fleet.Errorf(fleet.Refused, "cluster %s has server %s, which the manager does not delete: %s", c.Name, s.Name, own.whyNot).
				WithHint("let that one leave first, or destroy the other servers one by one")
		}
		if err := own.checkUnprotected(); err != nil {
			return d, err
		}
		if _, read := resources[s.AccountID]; !read {
			if resources[s.AccountID], err = own.project.Driver.Resources(ctx); err != nil {
				return d, err
			}
		}

		d.Stays = append(d.Stays, slices.DeleteFunc(slices.Clone(resources[s.AccountID]), func(r provider.Resource) bool { return r.ServerID != s.ProviderID })...)
		at := 0
		if s.Assignment.Role == fleet.ControlPlane {
			at = len(d.Servers)
		}
		d.Servers = slices.Insert(d.Servers, at, doomedServer{ID: s.ID, Name: s.Name, OrderID: own.order.ID})
	}
	return d, nil
}

func (o *Operations) checkNothingElseRuns(ctx context.Context, c fleet.Cluster) error {
	active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Active: true})
	for _, op := range active {
		if op.Kind != verb.DestroyCluster.Kind && op.Kind != verb.Request.Kind {
			return fleet.Errorf(fleet.Conflict, "cluster %s is busy with %s (operation %s, %s)", c.Name, op.Kind, op.ID, op.State).WithHint("wait for that operation, or cancel it")
		}
	}
	return err
}

func (o *Operations) destroyClusterQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	c := req.Cluster
	d, err := o.findDoomed(ctx, c)
	var names []string
	for _, s := range d.Servers {
		names = append(names, s.Name)
	}
	slices.SortFunc(names, fleet.CompareNames)

	q := fleet.Question{Title: fmt.Sprintf("End cluster %s, and delete all its servers at Hetzner?", c.Name), Answers: []string{c.Name}}
	q.Text = fmt.Sprintf("%s These are deleted: %s. etcd, all pods and all that is on their disks are lost for good. Its groups of workers end. Its secrets and backups stay here.%s",
		q.Title, fleet.JoinTruncated(names, maxNamesInPlan), req.Warn(describeStaying(d.Stays)))
	return q, err
}

func (o *Operations) planDestroyCluster(ctx context.Context, run *workflow.Run) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	d, err := o.findDoomed(ctx, req.Cluster)
	if err != nil {
		return o.WaitIfBusy(err, "another operation to end")
	}
	return run.Set(ctx, destroyPlanKey, d)
}

// endGroups keeps anything from ordering servers in the place of the deleted ones.
func (o *Operations) endGroups(ctx context.Context, run *workflow.Run) error {
	clusterID := run.Operation().ClusterID
	groups, err := o.Store.WorkerGroups(ctx, clusterID)
	if err != nil {
		return err
	}
	return o.Store.Edit(ctx, "end the groups of workers", nil, func(e *store.Edit) error {
		for _, g := range groups { // first, so that none adds an order after they are read
			if err := e.RemoveWorkerGroup(ctx, g.ID); err != nil {
				return err
			}
		}
		orders, err := e.Orders(ctx, store.OrderFilter{ClusterID: clusterID, Open: true})
		if err != nil {
			return err
		}
		for _, order := range orders {
			was := order.State
			if !was.IsUnfinished() {
				continue
			}
			order.Cancelled = true // one whose server may exist stays open, and is not sent again
			if was == fleet.OrderWanted {
				order.State, order.ClosedAt = fleet.OrderDropped, o.Now()
			}
			if err := e.UpdateOrder(ctx, was, order); err != nil {
				return err
			}
		}
		return nil
	})
}

// deleteServers deletes one server each time that it runs.
func (o *Operations) deleteServers(ctx context.Context, run *workflow.Run) error {
	var d doomedCluster
	if _, err := run.Get(destroyPlanKey, &d); err != nil || d.Deleted == len(d.Servers) {
		return err
	}
	if err := o.deleteDoomed(ctx, run, d.Servers[d.Deleted]); err != nil {
		return err
	}
	d.Deleted++
	run.Progress(ctx, int64(d.Deleted), int64(len(d.Servers)), "servers")
	if err := run.Set(ctx, destroyPlanKey, d); err != nil || d.Deleted == len(d.Servers) {
		return err
	}
	return workflow.Wait("the next server's turn", o.Paced(100*time.Millisecond))
}

func (o *Operations) deleteDoomed(ctx context.Context, run *workflow.Run, doomed doomedServer) error {
	op := run.Operation()
	s, err := o.Store.Server(ctx, doomed.ID)
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	order, err := o.orderByID(ctx, doomed.OrderID)
	if err != nil {
		return err
	}
	if s.Assignment.ClusterID != op.ClusterID && order.State.IsOpen() {
		run.Warn(ctx, "%s has left the cluster meanwhile, and is not deleted", s.Name)
		return nil
	}

	if err := o.deleteOrdered(ctx, run, order.ID, func(ownership) error { return nil }); err != nil {
		return err
	}
	if err := manage.ReleaseServer(ctx, o.layers, op.Actor, s.ID, time.Time{}); err != nil {
		return o.WaitIfBusy(err, "the record of "+s.Name+" to be left alone")
	}
	return o.forgetServer(ctx, run, s.ID, s.Name)
}

func (o *Operations) finishDestroyCluster(ctx context.Context, run *workflow.Run) error {
	var d doomedCluster
	if _, err := run.Get(destroyPlanKey, &d); err != nil {
		return err
	}
	c, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	open, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID, Open: true})
	if err != nil {
		return err
	}
	for _, order := range open {
		run.Warn(ctx, "%s was ordered for %s, is not deleted, and may still cost money: %s", order.Name, c.Name, fleet.Command("account leftovers", ""))
	}

	o.UpdateBalancer(ctx, run, c.ID) // somebody else gets the addresses
	var orderIDs []string
	for _, s := range d.Servers {
		orderIDs = append(orderIDs, s.OrderID)
	}
	run.Log(ctx, "the secrets and backups of %s stay until you delete it: %s", c.Name, fleet.Command("cluster delete", c.Name))
	return o.tidyUp(ctx, run, orderIDs, d.Stays)
}

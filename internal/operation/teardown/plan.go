package teardown

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// doomedCluster lists what the destruction of a cluster deletes. A server that joins later was not agreed to, and stays.
type doomedCluster struct {
	Servers []doomedServer      `json:"servers"`        // workers first
	Wipe    []doomedServer      `json:"wipe,omitempty"` // members that the manager has not created
	Stays   []provider.Resource `json:"stays,omitempty"`
	Deleted int                 `json:"deleted,omitempty"` // how many of Servers are done

	Delete      []provider.Resource `json:"delete,omitempty"`
	Accounts    []string            `json:"accounts,omitempty"` // the Cloud projects that may hold its resources
	Kubernetes  kube.CloudResources `json:"kubernetes,omitzero"`
	unreachable bool                // Kubernetes could not be read
}

type doomedServer struct {
	ID      string `json:"id"` // "" if its order has no server yet
	Name    string `json:"name"`
	OrderID string `json:"order"`

	row client.ResourceChange
}

const doomedKey workflow.Key[doomedCluster] = "destroy"

func (o *clusters) checkDestroyCluster(ctx context.Context, req destroyClusterRequest) error {
	_, err := o.findAndCheckDoomed(ctx, req)
	return err
}

func (o *clusters) planDestroyCluster(ctx context.Context, run *workflow.Run, req destroyClusterRequest) error {
	d, err := o.findAndCheckDoomed(ctx, req)
	if err != nil {
		return o.WaitIfBusy(err, "another operation to finish")
	}
	if err := o.findResources(ctx, req, &d); err != nil {
		return err
	}
	// The preview may have promised to delete load balancers that only Kubernetes can identify.
	mayBeBrief := !req.Cluster.Health.API.Failing() && o.Now().Sub(run.StepStarted()) < o.Paced(briefOutage)
	if d.unreachable && mayBeBrief {
		return o.Wait("the Kubernetes API to respond", apiPollInterval)
	}
	return doomedKey.Set(ctx, run, d)
}

func (o *clusters) findAndCheckDoomed(ctx context.Context, req destroyClusterRequest) (d doomedCluster, err error) {
	if d, err = o.findDoomed(ctx, req); err != nil {
		return d, err
	}
	if err := o.checkNoUserOperation(ctx, req.Cluster); err != nil {
		return d, err
	}
	if err := o.checkNoForeignMembers(ctx, req.Cluster); err != nil {
		return d, err
	}
	if err := o.checkWipeable(ctx, req.Cluster, d); err != nil {
		return d, err
	}
	onlyTheRecord := len(d.Servers)+len(d.Wipe) == 0
	if onlyTheRecord || req.Options.DeleteRecord {
		return d, o.checkNoStrayNodes(ctx, req.Cluster, req.Options.DeleteRecord)
	}
	return d, nil
}

func (o *clusters) members(ctx context.Context, clusterID string) ([]fleet.Server, error) {
	return o.Store.Servers(ctx, store.ServerFilter{ClusterID: clusterID, IncludeMissing: true})
}

// findDoomed refuses a cluster unless all its servers can be deleted or wiped, because the rest would be left without etcd.
func (o *clusters) findDoomed(ctx context.Context, req destroyClusterRequest) (d doomedCluster, err error) {
	c := req.Cluster
	members, err := o.members(ctx, c.ID)
	if err != nil {
		return d, err
	}
	for _, s := range members {
		own, err := o.OwnershipOf(ctx, s)
		if err != nil {
			return d, err
		}
		if err := own.CheckUnprotected(); err != nil {
			return d, err
		}
		doomed := doomedServer{ID: s.ID, Name: s.Name, OrderID: own.Order.ID, row: own.Row(s)}
		switch {
		case own.Ours && s.Assignment.Role == fleet.ControlPlane:
			d.Servers = append(d.Servers, doomed)
		case own.Ours:
			d.Servers = slices.Insert(d.Servers, 0, doomed)
		case req.Options.Wipe:
			d.Wipe = append(d.Wipe, doomed)
		default:
			return d, undeletableError(c, s, own)
		}
	}
	err = o.addUnassignedOrders(ctx, c, &d)
	return d, err
}

func undeletableError(c fleet.Cluster, s fleet.Server, own Ownership) error {
	const wipe = "nothing was changed. Add --wipe to reset and unassign such servers, or detach them first"
	err := fleet.Errorf(fleet.Refused, "cluster %s has server %s, which the manager does not delete: %s",
		c.Name, s.Name, own.WhyNot)
	if s.Provider != fleet.HetznerCloud || own.Order.ID != "" {
		return err.WithHint(wipe)
	}
	return err.WithHint("%s. If a restore lost its order, let the manager delete it: %s",
		wipe, fleet.Command("orphan adopt", s.Name))
}

// addUnassignedOrders adds the orders that have no server yet, or whose server never became a member.
func (o *clusters) addUnassignedOrders(ctx context.Context, c fleet.Cluster, d *doomedCluster) error {
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID, Open: true})
	if err != nil {
		return err
	}
	for _, order := range orders {
		if slices.ContainsFunc(d.Servers, func(s doomedServer) bool { return s.OrderID == order.ID }) {
			continue
		}
		if order.ProviderID != "" {
			s, err := o.Store.Server(rights.Unscoped(ctx), order.ServerID)
			if err != nil && fleet.KindOf(err) != fleet.NotFound {
				return err
			}
			if !belongsTo(c.ID, order, s) {
				continue
			}
			own, err := o.OwnershipByOrder(ctx, order)
			if err != nil {
				return err
			}
			if err := own.CheckUnprotected(); err != nil {
				return err
			}
			if !own.Ours {
				continue
			}
		}
		row := Ownership{Order: order, Ours: true}.Row(fleet.Server{Name: order.Name, Product: order.Type, Location: order.Location})
		if order.ServerID == "" {
			row.Action, row.Monthly = client.ActionCancel, client.Price{}
		}
		d.Servers = slices.Insert(d.Servers, 0, doomedServer{ID: order.ServerID, Name: order.Name, OrderID: order.ID, row: row})
	}
	return nil
}

// belongsTo reports whether an order's server is deleted with a cluster. A server that joined and then left was kept on
// purpose.
func belongsTo(clusterID string, order fleet.Order, s fleet.Server) bool {
	if s.Assignment.Assigned() {
		return s.Assignment.ClusterID == clusterID
	}
	return order.State != fleet.OrderJoined
}

// projectsOf returns the Cloud projects of a cluster's orders, node pools, links and add-ons, and of these servers.
func (o *clusters) projectsOf(ctx context.Context, c fleet.Cluster, servers []fleet.Server) ([]*cloudproject.Project, error) {
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID})
	if err != nil {
		return nil, err
	}
	used := map[string]bool{c.Cloud.Balancer.AccountID: true, c.Cloud.Network.AccountID: true}
	for _, order := range orders {
		used[order.AccountID] = true
	}
	pools, err := o.Store.WorkerGroups(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	for _, g := range pools {
		used[g.AccountID] = true
	}
	resources, err := o.Store.ResourceOrders(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	for _, order := range resources {
		used[order.AccountID] = true
	}
	addons, err := o.Store.AllAddons(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	for _, a := range addons {
		used[a.AccountID] = true
	}
	for _, s := range servers {
		used[s.AccountID] = true
	}

	var projects []*cloudproject.Project
	accounts, err := o.Store.Accounts(rights.Unscoped(ctx))
	for _, a := range accounts {
		if !used[a.ID] || a.Provider != fleet.HetznerCloud {
			continue
		}
		p, err := cloudproject.Open(ctx, o.Store, o.Drivers, a.ID)
		if err != nil {
			return nil, err
		}
		projects = append(projects, p)
	}
	return projects, err
}

// findStaying lists what is still billed after the destruction. It adds the other resources to d.Delete.
func (o *clusters) findStaying(
	ctx context.Context, req destroyClusterRequest, d *doomedCluster,
) (stays []provider.Resource, err error) {
	c := req.Cluster
	servers, err := o.Store.Servers(rights.Unscoped(ctx), store.ServerFilter{WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID})
	if err != nil {
		return nil, err
	}
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool {
		if s.Assignment.Assigned() {
			return s.Assignment.ClusterID != c.ID
		}
		return !slices.ContainsFunc(orders, func(order fleet.Order) bool { return order.ServerID == s.ID })
	})
	projects, err := o.projectsOf(ctx, c, servers)
	if err != nil {
		return nil, err
	}

	catalogs := map[string]provider.Catalog{}
	for _, p := range projects {
		plan, err := o.planTeardown(ctx, p, req, *d)
		if err != nil {
			return nil, err
		}
		stays, d.Delete = UnionOfResources(stays, plan.Stays), UnionOfResources(d.Delete, plan.Delete)
		d.Accounts = append(d.Accounts, p.Account.ID)
		if catalogs[p.Account.ID], err = p.Driver.Catalog(ctx); err != nil {
			return nil, err
		}
	}
	unknown, err := o.findUnknownServers(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, s := range unknown {
		if strings.HasPrefix(s.Name, c.Name+"-") {
			stays = append(stays, cloudproject.ServerResource(catalogs[s.AccountID], s))
		}
	}
	for _, s := range servers {
		if !containsDoomed(d.Servers, s) {
			stays = append(stays, cloudproject.ServerResource(catalogs[s.AccountID], s))
		}
	}
	return stays, nil
}

func containsDoomed(all []doomedServer, s fleet.Server) bool {
	return slices.ContainsFunc(all, func(d doomedServer) bool { return d.ID == s.ID })
}

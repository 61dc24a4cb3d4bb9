package cloudproject

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// TeardownRequest selects the resources, other than servers, that are deleted with a cluster.
type TeardownRequest struct {
	ClusterID  string
	Balancers  bool // and the network
	Volumes    bool
	Kubernetes kube.CloudResources // as read before the servers were deleted
	Deleted    map[string]bool     // the provider IDs of the cluster's servers that are or will be deleted
	Others     Workloads           // other clusters may claim a volume too
}

// Teardown sorts a project's resources for the destruction of a cluster.
type Teardown struct {
	Delete []provider.Resource // a network follows its load balancers
	Stays  []provider.Resource // the cluster's other resources, and resources that no other cluster has used
}

// PlanTeardown reads the project's resources. It changes nothing.
func (p *Project) PlanTeardown(ctx context.Context, req TeardownRequest) (Teardown, error) {
	ctx = rights.Unscoped(ctx) // other clusters may use a resource
	resources, err := p.Driver.Resources(ctx)
	if err != nil {
		return Teardown{}, err
	}
	t := teardownPlanner{TeardownRequest: req, project: p}
	if t.use, err = p.loadResourceUse(ctx, req.ClusterID); err != nil {
		return Teardown{}, err
	}
	if t.orders, err = p.store.ResourceOrders(ctx, req.ClusterID); err != nil {
		return Teardown{}, err
	}
	if err := t.findFormerServers(ctx); err != nil {
		return Teardown{}, err
	}
	isDoomed := func(r provider.Resource) bool { return r.Kind == provider.Volume && req.Volumes && t.isOfCluster(r) }
	if t.use.claims, err = p.readClaims(ctx, req.Others, req.ClusterID, resources, isDoomed); err != nil {
		return Teardown{}, err
	}
	for _, r := range resources {
		t.add(r)
	}
	return t.Teardown, nil
}

type teardownPlanner struct {
	TeardownRequest
	Teardown
	project *Project
	use     resourceUse
	orders  []fleet.ResourceOrder
}

// findFormerServers counts the deleted servers of the cluster as its own, because their snapshots name them.
func (t *teardownPlanner) findFormerServers(ctx context.Context) error {
	orders, err := t.project.store.Orders(ctx, store.OrderFilter{ClusterID: t.ClusterID, AccountID: t.project.Account.ID})
	for _, o := range orders {
		if t.use.clusterOf[o.ProviderID] == "" && o.ProviderID != "" {
			t.use.clusterOf[o.ProviderID] = t.ClusterID
		}
	}
	return err
}

func (t *teardownPlanner) isOfCluster(r provider.Resource) bool {
	_, isOfService := t.Kubernetes.Services[r.Labels[provider.ServiceLabel]]
	isClaimed := r.Kind == provider.Volume && slices.Contains(t.Kubernetes.Volumes, r.ID)
	return isOfService || isClaimed || t.project.hasClusterLabels(r, t.ClusterID)
}

// isUsedByCluster reports whether the cluster or one of its servers uses a resource that it did not create.
func (t *teardownPlanner) isUsedByCluster(r provider.Resource) bool {
	isItsServer := func(id string) bool { return t.use.clusterOf[id] == t.ClusterID }
	_, isLinked := t.use.linked[keyOf(r)]
	return isItsServer(r.ServerID) || slices.ContainsFunc(r.Targets, isItsServer) || isLinked && !t.use.linkedElsewhere[keyOf(r)]
}

func (t *teardownPlanner) add(r provider.Resource) {
	service, isOfService := t.Kubernetes.Services[r.Labels[provider.ServiceLabel]]
	if isOfService {
		r.Detail += ", Service " + service.Name
	}
	if claim := t.Kubernetes.Claims[r.ID]; r.Kind == provider.Volume && claim != "" {
		r.Detail += ", claim " + claim
	}
	isOfCluster := t.isOfCluster(r)
	requested := map[provider.ResourceKind]bool{
		provider.Balancer: t.Balancers, provider.CloudNetwork: t.Balancers, provider.Volume: t.Volumes,
	}
	if isOfCluster && requested[r.Kind] {
		reason := t.reasonToKeep(r)
		if reason == "" {
			t.Delete = append(t.Delete, r)
			return
		}
		r.Detail += ", " + reason
	}
	if isOfCluster || t.isUsedByCluster(r) && t.use.isOrphaned(r) {
		t.Stays = append(t.Stays, r)
	}
}

// reasonToKeep returns why one of the cluster's resources must not be deleted, or "".
func (t *teardownPlanner) reasonToKeep(r provider.Resource) string {
	isOrdered := slices.ContainsFunc(t.orders, func(o fleet.ResourceOrder) bool { return r.Fills(o) })
	service, isOfService := t.Kubernetes.Services[r.Labels[provider.ServiceLabel]]
	switch owner := r.Labels[provider.ClusterLabel]; {
	case r.Protected:
		return "protected"
	case t.use.claims.claimantOf(r).ID != "":
		return "claimed by another cluster"
	case r.Kind == provider.Volume && t.use.claims.describeDoubt(r) != "":
		return "another cluster did not answer and may claim it"
	case owner != "" && owner != t.ClusterID:
		return "created for another cluster"
	case t.isUsedByOthers(r):
		return "still in use"
	case r.Kind == provider.Volume, isOrdered:
		return ""
	case !isOfService:
		return "not in the manager's records"
	case r.Name != service.DefaultBalancer:
		return "may have been adopted"
	}
	return ""
}

func (t *teardownPlanner) isUsedByOthers(r provider.Resource) bool {
	serverStays := func(id string) bool { return id != "" && !t.Deleted[id] }
	balancerStays := func(id string) bool {
		return !slices.ContainsFunc(t.Delete, provider.Resource{Kind: provider.Balancer, ID: id}.Is)
	}
	switch {
	case t.use.linkedElsewhere[keyOf(r)]:
		return true
	case r.Kind == provider.Balancer:
		return t.use.hasActiveTarget(r)
	case r.Kind == provider.CloudNetwork:
		return slices.ContainsFunc(r.Targets, serverStays) || slices.ContainsFunc(r.Balancers, balancerStays)
	}
	return serverStays(r.ServerID)
}

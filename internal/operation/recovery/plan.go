package recovery

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/store"
)

// rebuild is the stored plan of a recovery on new control planes.
type rebuild struct {
	SnapshotID string       `json:"snapshot"`
	Lost       []lostServer `json:"lost,omitempty"`
	Inherited  []string     `json:"inherited,omitempty"` // see titlesOf
	// Endpoint is "" if the endpoint stays, and fleet.PendingEndpoint if it moves to the first control plane.
	Endpoint       string `json:"endpoint,omitempty"`
	UnlinkBalancer bool   `json:"unlinkBalancer,omitempty"` // it was deleted

	Named         []string      `json:"named,omitempty"` // IDs of the servers that are installed as control planes
	ControlPlanes cloud.Planned `json:"controlPlanes,omitzero"`
	Workers       []fleet.Order `json:"workers,omitempty"`  // outside node pools
	Replaced      []string      `json:"replaced,omitempty"` // the names of their predecessors
	Pools         []poolRefill  `json:"pools,omitempty"`
}

// lostServer is a server that leaves the cluster, or is installed again.
type lostServer struct {
	ID          string     `json:"id"`
	Name        string     `json:"name"`
	Hostname    string     `json:"hostname"`
	Role        fleet.Role `json:"role"`
	IsDeleted   bool       `json:"deleted,omitempty"`
	Reinstall   bool       `json:"reinstall,omitempty"`
	DeleteAfter bool       `json:"deleteAfter,omitempty"`
}

// orders reports whether the rebuild may buy a server.
func (r *rebuild) orders() bool { return len(r.ControlPlanes.Orders)+len(r.Workers)+len(r.Pools) > 0 }

// plan is a checked rebuild.
type plan struct {
	rebuild
	req      request
	snapshot fleet.EtcdSnapshot

	gone        []suspect // in the order of Lost
	successors  []suspect
	silent      []string       // workers that stay in the cluster
	named       []fleet.Server // in the order of Named
	inheritance []cloudproject.Inheritance
	unfilled    []fleet.Order
	purchases   []client.ResourceChange
	monthly     fleet.Price // of the purchases
	warnings    []string
}

// planRebuild asks the providers and the servers. It changes nothing, except that it may sync an account.
func (rc *recoverer) planRebuild(ctx context.Context, req request) (_ *plan, err error) {
	c, p := req.Cluster, &plan{req: req}
	if err := rc.checkEndpointIsSilent(ctx, c); err != nil {
		return nil, err
	}
	if p.snapshot, err = rc.chooseSnapshot(ctx, req); err != nil {
		return nil, err
	}
	p.SnapshotID = p.snapshot.ID
	if err := rc.checkIsAlone(ctx, c); err != nil {
		return nil, err
	}
	if p.inheritance, err = rc.findInheritance(ctx, c); err != nil {
		return nil, err
	}
	p.Inherited = titlesOf(p.inheritance)

	for _, stage := range []func(context.Context, *plan) error{
		rc.planLosses, rc.planNamed, rc.planEndpoint, rc.planControlPlanes, rc.planWorkers,
	} {
		if err := stage(ctx, p); err != nil {
			return nil, err
		}
	}
	if len(p.purchases)+len(p.Pools)+len(p.Inherited) > 0 {
		if err := cloud.CheckMayOrder(ctx); err != nil {
			return nil, err
		}
	}
	confirm := recoverCommand(req, func(o *verb.RecoverOptions) { o.PredecessorStopped = true })
	if err := checkPredecessorStopped(req.Options.Predecessor, p.Inherited, confirm); err != nil {
		return nil, err
	}
	return p, fleet.CheckMaxMonthly(p.monthly, req.Options.MaxMonthly)
}

func (rc *recoverer) chooseSnapshot(ctx context.Context, req request) (fleet.EtcdSnapshot, error) {
	c := req.Cluster
	if snapshot, err := rc.Clusters.RequestedSnapshot(ctx, req); snapshot.ID != "" || err != nil {
		return snapshot, err
	}
	restore := fleet.Command("cluster recover", c.Name, "--identity", "FILE")
	if c.BootstrappedAt.IsZero() {
		return fleet.EtcdSnapshot{}, fleet.Errorf(fleet.Refused, "cluster %s has no etcd yet", c.Name).
			WithHint("if it is new, bootstrap it: %s. To restore its latest backup: %s", fleet.Command("cluster bootstrap", c.Name), restore)
	}
	return fleet.EtcdSnapshot{}, fleet.Errorf(fleet.Refused, "cluster %s has no reachable control plane, so it needs a backup", c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithSuggestedField("snapshot").
		WithHint("first try to bring one back, which loses no data: %s. Otherwise restore the latest backup: %s",
			fleet.Command("cluster health", c.Name), restore)
}

// checkIsAlone refuses while the cluster runs under another record, or an operation may continue during the rebuild.
func (rc *recoverer) checkIsAlone(ctx context.Context, c fleet.Cluster) error {
	others, err := duplicate.FindLive(ctx, rc.Store, rc.Drivers, c)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(others, func(r duplicate.Record) bool { return r.SharesCA }); i >= 0 {
		return fleet.Errorf(fleet.Refused, "cluster %s has the same CA, and its control plane %s may be running",
			others[i].Name, others[i].ControlPlanes[0].Name).WithCause(fleet.Cause{Code: fleet.CodeDuplicate}).
			WithHint("if it has taken the place of %s, use it instead: %s", c.Name, fleet.Command("cluster health", others[i].Name))
	}

	active, err := rc.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Active: true, TopLevel: true})
	for _, op := range active {
		if v := verb.ByKind(op.Kind); !slices.Contains(harmlessKinds, op.Kind) && !v.ReadOnly {
			return fleet.Errorf(fleet.Refused, "another operation is running on cluster %s: %s", c.Name, v.Noun).
				WithCause(fleet.Cause{Code: fleet.CodeBusy}).
				WithHint("wait for it, or cancel it, so that it does not continue during the recovery: %s", fleet.Command("operation cancel", op.ID))
		}
	}
	return err
}

// planLosses classifies the cluster's servers as lost or surviving.
func (rc *recoverer) planLosses(ctx context.Context, p *plan) error {
	c := p.req.Cluster
	suspects, err := rc.findSuspects(ctx, c, p.snapshot)
	if err != nil {
		return err
	}
	if err := checkNamesKnown(p.req, suspects); err != nil {
		return err
	}
	isRebuilding, err := rc.Store.IsRebuilding(ctx, c)
	if err != nil {
		return err
	}
	for _, s := range suspects {
		f, err := successor, error(nil) // needsRebuild has found no data on it
		if awaitsEtcd := isRebuilding && s.login == fleet.ProbeYes && s.hasControlPlaneConfig(); !awaitsEtcd {
			f, err = decideFate(p.req, s)
		}
		if err != nil {
			return err
		}
		if err := p.add(s, f); err != nil {
			return err
		}
	}
	return nil
}

// hasControlPlaneConfig reports whether the manager has installed the server as a control plane of its cluster.
func (s suspect) hasControlPlaneConfig() bool {
	return s.Assignment.Role == fleet.ControlPlane && s.State != fleet.Known
}

func (p *plan) add(s suspect, f fate) error {
	switch {
	case f == successor:
		p.successors = append(p.successors, s)
	case f == untouched && s.role == fleet.Worker && s.IsNode() && s.login != fleet.ProbeYes:
		p.silent = append(p.silent, s.Name)
	case f == untouched, s.isDeleted && !s.Assignment.Assigned():
	default:
		isOwned := s.own.Ours || slices.Contains(p.Inherited, "server "+s.Name)
		deleteAfter := p.req.Options.DeleteLost && isOwned && f == lost && !s.isDeleted
		if err := s.own.CheckUnprotected(); deleteAfter && err != nil {
			return err
		}
		p.gone, p.Lost = append(p.gone, s), append(p.Lost, lostServer{
			ID: s.ID, Name: s.Name, Hostname: s.Hostname(), Role: s.role,
			IsDeleted: s.isDeleted, Reinstall: f == reinstalled, DeleteAfter: deleteAfter,
		})
	}
	return nil
}

// planNamed checks the servers that the user has named as the new control planes.
func (rc *recoverer) planNamed(ctx context.Context, p *plan) error {
	c, options := p.req.Cluster, p.req.Options
	if options.With != "" && options.Type+options.Location != "" {
		return fleet.Errorf(fleet.Invalid, "--with orders no control plane, so it conflicts with --type and --location").
			WithHint("omit one of them")
	}
	for _, s := range p.successors {
		if !s.isOrdered {
			p.Named = append(p.Named, s.ID)
		}
	}
	for _, ref := range options.NewServers() {
		s, err := rc.Store.Server(ctx, ref)
		isSame := func(other suspect) bool { return other.ID == s.ID }
		i := slices.IndexFunc(p.gone, isSame)
		switch {
		case err != nil:
			return err
		case slices.Contains(p.Named, s.ID), slices.ContainsFunc(p.successors, isSame):
			continue
		case !s.MissingAt.IsZero() || i >= 0 && p.gone[i].isDeleted:
			return fleet.Errorf(fleet.Invalid, "server %s no longer exists at its provider", s.Name).WithHint("name another one")
		case s.Assignment.Assigned() && (i < 0 || !p.Lost[i].Reinstall):
			return fleet.Errorf(fleet.Refused, "server %s is assigned to a cluster, and is not a lost control plane of %s", s.Name, c.Name).
				WithHint("name unassigned servers: %s", fleet.Command("server list", ""))
		}
		p.named, p.Named = append(p.named, s), append(p.Named, s.ID)
	}
	if len(p.named) == 0 {
		return nil
	}
	_, err := rc.Assignments.AssignServers(ctx, p.req.Actor, assignRequest(c, p.Named, true))
	return err
}

func assignRequest(c fleet.Cluster, ids []string, dryRun bool) manage.AssignRequest {
	servers := lists.Map(ids, func(id string) client.ServerRole { return client.ServerRole{Server: id, Role: client.ControlPlane} })
	return manage.AssignRequest{AssignRequest: client.AssignRequest{Cluster: c.ID, Servers: servers, DryRun: dryRun}}
}

// planEndpoint moves an endpoint that was the address of a lost server, or of a deleted load balancer.
func (rc *recoverer) planEndpoint(ctx context.Context, p *plan) error {
	c := p.req.Cluster
	if link := c.Cloud.Balancer; link.ID != "" {
		driver, err := rc.runner.NetworkDriver(ctx, link.AccountID)
		if err != nil {
			return err
		}
		_, err = driver.LoadBalancer(ctx, link.ID)
		if p.UnlinkBalancer = fleet.KindOf(err) == fleet.NotFound; err != nil && !p.UnlinkBalancer {
			return err
		}
	}
	isGone := p.UnlinkBalancer && c.Endpoint == c.Cloud.Balancer.Endpoint
	for i, s := range p.gone {
		isGone = isGone || operation.EndpointPointsTo(c.Endpoint, s.Server) && !p.Lost[i].Reinstall
	}

	switch wanted := strings.TrimSuffix(p.req.Options.Endpoint, "/"); {
	case wanted != "" && wanted != c.Endpoint:
		p.Endpoint = wanted
		return fleet.CheckEndpoint(c.Name, wanted)
	case wanted == "" && (isGone || c.Endpoint == fleet.PendingEndpoint):
		p.Endpoint = fleet.PendingEndpoint
	}
	return nil
}

// checkConsent keeps --yes alone from buying anything.
func (p *plan) checkConsent(req request) error {
	if len(p.purchases) == 0 || req.IsPreviewed || req.Options.MaxMonthly != "" {
		return nil
	}
	allow := func(o *verb.RecoverOptions) { o.MaxMonthly = p.monthly.Rounded().Net }
	return fleet.Errorf(fleet.Refused, "cluster %s has no reachable control plane, and its recovery orders %s for up to %s per month",
		req.Cluster.Name, fleet.FormatCount(len(p.purchases), "server"), p.monthly).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
		WithHint("review the plan without --yes, or allow that cost: %s", recoverCommand(req, allow))
}

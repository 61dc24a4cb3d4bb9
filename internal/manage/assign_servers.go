package manage

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/privatenet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// AssignRequest is the request for AssignServers.
type AssignRequest struct {
	client.AssignRequest
	// Reassign is for a form with a row for each server. It also moves servers from other clusters, changes roles and
	// publishes drafts, and a rejected server does not stop the others.
	Reassign bool
}

// Addition describes the servers that AssignServers adds to a cluster.
type Addition struct {
	Cluster fleet.Cluster // without an ID until it is created
	Members []NewMember   // in the order of the request
	Setup   Setup         // of a new cluster

	skipsRejected bool
}

// NewMember is one server of an Addition.
type NewMember struct {
	Proposal
	Server fleet.Server
	Role   fleet.Role
	Err    error // why it was rejected; only with Reassign

	unchanged bool // it has its assignment already
}

// assignFunc is Assign or AssignWithoutProbe.
type assignFunc func(ctx context.Context, actor, ref string, change client.AssignmentChange) (fleet.Server, error)

// AssignServers adds servers to a cluster, which it creates on request. It chooses their roles, node names and private
// addresses, and the endpoint of a cluster that has none. Each server has its own transaction. Members
// keep their assignments, so repeating an interrupted request completes it.
func (m *Manager) AssignServers(ctx context.Context, actor string, req AssignRequest) (Addition, error) {
	a, err := m.planAddition(ctx, req)
	if err != nil {
		return a, err
	}
	if err := m.planPrivateAddresses(ctx, &a); err != nil {
		return a, err
	}
	if req.NewCluster != nil {
		if err := m.createTargetCluster(ctx, actor, req, &a); err != nil {
			return a, err
		}
	}
	if req.DryRun {
		a.Cluster.Endpoint = a.endpoint()
		return a, nil
	}
	err = m.saveAddition(ctx, actor, &a, m.Assign)
	return a, err
}

// createTargetCluster validates the request's new cluster, and creates it unless the request is a dry run.
func (m *Manager) createTargetCluster(ctx context.Context, actor string, req AssignRequest, a *Addition) (err error) {
	n, accountID := *req.NewCluster, ""
	n.Endpoint = a.endpoint()
	for _, member := range a.Members {
		if member.Server.Provider == fleet.HetznerCloud {
			accountID = cmp.Or(accountID, member.Server.AccountID)
		}
	}
	if a.Setup, err = m.previewSetup(ctx, n, accountID); err != nil || req.DryRun {
		return err
	}
	created, err := m.CreateClusterWith(ctx, actor, n, a.Setup, nil)
	if err == nil {
		a.Cluster = created
	}
	return err
}

// AssignOrdered is AssignServers for the new server of an order. Its node keeps the ordered name, and Hetzner has chosen
// its private address, if it has one.
func (m *Manager) AssignOrdered(ctx context.Context, order fleet.Order, s fleet.Server, privateIP string) (Addition, error) {
	servers := []client.ServerRole{{Server: s.ID, Role: string(cmp.Or(s.Assignment.Role, order.Role))}}
	req := client.AssignRequest{Cluster: order.ClusterID, Servers: servers}
	a, err := m.planAddition(ctx, AssignRequest{AssignRequest: req})
	if err != nil {
		return a, err
	}
	a.Members[0].Proposal = Proposal{PrivateIP: privateIP}
	err = m.saveAddition(ctx, order.Actor, &a, m.assignWithPoolSettings(order))
	return a, err
}

func (m *Manager) saveAddition(ctx context.Context, actor string, a *Addition, assign assignFunc) error {
	if err := m.savePendingEndpoint(ctx, actor, a); err != nil {
		return err
	}
	for i := range a.Members {
		n := &a.Members[i]
		if n.unchanged || n.Err != nil {
			continue
		}
		assigned, err := assign(ctx, actor, n.Server.ID, client.AssignmentChange{
			Cluster: &a.Cluster.ID, Role: new(string(n.Role)), Hostname: &n.Hostname, PrivateIP: &n.PrivateIP,
		})
		switch {
		case err == nil:
			n.Server = assigned
		case a.skipsRejected:
			n.Err = err
		default:
			return err
		}
	}
	return nil
}

// savePendingEndpoint needs no operation, because no node has a machine config with a pending endpoint.
func (m *Manager) savePendingEndpoint(ctx context.Context, actor string, a *Addition) error {
	c := a.Cluster
	if c.Endpoint = a.endpoint(); c.Endpoint == a.Cluster.Endpoint {
		return nil
	}
	if err := rights.CheckAction(ctx, "set-cluster-endpoint", c.ID); err != nil {
		return err
	}
	if err := fleet.CheckEndpoint(c.Name, c.Endpoint); err != nil {
		return err
	}
	if err := m.Store.PatchCluster(ctx, a.Cluster, c); err != nil {
		return err
	}
	a.Cluster = c
	return m.Store.Audit(ctx, actor, verb.Endpoint.Kind, "cluster", c.ID, c.Name+": endpoint "+c.Endpoint)
}

// endpoint returns the cluster's endpoint, or else that of its load balancer or of the first control plane in a.
func (a *Addition) endpoint() string {
	if a.Cluster.Endpoint != fleet.PendingEndpoint {
		return a.Cluster.Endpoint
	}
	if balancer := a.Cluster.Cloud.Balancer.Endpoint; balancer != "" {
		return balancer
	}
	for _, n := range a.Members {
		if n.Role == fleet.ControlPlane && n.Err == nil {
			return fleet.EndpointAt(n.Server.Address())
		}
	}
	return fleet.PendingEndpoint
}

// planAddition writes nothing.
func (m *Manager) planAddition(ctx context.Context, req AssignRequest) (a Addition, err error) {
	c, members, err := m.loadTargetCluster(ctx, req)
	if err != nil {
		return a, err
	}
	servers, err := m.loadServersToAssign(ctx, c, req)
	if err != nil {
		return a, err
	}
	roles := chooseRoles(req, servers, fleet.HasOtherControlPlanes(members, servers))
	if req.NewCluster != nil && !slices.Contains(roles, fleet.ControlPlane) {
		return a, fleet.Errorf(fleet.Invalid, "a new cluster needs a control plane").
			WithHint("assign that role to one or three of the selected servers")
	}

	a = Addition{Cluster: c, skipsRejected: req.Reassign}
	for i, proposal := range ProposeAssignments(c, members, servers) {
		n, old := NewMember{Proposal: proposal, Server: servers[i], Role: roles[i]}, servers[i].Assignment
		isMember := old.Assigned() && old.ClusterID == c.ID
		publishesDraft := old.Draft && req.Reassign
		if n.unchanged = isMember && old.Role == n.Role && !publishesDraft; !n.unchanged {
			n.Err = rights.CheckAction(ctx, "assign-server", c.ID, old.ClusterID)
		}
		if n.Err != nil && !a.skipsRejected {
			return a, n.Err
		}
		if !isMember && c.CloudNetwork != "" && n.Server.Provider == fleet.HetznerCloud {
			n.PrivateIP = "" // Hetzner chooses it
		}
		a.Members = append(a.Members, n)
	}
	return a, nil
}

// planPrivateAddresses rejects servers that could not reach the Cloud network of their cluster. It drops proposed
// addresses outside the vSwitch subnet; the install chooses others.
func (m *Manager) planPrivateAddresses(ctx context.Context, a *Addition) error {
	joiner := privatenet.Joiner{Layers: m.Layers, Drivers: m.Drivers}
	for i := range a.Members {
		n := &a.Members[i]
		if a.Cluster.ID == "" || n.unchanged || n.Err != nil {
			continue
		}
		s := n.Server
		s.Assignment = fleet.Assignment{ClusterID: a.Cluster.ID, Role: n.Role, Hostname: n.Hostname}
		plan, err := joiner.Plan(ctx, s)
		if n.Err = err; err != nil && !a.skipsRejected {
			return err
		}
		if plan.Subnet.IsValid() && !plan.Accepts(n.PrivateIP) {
			n.PrivateIP = ""
		}
	}
	return nil
}

// loadTargetCluster returns the request's cluster and its servers. A new cluster has only the fields that a plan needs.
func (m *Manager) loadTargetCluster(ctx context.Context, req AssignRequest) (c fleet.Cluster, members []fleet.Server, err error) {
	n := req.NewCluster
	if (n == nil) == (req.Cluster == "") {
		return c, nil, fleet.Errorf(fleet.Invalid, "specify either cluster or newCluster")
	}
	if n == nil {
		if c, err = m.Store.Cluster(ctx, req.Cluster); err != nil {
			return c, nil, err
		}
		members, err = m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
		return c, members, err
	}

	if err := rights.CheckAction(ctx, "create-cluster"); err != nil {
		return c, nil, err
	}
	if n.Secrets != "" {
		return c, nil, fleet.Errorf(fleet.Invalid, "newCluster cannot import secrets").WithHint("create the cluster first")
	}
	c = fleet.Cluster{Name: n.Name, Endpoint: cmp.Or(n.Endpoint, fleet.PendingEndpoint), PrivateNetwork: n.PrivateNetwork}
	err = m.LinkCloud(ctx, &c, &n.LoadBalancer, &n.CloudNetwork)
	return c, nil, err
}

func (m *Manager) loadServersToAssign(ctx context.Context, c fleet.Cluster, req AssignRequest) ([]fleet.Server, error) {
	var servers []fleet.Server
	for _, wanted := range req.Servers {
		s, err := m.Store.Server(ctx, wanted.Server)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(servers, func(other fleet.Server) bool { return other.ID == s.ID }) {
			return nil, fleet.Errorf(fleet.Invalid, "server %s is listed twice", s.Name)
		}
		changesRole := wanted.Role != "" && fleet.Role(wanted.Role) != s.Assignment.Role
		changes := changesRole || s.Assignment.ClusterID != c.ID
		if s.Assignment.Assigned() && changes && !req.Reassign {
			return nil, fleet.Errorf(fleet.Conflict, "server %s already has another cluster or role", s.Name).
				WithHint("unassign it first")
		}
		servers = append(servers, s)
	}
	return servers, nil
}

// chooseRoles returns the requested role of each server, or else its default.
func chooseRoles(req AssignRequest, servers []fleet.Server, hasPlanes bool) []fleet.Role {
	resolve := func(servers []fleet.Server) []fleet.Role {
		roles := fleet.DefaultRoles(servers, hasPlanes)
		for i, wanted := range req.Servers {
			roles[i] = cmp.Or(fleet.Role(wanted.Role), roles[i])
		}
		if req.Reassign && !hasPlanes { // scripts rely on the first three
			placement.SpreadRoles(roles, servers)
		}
		fleet.ResolveRoles(roles, hasPlanes)
		return roles
	}
	if req.Reassign {
		return resolve(servers)
	}

	// An interrupted request may have assigned one of three control planes. Keep to its choice if the members match it.
	unassigned := slices.Clone(servers)
	for i := range unassigned {
		unassigned[i].Assignment = fleet.Assignment{}
	}
	roles := resolve(unassigned)
	for i, s := range servers {
		if s.Assignment.Assigned() && s.Assignment.Role != roles[i] {
			return resolve(servers)
		}
	}
	return roles
}

// PoolSettings returns the settings of an order's node pool. They are zero if it has none.
func (m *Manager) PoolSettings(ctx context.Context, order fleet.Order) (fleet.NodeSettings, error) {
	g, err := m.Store.WorkerGroup(ctx, order.GroupID)
	if fleet.KindOf(err) == fleet.NotFound {
		return fleet.NodeSettings{}, nil
	}
	return g.NodeSettings, err
}

// assignWithPoolSettings adds the config and schematic of an order's pool to its assignment. It reads them again
// afterwards, because a concurrent change of the pool skips a server that is still unassigned.
func (m *Manager) assignWithPoolSettings(order fleet.Order) assignFunc {
	return func(ctx context.Context, actor, ref string, change client.AssignmentChange) (s fleet.Server, err error) {
		for {
			pool, err := m.PoolSettings(ctx, order)
			isCurrent := s.Assignment.ConfigID == pool.ConfigID && s.Assignment.SchematicID == pool.SchematicID
			if err != nil || s.Assignment.Assigned() && isCurrent {
				return s, err
			}
			change.Config, change.Schematic = &pool.ConfigID, &pool.SchematicID
			if s, err = m.AssignWithoutProbe(ctx, actor, ref, change); err != nil {
				return s, err
			}
		}
	}
}

package controlplanes

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// observe returns the control planes, including a second one that waits for the third. It refuses a cluster without a
// quorum, or with a control plane whose fate is open.
func (ch *Changer) observe(ctx context.Context, p *Plan, servers []fleet.Server, lost []string) ([]clusterspec.Member, error) {
	c := p.cluster
	for _, name := range lost {
		if !slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.Name == name }) {
			return nil, fleet.Errorf(fleet.NotFound, "cluster %s has no control plane %q", c.Name, name).
				WithHint("list them: %s", fleet.Command("cluster health", c.Name))
		}
	}
	nodes := lists.Filter(servers, func(s fleet.Server) bool { return s.IsNode() })
	view := ch.Etcd.Inspect(ctx, c, nodes)
	if view.Problem != "" && !view.Alarmed {
		if err := ch.checkRecordsAreCurrent(ctx, p); err != nil {
			return nil, err
		}
		return nil, fleet.Errorf(fleet.Refused, "etcd of cluster %s has no quorum, so nothing is ordered: %s", c.Name, view.Problem).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
			WithHint("find the cause: %s. If most control planes are lost for good: %s",
				fleet.Command("cluster health", c.Name), fleet.Command("cluster recover", c.Name))
	}
	members, err := ch.observeOrders(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := ch.checkAllMembersKnown(ctx, c, view, servers); err != nil {
		return nil, err
	}

	for _, s := range servers {
		m, err := ch.observeServer(ctx, c, s, view)
		if err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b clusterspec.Member) int { return fleet.CompareNames(a.Name, b.Name) })
	return members, nil
}

// checkRecordsAreCurrent tells a lost quorum from records that lack the running control planes, as after a restore.
func (ch *Changer) checkRecordsAreCurrent(ctx context.Context, p *Plan) error {
	project, err := cloudproject.Open(ctx, ch.Store, ch.Servers.Drivers, p.Spec.AccountID)
	if err != nil {
		return err
	}
	unknown := project.CheckAllKnown(ctx, ch.Now())
	if fleet.KindOf(unknown) != fleet.Refused {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "nothing is ordered: %w", unknown).
		WithHint("if they are nodes of %s, adopt them: %s", p.cluster.Name, fleet.AdoptAdvice(p.cluster.Name))
}

// observeOrders notes the unfilled orders, and returns the server that waits for a third control plane.
func (ch *Changer) observeOrders(ctx context.Context, p *Plan) (waiting []clusterspec.Member, err error) {
	orders, err := ch.Store.Orders(ctx, store.OrderFilter{ClusterID: p.cluster.ID, Open: true})
	for _, o := range orders {
		switch {
		case o.Role != fleet.ControlPlane || !o.State.IsUnfinished():
		case cloud.IsUnfilled(o):
			p.unfilled = append(p.unfilled, o)
		case cloud.IsSecondControlPlane(o):
			waiting = append(waiting, clusterspec.Member{
				ID: o.ServerID, Name: o.Name, Type: o.Type, Location: placement.CloudLocation(o.Location), IsOwned: true, Monthly: o.Agreed,
			})
		case o.Problem == "" || o.State == fleet.OrderSent:
			return nil, fleet.Errorf(fleet.Conflict, "control plane %s is still being created", o.Name).
				WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("try again when it has joined: %s", fleet.Command("server orders", ""))
		default:
			return nil, fleet.Errorf(fleet.Refused, "control plane %s has not joined: %s", o.Name, o.Problem).
				WithHint("continue its install: %s. Or delete it: %s",
					fleet.Command("up", p.cluster.Name), fleet.Command("server destroy", o.Name))
		}
	}
	return waiting, err
}

// checkAllMembersKnown keeps records that are out of date, as after a restore, from buying a control plane again.
func (ch *Changer) checkAllMembersKnown(ctx context.Context, c fleet.Cluster, view etcd.View, servers []fleet.Server) error {
	for _, m := range view.Members {
		isItsServer := func(s fleet.Server) bool { // a new server can get the address of a deleted one
			return m.RunsOn(s) && (m.Hostname == s.Hostname() || !ch.runner.IsDeletedAtProvider(ctx, s))
		}
		if slices.ContainsFunc(servers, isItsServer) {
			continue
		}
		return fleet.Errorf(fleet.Refused, "etcd of cluster %s has the member %s, which is none of its control planes", c.Name, m.Name()).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
			WithHint("if it is running, adopt it: %s. Otherwise see how to remove it: %s",
				fleet.Command("cluster adopt", c.Name), fleet.Command("cluster health", c.Name))
	}
	return nil
}

func (ch *Changer) observeServer(ctx context.Context, c fleet.Cluster, s fleet.Server, view etcd.View) (clusterspec.Member, error) {
	m := clusterspec.Member{ID: s.ID, Name: s.Name, IsEndpoint: operation.EndpointPointsTo(c.Endpoint, s)}
	if !s.IsNode() {
		return m, fleet.Errorf(fleet.Refused, "control plane %s is assigned, but is not a node yet", s.Name).
			WithHint("install it: %s. Or unassign it: %s", fleet.Command("server install", s.Ref()), fleet.UnassignCommand(s.Ref()))
	}
	own, err := ch.Servers.OwnershipOf(ctx, s)
	if err != nil {
		return m, err
	}
	if s.Provider == fleet.HetznerCloud {
		m.Type, m.Location, m.IsOwned, m.Monthly = s.Product, placement.CloudLocation(s.Location), own.Ours, own.Order.Agreed
	}

	// A running member comes first: the token of another project makes all servers look deleted.
	switch runs := func(e etcd.Member) bool { return e.RunsOn(s) && e.Running }; {
	case slices.ContainsFunc(view.Members, runs):
		m.State, m.IsOwned = clusterspec.Up, m.IsOwned && !own.Gone
	case own.Gone || ch.runner.IsDeletedAtProvider(ctx, s):
		m.State = clusterspec.Deleted
	case operation.IsConfirmedOff(ctx, ch.runner, s):
		m.State = clusterspec.Off
	default:
		m.State = clusterspec.Down
	}
	return m, nil
}

// IsOff reports whether the provider says that a server is powered off.
func (ch *Changer) IsOff(ctx context.Context, s fleet.Server) bool {
	return operation.IsConfirmedOff(ctx, ch.runner, s)
}

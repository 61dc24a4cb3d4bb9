package firewalls

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Plan is the firewall that a cluster should have, by the records.
type Plan struct {
	firewall.Plan
	Cluster fleet.Cluster
	Record  fleet.Firewall
	Facts   firewall.Facts
	Members []Member
	Ingress fleet.ClusterIngress // the plan, compiled for Talos

	unproven []netip.Addr // the manager's addresses that have reached no node
}

// Member is a server that the firewall lets in and protects.
type Member struct {
	fleet.Server
	Operation fleet.Operation   // the active one; zero if there is none
	Wanted    fleet.NodeNetwork // by its settings
	Running   fleet.NodeNetwork // as last observed; Wanted until then
	Addresses []netip.Prefix
}

// LoadPlan returns the plan for a cluster's saved settings.
func (o *Operations) LoadPlan(ctx context.Context, clusterID string) (Plan, error) {
	c, err := o.Store.Cluster(ctx, clusterID)
	if err != nil {
		return Plan{}, err
	}
	record, err := o.Store.Firewall(ctx, c.ID)
	if err != nil {
		return Plan{}, err
	}
	return o.PlanFor(ctx, c, record)
}

// PlanFor returns the plan for a firewall, which need not be saved. It queries no node. If it refuses the settings, the result
// still has its facts and members.
func (o *Operations) PlanFor(ctx context.Context, c fleet.Cluster, record fleet.Firewall) (p Plan, err error) {
	p.Cluster, p.Record = c, record
	if p.Members, err = o.firewallMembers(ctx, c); err != nil {
		return p, err
	}
	addresses, err := o.Store.ManagerAddresses(ctx, c.ID)
	if err != nil {
		return p, err
	}

	gone, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, Problem: fleet.ProblemGone, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return p, err
	}

	records, err := o.Renderer.Records(ctx)
	if err != nil {
		return p, err
	}

	p.collectFacts(gone)
	p.Facts.CloudNetwork = records.Layer(fleet.ScopeCluster, c.ID).NodeNetwork()
	p.Facts.Private = cmp.Or(p.Facts.Private, p.Facts.CloudNetwork)
	p.unproven = firewall.UnprovenAddresses(addresses, o.Now())
	p.Facts.Manager = firewall.LocateManager(record.Settings, addresses, o.Now())
	p.Plan, err = firewall.NewPlan(record.Settings, p.Facts)
	p.Ingress = p.Plan.Ingress()
	p.KeepRulesOnOldTalos()
	return p, err
}

func (o *Operations) firewallMembers(ctx context.Context, c fleet.Cluster) (members []Member, err error) {
	active, err := o.activeOperationsByServer(ctx, c.ID) // first: an install that ends meanwhile has made its server a node
	if err != nil {
		return nil, err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true})
	if err != nil {
		return nil, err
	}

	for _, s := range servers {
		m := Member{Server: s, Operation: active[s.ID]}
		if !m.belongs() {
			continue
		}
		cfg, err := o.Renderer.CollectInput(ctx, s)
		if err == nil {
			m.Wanted, err = o.Renderer.Cache.NetworkOf(ctx, cfg.Input)
		}
		if err != nil && fleet.KindOf(err) != fleet.Invalid {
			return nil, err
		}
		if m.Running = m.Wanted; m.IsObserved() {
			m.Running = *s.Observed.Network
		}
		if err != nil { // settings that do not render reach no node
			m.Wanted = m.Running
		}
		m.Addresses = m.collectAddresses()
		members = append(members, m)
	}
	return members, nil
}

// activeOperationsByServer returns the unfinished operations on the servers of a cluster.
func (o *Operations) activeOperationsByServer(ctx context.Context, clusterID string) (map[string]fleet.Operation, error) {
	all, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Active: true})
	byServer := map[string]fleet.Operation{}
	for _, op := range all {
		if op.ServerID != "" {
			byServer[op.ServerID] = op
		}
	}
	return byServer, err
}

// belongs reports whether the server is a node, may run as one, or is becoming one. The provider gives the address of a server that
// is gone to its next customer. One that was Ready after it went missing has only moved to another account.
func (m *Member) belongs() bool {
	if !m.MissingAt.IsZero() && m.State != fleet.Ready && m.StateSince.Sub(m.MissingAt) < time.Hour {
		return false
	}
	return m.State != fleet.Known || m.IsUnadopted() || m.Operation.Kind == verb.Install.Kind
}

// IsObserved reports whether Running comes from the node.
func (m *Member) IsObserved() bool { return m.Observed != nil && m.Observed.Network != nil }

// collectAddresses returns the addresses in the server's record, in its settings, and on its node. They differ while one changes.
func (m *Member) collectAddresses() (all []netip.Prefix) {
	if p, err := netip.ParsePrefix(m.IPv6Net); err == nil {
		all = append(all, p)
	}
	for _, text := range []string{m.IPv4, m.IPv6, m.Assignment.PrivateIP} {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, firewall.Single(a))
		}
	}
	return append(all, routableAddresses(slices.Concat(m.Wanted.Addresses, m.Running.Addresses))...)
}

func routableAddresses(addresses []netip.Addr) (all []netip.Prefix) {
	for _, a := range addresses {
		if a.IsGlobalUnicast() && !machineconfig.IsTunnelAddress(a) {
			all = append(all, firewall.Single(a))
		}
	}
	return all
}

func (p *Plan) collectFacts(gone []fleet.Server) {
	f := firewall.Facts{Cluster: p.Cluster.Name, Network: p.Record.Network, Balancer: p.Cluster.LoadBalancer}
	if private, err := netip.ParsePrefix(p.Cluster.PrivateNetwork); err == nil {
		f.Private = private.Masked()
	}
	for _, m := range p.Members {
		f.Members = append(f.Members, firewall.Member{Role: m.Assignment.Role, Addresses: m.Addresses})
		f.AddConfig(m.Assignment.Role, m.Wanted)
		f.AddConfig(m.Assignment.Role, m.Running)
		f.APIPort, f.Flannel = cmp.Or(f.APIPort, m.Running.APIPort), cmp.Or(f.Flannel, m.Wanted.Flannel)
		f.Network.Private = f.Network.Private && slices.ContainsFunc(m.Addresses, f.Private.Overlaps) &&
			!slices.ContainsFunc(m.Wanted.Subnets, func(p netip.Prefix) bool { return !f.Private.Overlaps(p) }) // it is about to leave it
	}

	for _, n := range p.Record.Network.Strangers {
		member := firewall.Member{Role: fleet.Worker, Addresses: routableAddresses(n.Addresses)}
		if n.ControlPlane {
			member.Role = fleet.ControlPlane
		}
		f.Members = append(f.Members, member)
	}
	for _, m := range p.Cluster.Health.Members {
		isGone := slices.ContainsFunc(gone, func(s fleet.Server) bool { return s.HasAddress(m.Address) })
		if a, err := netip.ParseAddr(m.Address); err == nil && !m.Learner && !isGone {
			f.Members = append(f.Members, firewall.Member{Role: fleet.ControlPlane, Addresses: routableAddresses([]netip.Addr{a})})
		}
	}
	f.Tunneled = p.isTunneled()
	p.Facts = f
}

// isTunneled reports whether all traffic between nodes takes KubeSpan. The tunnels must have been seen to work once; a node that is
// down later does not open the other ports again.
func (p *Plan) isTunneled() bool {
	for _, m := range p.Members {
		if !m.Wanted.Tunneled || !m.Running.Tunneled || !p.Record.Ingress.Tunneled && !m.Running.PeersUp {
			return false
		}
	}
	return len(p.Members) > 0 && (len(p.Record.Network.Strangers) == 0 || p.Record.Ingress.Tunneled)
}

// Misfit returns why a node gets none of Talos' rules, or "".
func (p *Plan) Misfit(m Member) string {
	return machineconfig.IngressMisfit(p.Ingress.Of(m.Assignment.Role), m.Running, cmp.Or(m.TalosVersion, p.Cluster.TalosVersion))
}

// IsBehind reports whether a node is not known to have the plan's rules.
func (p *Plan) IsBehind(m Member) bool {
	wanted := p.Ingress.Of(m.Assignment.Role).Hash
	switch {
	case wanted == "" || p.Misfit(m) != "":
		if wanted = ""; m.Running.Ingress == m.Wanted.Ingress { // patches may hold the documents of another manager
			wanted = m.Wanted.Ingress
		}
	case !m.MustAnswer() && m.Running.Ingress == "" && machineconfig.IngressMisfit(p.Ingress.Of(m.Assignment.Role), m.Running, machineconfig.LastTalosWithRuleLimit) != "":
		return false // until it is Ready, an upgrade may fall back to a Talos that hangs with these rules
	}
	return m.IsNode() && (m.Running.Ingress != wanted || !m.IsObserved() && (p.IsOn() || p.Record.Ingress.ControlPlanes.Hash != ""))
}

// IsStored reports whether the machine configs have the plan's rules.
func (p *Plan) IsStored() bool {
	stored := p.Record.Ingress
	return stored.ControlPlanes.Hash == p.Ingress.ControlPlanes.Hash && stored.Workers.Hash == p.Ingress.Workers.Hash
}

// MustAnswer reports whether nothing explains a silence of the node. Other nodes get their rules when they are back.
func (m *Member) MustAnswer() bool {
	return (m.State == fleet.Ready || m.AwaitsCNI()) && m.Operation.ID == ""
}

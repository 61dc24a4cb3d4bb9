package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// AdoptOptions say what is taken over of a cluster that runs already.
type AdoptOptions struct {
	// Servers by name or id. None: all of the cluster that are no nodes by our records, and all that belong to no cluster.
	Servers []string
	// LeaveSettings: what nodes run otherwise than our records say is listed, and no patch is made of it.
	LeaveSettings bool
}

// Adoption is what became of it.
type Adoption struct {
	Nodes  []AdoptedNode // that answered, or were named; by name
	Silent int           // others that were asked: no node of the cluster answers there
	manage.TakeoverReport
}

// AdoptedNode is a server that was asked whether it runs as a node of the cluster.
type AdoptedNode struct {
	Server fleet.Server
	Err    error // why it was not taken over
	Added  bool  // no account lists it: it was added by its address
	operation.RunningNode
	config []byte
}

// AdoptNodes takes over the nodes of a cluster that somebody else made and whose secrets were brought along: who answers with its
// certificates is assigned to it as what it is, its versions and settings are put into records, and it counts as a node from then
// on. Nothing of the machines is changed.
func (o *Operations) AdoptNodes(ctx context.Context, m *manage.Manager, actor, ref string, options AdoptOptions) (out Adoption, err error) {
	cluster, err := o.Store.Cluster(ctx, ref)
	if err != nil {
		return out, err
	}
	servers, err := o.adoptable(ctx, cluster, options.Servers)
	if err != nil {
		return out, err
	}
	for _, n := range o.askWhoRuns(ctx, cluster, servers) {
		if n.Talos == "" && len(options.Servers) == 0 {
			out.Silent++
			continue
		}
		if n.Err == nil && !n.Server.Assignment.Assigned() {
			n.Server, n.Err = m.Assign(ctx, actor, n.Server.ID, client.AssignmentChange{Cluster: &cluster.ID, Role: new(string(n.Role)), Hostname: &n.Hostname})
		}
		if n.Err == nil {
			n.Err = cmp.Or(mayAdopt(n.Server), isAs(n.Server, n.RunningNode))
		}
		if n.Err == nil && n.Server.Assignment.Hostname == "" {
			n.Server.Assignment.Hostname = n.Hostname
		}
		out.Nodes = append(out.Nodes, n)
	}
	slices.SortFunc(out.Nodes, func(a, b AdoptedNode) int { // control planes first: they know whether etcd runs
		return cmp.Or(cmp.Compare(a.Role, b.Role), fleet.CompareNames(a.Server.Name, b.Server.Name))
	})

	if out.TakeoverReport, err = o.takeRecords(ctx, m, actor, cluster, out.Nodes, !options.LeaveSettings); err != nil {
		return out, err
	}
	for i := range out.Nodes {
		if n := &out.Nodes[i]; n.Err == nil {
			n.Server, n.Err = o.Adopt(ctx, actor, n.Server.ID)
		}
	}
	return out, ctx.Err()
}

// adoptable lists the servers that may be nodes of the cluster without being known as such.
func (o *Operations) adoptable(ctx context.Context, cluster fleet.Cluster, refs []string) (servers []fleet.Server, err error) {
	for _, ref := range refs {
		s, err := o.Store.Server(ctx, ref)
		if err != nil {
			return nil, err
		}
		if of := s.Assignment.ClusterID; of != "" && of != cluster.ID {
			return nil, fleet.Errorf(fleet.Refused, "server %s belongs to another cluster than %s", s.Name, cluster.Name).WithHint("take it out of that first: %s", operation.UnassignCommand(s))
		}
		servers = append(servers, s)
	}
	if len(refs) > 0 {
		return servers, nil
	}
	for _, f := range []store.ServerFilter{{ClusterID: cluster.ID}, {Unassigned: true}} {
		f.States = []fleet.State{fleet.Known}
		all, err := o.Store.Servers(ctx, f)
		if err != nil {
			return nil, err
		}
		servers = append(servers, slices.DeleteFunc(all, func(s fleet.Server) bool { return s.Address() == "" })...)
	}
	return servers, nil
}

// askWhoRuns asks servers, some at once, whether they run as nodes of a cluster, and with which machine config.
func (o *Operations) askWhoRuns(ctx context.Context, cluster fleet.Cluster, servers []fleet.Server) []AdoptedNode {
	found := make([]AdoptedNode, len(servers))
	operation.ForEachParallel(len(servers), func(i int) { found[i] = o.askWhetherRuns(ctx, cluster, servers[i]) })
	return found
}

func (o *Operations) askWhetherRuns(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (n AdoptedNode) {
	n.Server = s
	if s.IsNode() {
		n.Err = mayAdopt(s)
		return n
	}
	if door := o.ProbeTalos(ctx, s); !door.Configured {
		n.Err = fleet.Errorf(fleet.Unavailable, "no Talos with a config answers at %s", cmp.Or(s.Address(), "server "+s.Name)).
			WithHint("is it in the cluster, and is port 50000 open to us? Then try again: %s", fleet.Command("server adopt", s.Name, "--cluster", cluster.Name))
		return n
	}
	if n.RunningNode, n.Err = o.IdentifyNode(ctx, &cluster, s); n.Err != nil {
		if talos.Foreign(n.Err) {
			n.Err = fleet.Errorf(fleet.Refused, "the Talos at %s is of another cluster than %s", s.Address(), cluster.Name).WithHint("bring the secrets of its cluster along: %s", fleet.Command("cluster create", fleet.NamePlaceholder, "--secrets", "@controlplane.yaml"))
		}
		return n
	}
	s.Assignment.ClusterID = cluster.ID
	n.config, n.Err = o.SettledConfig(ctx, s)
	return n
}

// takeRecords puts versions and settings of nodes that are about to be taken over into records.
func (o *Operations) takeRecords(ctx context.Context, m *manage.Manager, actor string, cluster fleet.Cluster, nodes []AdoptedNode, settings bool) (taken manage.TakeoverReport, err error) {
	var running []manage.RunningNode
	for _, n := range nodes {
		if n.Err != nil {
			continue
		}
		if len(running) == 0 {
			if taken, err = m.ImportVersions(ctx, actor, cluster.ID, n.Talos, n.config); err != nil {
				return taken, err
			}
		}
		running = append(running, manage.RunningNode{Server: n.Server, Config: n.config})
	}
	if len(running) == 0 {
		return taken, nil
	}
	more, err := m.ImportSettings(ctx, actor, cluster.ID, running, settings)
	taken.Imported, taken.Skipped = append(taken.Imported, more.Imported...), append(taken.Skipped, more.Skipped...)
	return taken, err
}

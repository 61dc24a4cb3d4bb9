package adopt

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Options selects what to adopt from a running cluster.
type Options struct {
	// Servers lists names or IDs. If empty, all unassigned servers and the cluster's servers that are not yet nodes are tried.
	Servers []string
	// SkipSettings only lists the differences between the nodes' configs and the records, and creates no patches for them.
	SkipSettings bool
	// ControlPlaneFirst adopts no worker before a control plane, because the first nodes settle the cluster's versions and form.
	ControlPlaneFirst bool
}

// Result is the result of AdoptNodes or AdoptCluster.
type Result struct {
	Nodes      []Node // the servers that answered or were named, sorted by name
	Unanswered int    // other queried servers on which no node of the cluster answers
	takeover.Report
}

// Node is the result of trying to adopt one server.
type Node struct {
	Server fleet.Server
	Err    error // why it was not adopted
	Added  bool  // no account lists it, so it was added by its address
	operation.RunningNode
	config []byte
}

// AdoptNodes adopts the nodes of an externally created cluster whose secrets were imported. Each server that answers with the
// cluster's certificates is assigned with its actual role, its versions and settings are recorded, and it counts as a node from
// then on. The machines are not changed.
func (ad *Adopter) AdoptNodes(ctx context.Context, actor, ref string, options Options) (out Result, err error) {
	cluster, err := ad.Store.Cluster(ctx, ref)
	if err != nil {
		return out, err
	}
	servers, err := ad.adoptionCandidates(ctx, cluster, options.Servers)
	if err != nil {
		return out, err
	}
	found := ad.probeCandidates(ctx, cluster, servers)
	if cluster, err = ad.adoptEndpoint(ctx, cluster, found); err != nil {
		return out, err
	}
	for _, n := range found {
		if n.Talos == "" && len(options.Servers) == 0 {
			out.Unanswered++
			continue
		}
		if n.Err == nil && !n.Server.Assignment.Assigned() {
			n.Server, n.Err = ad.manager.Assign(ctx, actor, n.Server.ID, client.AssignmentChange{Cluster: &cluster.ID, Role: new(string(n.Role)), Hostname: &n.Hostname})
		}
		if n.Err == nil {
			n.Err = checkAdoptable(n.Server)
		}
		if n.Err == nil {
			n.Err = checkMatchesAssignment(n.Server, n.RunningNode)
		}
		if n.Err == nil {
			n.Server.Assignment.Hostname = cmp.Or(n.Server.Assignment.Hostname, n.Hostname)
			ad.recordFacts(ctx, &n.Server) // before its config is rendered
		}
		out.Nodes = append(out.Nodes, n)
	}
	slices.SortFunc(out.Nodes, func(a, b Node) int { // control planes first: they know whether etcd runs
		return cmp.Or(cmp.Compare(a.Role, b.Role), fleet.CompareNames(a.Server.Name, b.Server.Name))
	})

	if options.ControlPlaneFirst && cluster.BootstrappedAt.IsZero() {
		refuseLoneWorkers(out.Nodes)
	}
	if out.Report, err = ad.importVersionsAndSettings(ctx, actor, cluster, out.Nodes, !options.SkipSettings); err != nil {
		return out, err
	}
	for i := range out.Nodes {
		if n := &out.Nodes[i]; n.Err == nil {
			n.Server, n.Err = ad.Adopt(ctx, actor, n.Server.ID)
		}
	}
	return out, ad.abandonRebuild(ctx, cluster)
}

// adoptEndpoint gives a cluster from files without an endpoint the one that its control planes use.
func (ad *Adopter) adoptEndpoint(ctx context.Context, c fleet.Cluster, nodes []Node) (fleet.Cluster, error) {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Err == nil && n.Role == fleet.ControlPlane })
	if c.Endpoint != fleet.PendingEndpoint || i < 0 {
		return c, nil
	}
	info, err := extract.ReadCluster(nodes[i].config)
	if err != nil {
		return c, err
	}
	running := c
	running.Endpoint = info.Endpoint
	return running, ad.Store.PatchCluster(ctx, c, running)
}

// refuseLoneWorkers refuses all nodes unless a control plane among them can be adopted.
func refuseLoneWorkers(nodes []Node) {
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.Err == nil && n.Role == fleet.ControlPlane }) {
		return
	}
	for i, n := range nodes {
		nodes[i].Err = cmp.Or[error](n.Err, fleet.Errorf(fleet.Refused, "it is reachable, but a control plane must be adopted first"))
	}
}

// adoptionCandidates lists the servers that may be unrecorded nodes of the cluster.
func (ad *Adopter) adoptionCandidates(ctx context.Context, cluster fleet.Cluster, refs []string) (servers []fleet.Server, err error) {
	for _, ref := range refs {
		s, err := ad.Store.ServerIn(ctx, cluster.ID, ref)
		if fleet.KindOf(err) == fleet.NotFound { // it need not be assigned yet
			s, err = ad.Store.Server(ctx, ref)
		}
		if err != nil {
			return nil, err
		}
		if clusterID := s.Assignment.ClusterID; clusterID != "" && clusterID != cluster.ID {
			return nil, fleet.Errorf(fleet.Refused, "server %s belongs to a cluster other than %s", s.Name, cluster.Name).WithHint("detach it first: %s", fleet.UnassignCommand(s.Ref()))
		}
		servers = append(servers, s)
	}
	if len(refs) > 0 {
		return servers, nil
	}
	for _, f := range []store.ServerFilter{{ClusterID: cluster.ID}, {Unassigned: true}} {
		f.States = []fleet.State{fleet.Known}
		all, err := ad.Store.Servers(ctx, f)
		if err != nil {
			return nil, err
		}
		servers = append(servers, slices.DeleteFunc(all, func(s fleet.Server) bool { return s.Address() == "" })...)
	}
	return servers, nil
}

// probeCandidates checks in parallel which servers run as nodes of the cluster, and reads their machine configs.
func (ad *Adopter) probeCandidates(ctx context.Context, cluster fleet.Cluster, servers []fleet.Server) []Node {
	found := make([]Node, len(servers))
	operation.ForEachParallel(len(servers), func(i int) { found[i] = ad.probeCandidate(ctx, cluster, servers[i]) })
	return found
}

func (ad *Adopter) probeCandidate(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (n Node) {
	n.Server = s
	if s.IsNode() {
		n.Err = checkAdoptable(s)
		return n
	}
	if probe := ad.Prober.Talos(ctx, s); !probe.Configured {
		n.Err = fleet.Errorf(fleet.Unavailable, "no configured Talos node responds at %s", cmp.Or(s.Address(), "server "+s.Name)).
			WithHint("check that it is in the cluster and that port 50000 is open to the manager, then retry: %s", fleet.Command("server adopt", s.Ref(), "--cluster", cluster.Name))
		return n
	}
	if n.RunningNode, n.Err = ad.IdentifyNode(ctx, &cluster, s); n.Err != nil {
		if talos.IsUnknownCA(n.Err) {
			n.Err = fleet.Errorf(fleet.Refused, "the node at %s belongs to a cluster other than %s", s.Address(), cluster.Name).WithHint("import the secrets of its cluster: %s", fleet.Command("cluster create", fleet.NamePlaceholder, "--secrets", "@controlplane.yaml"))
		}
		return n
	}
	s.Assignment.ClusterID = cluster.ID
	n.config, n.Err = ad.SettledConfig(ctx, s)
	return n
}

// importVersionsAndSettings records the versions and settings of the nodes that are about to be adopted. Without createPatches,
// it only lists the settings that differ.
func (ad *Adopter) importVersionsAndSettings(ctx context.Context, actor string, cluster fleet.Cluster, nodes []Node, createPatches bool) (report takeover.Report, err error) {
	var running []takeover.RunningNode
	for _, n := range nodes {
		if n.Err == nil {
			n.Server.TalosVersion = n.Talos
			running = append(running, takeover.RunningNode{Server: n.Server, Config: n.config})
		}
	}
	if len(running) == 0 {
		return report, nil
	}
	if report, err = takeover.ImportVersions(ctx, ad.manager, actor, cluster.ID, running); err != nil {
		return report, err
	}
	settingsReport, err := takeover.ImportSettings(ctx, ad.manager, actor, cluster.ID, running, createPatches)
	report.Imported, report.Skipped = append(report.Imported, settingsReport.Imported...), append(report.Skipped, settingsReport.Skipped...)
	return report, err
}

// Package health finds the faults of a cluster. Inspect queries its nodes, etcd and Kubernetes once, and returns a
// report. Check adds the slower checks: certificates, clocks, inline manifests, add-ons, controllers, private
// links, backups and access.
//
// A report also records what could not be checked, so that an unreachable node does not resolve a fault. The package
// stores nothing: package reconcile records the faults, and package condition reduces them to causes. Only
// ApproveServingRequests changes a cluster.
package health

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ClusterReport is what a cluster's nodes and Kubernetes API report at one moment. It includes the nodes that did not answer,
// with the reason.
type ClusterReport struct {
	At         time.Time
	Duration   time.Duration
	Cluster    string                 // name
	Talos      string                 // the version that the nodes should run
	Nodes      []operation.NodeReport // the recorded nodes, sorted by hostname
	Members    []etcd.Member
	Kubernetes KubernetesReport
	Lost       []operation.LostServer
	poweredOff map[string]bool // IDs of servers shut down on purpose; set only by Check
	manifests  manifestCheck   // set only by Check
	addons     addonCheck      // set only by Check
	workloads  workloadCheck   // set only by Check
}

// IsSwitchedOff reports whether a user has shut the server down through the manager and not started it again.
func (r ClusterReport) IsSwitchedOff(serverID string) bool { return r.poweredOff[serverID] }

// KubernetesReport is what the Kubernetes API reports.
type KubernetesReport struct {
	Version string
	Nodes   []KubeNode
	Problem string // why it did not answer; "" if it did
	// SchedulingWarning is kube.SchedulingWarning.
	SchedulingWarning string
	// EndpointProblem is why the cluster's endpoint does not answer although a control plane does; "" if it answers.
	EndpointProblem  string
	endpointServerID string // the control plane that the endpoint points to, if any
	csrsUnchecked    bool   // the kubelets' certificate requests could not be read
}

// KubeNode is a node as Kubernetes reports it.
type KubeNode struct {
	Name                string
	Ready               bool
	Reason              string // why it is not Ready
	Since               time.Time
	Kubelet             string // v1.36.3
	Cordoned            bool
	CordonedByOperation string // ID of the operation that cordoned it and will uncordon it, if any
	ServerID            string // the server with this hostname; "" if there is none
	Labels              map[string]string

	addresses          []string
	acceptsPods        bool
	isUninitialized    bool // it waits for a cloud controller
	hasWrongProviderID bool
}

const inspectTimeout = probe.Limit(10 * time.Second) // for the whole cluster; a user is waiting

// Inspect queries the Talos API of each node and the Kubernetes API. Anything that has not answered within inspectTimeout
// is reported as such. Nothing is stored.
func Inspect(ctx context.Context, r *operation.Runner, ref string) (ClusterReport, error) {
	cluster, err := r.Store.Cluster(ctx, ref)
	if err != nil {
		return ClusterReport{}, err
	}
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return ClusterReport{}, err
	}

	report := ClusterReport{At: r.Now(), Cluster: cluster.Name, Talos: cluster.NextTalos(), Nodes: make([]operation.NodeReport, len(servers))}
	start := time.Now()
	slices.SortFunc(servers, func(a, b fleet.Server) int { return fleet.CompareNames(a.Hostname(), b.Hostname()) })
	queryCtx, cancel := r.Prober.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	var wg panics.WaitGroup
	wg.Go(func() { report.Kubernetes = inspectKubernetes(queryCtx, r, cluster, servers) })
	wg.Go(func() { report.Lost, err = r.LostServers(ctx, cluster) })
	order := queryOrder(servers)
	operation.ForEachParallel(len(order), func(i int) { report.Nodes[order[i]] = r.InspectNode(queryCtx, &cluster, servers[order[i]]) })
	wg.Wait()
	report.Members = mergeEtcdMembers(ctx, r, cluster, report.Nodes)
	report.Duration = time.Since(start)
	return report, cmp.Or(err, ctx.Err())
}

// queryOrder returns the indexes of servers in the order to query them. Control planes come first because they report on the
// whole cluster. Unhealthy servers come last because they may use up the time.
func queryOrder(servers []fleet.Server) []int {
	indexes := make([]int, len(servers))
	for i := range indexes {
		indexes[i] = i
	}
	rank := func(i int) int {
		switch s := servers[i]; {
		case s.Assignment.Role == fleet.ControlPlane:
			return 0
		case s.State == fleet.Unhealthy:
			return 2
		}
		return 1
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	return indexes
}

// mergeEtcdMembers merges the control planes' member lists and links each member to its server.
func mergeEtcdMembers(ctx context.Context, r *operation.Runner, cluster fleet.Cluster, reports []operation.NodeReport) []etcd.Member {
	var answers []etcd.Answer
	for _, report := range reports {
		if report.Server.Assignment.Role == fleet.ControlPlane {
			answers = append(answers, report.EtcdAnswer)
		}
	}
	members := r.Etcd.Merge(ctx, cluster, answers).Members

	for i := range members {
		m := &members[i]
		for _, report := range reports {
			if m.Hostname != "" && report.Server.Hostname() == m.Hostname {
				m.ServerID, m.State = report.Server.ID, report.Etcd
			}
		}
	}
	return members
}

// inspectKubernetes queries the cluster's API. A cluster that was never bootstrapped has none.
func inspectKubernetes(ctx context.Context, r *operation.Runner, cluster fleet.Cluster, servers []fleet.Server) (report KubernetesReport) {
	if cluster.BootstrappedAt.IsZero() {
		report.Problem = "etcd is not bootstrapped yet: there is no Kubernetes API"
		return report
	}
	k, err := r.Kubernetes(ctx, cluster.ID)
	if err != nil {
		report.Problem = talos.ErrorText(err)
		return report
	}
	defer k.Close()

	if report.Version, err = k.Version(ctx); err != nil {
		report.Problem = talos.ErrorText(err)
		return report
	}
	report.EndpointProblem = r.EndpointProblem(ctx, cluster)
	if i := slices.IndexFunc(servers, func(s fleet.Server) bool { return operation.EndpointPointsTo(cluster.Endpoint, s) }); i >= 0 {
		report.endpointServerID = servers[i].ID
	}

	listed, err := k.Nodes(ctx)
	if err != nil {
		report.Problem = talos.ErrorText(err)
	}
	report.SchedulingWarning = kube.SchedulingWarning(cluster.Name, listed)
	for _, n := range listed {
		report.Nodes = append(report.Nodes, newKubeNode(n, servers))
	}
	return report
}

func newKubeNode(n kube.Node, servers []fleet.Server) KubeNode {
	out := KubeNode{Name: n.Name, Ready: n.Ready, Reason: n.Reason, Since: n.Since, Kubelet: n.Version, Cordoned: n.Unschedulable, CordonedByOperation: n.CordonedByOperation, Labels: n.Labels, addresses: n.IPs}
	out.acceptsPods, out.isUninitialized = n.AcceptsPods(), n.HasTaint(fleet.UninitializedTaint)
	for _, s := range servers {
		if s.Hostname() == n.Name {
			out.ServerID, out.hasWrongProviderID = s.ID, n.HasWrongProviderID(s)
		}
	}
	return out
}

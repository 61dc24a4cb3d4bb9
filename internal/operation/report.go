package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ClusterReport is what a cluster's nodes and Kubernetes API report at one moment. It includes the nodes that did not answer,
// with the reason.
type ClusterReport struct {
	At         time.Time
	Duration   time.Duration
	Cluster    string       // name
	Talos      string       // the version that the nodes should run
	Nodes      []NodeReport // the recorded nodes, sorted by hostname
	Members    []etcd.Member
	Kubernetes KubernetesReport
	Lost       []LostServer
	poweredOff map[string]bool // IDs of servers shut down on purpose; set only by CheckCluster
	manifests  manifestCheck   // set only by CheckCluster
}

// IsSwitchedOff reports whether a user has shut the server down through the manager and not started it again.
func (r ClusterReport) IsSwitchedOff(serverID string) bool { return r.poweredOff[serverID] }

// NodeReport is what Talos reports on one server.
type NodeReport struct {
	Server            fleet.Server
	Talos             string                  // v1.14.1
	Etcd              string                  // state of the etcd service, such as Running; "" on workers
	UnhealthyServices []string                // such as "kubelet: Failed (exit code 1)"
	Diagnostics       []string                // what its boot stage waits for, and Talos' own diagnostics
	Problem           string                  // why it did not answer; "" if it did
	Skipped           bool                    // time ran out before it could answer; its state is unknown
	OtherCluster      bool                    // Talos answers with another cluster's certificates
	FullFilesystems   []talos.FilesystemUsage // at least diskWarnPercent full
	Joining           bool                    // it is an etcd learner, without a vote
	etcdAnswer        etcd.Answer
	unchecked         []string // fault checks that could not be made although it answered
}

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

	addresses       []string
	acceptsPods     bool
	isUninitialized bool // it waits for a cloud controller
}

const (
	inspectTimeout     = 10 * time.Second // for the whole cluster; a person is waiting
	MaxParallelQueries = 32
)

// InspectCluster queries the Talos API of each node and the Kubernetes API. Anything that has not answered within inspectTimeout
// is reported as such. Nothing is stored.
func (r *Runner) InspectCluster(ctx context.Context, ref string) (ClusterReport, error) {
	cluster, err := r.Store.Cluster(ctx, ref)
	if err != nil {
		return ClusterReport{}, err
	}
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return ClusterReport{}, err
	}

	report := ClusterReport{At: r.Now(), Cluster: cluster.Name, Talos: cluster.NextTalos(), Nodes: make([]NodeReport, len(servers))}
	start := time.Now()
	slices.SortFunc(servers, func(a, b fleet.Server) int { return fleet.CompareNames(a.Hostname(), b.Hostname()) })
	queryCtx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	var wg panics.WaitGroup
	wg.Go(func() { report.Kubernetes = r.inspectKubernetes(queryCtx, cluster, servers) })
	wg.Go(func() { report.Lost, err = r.LostServers(ctx, cluster) })
	order := queryOrder(servers)
	ForEachParallel(len(order), func(i int) { report.Nodes[order[i]] = r.InspectNode(queryCtx, &cluster, servers[order[i]]) })
	wg.Wait()
	report.Members = r.mergeEtcdMembers(ctx, cluster, report.Nodes)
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

// InspectNode queries one node. It requests the etcd members only from a control plane whose etcd is running, because the call
// hangs before that.
func (r *Runner) InspectNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) NodeReport {
	report := NodeReport{Server: s, etcdAnswer: etcd.NotQueriedAnswer(s)}
	if ctx.Err() != nil {
		report.Skipped, report.Problem = true, skippedMessage
		return report
	}

	node, err := r.ConnectWith(ctx, cluster, s)
	if err != nil {
		report.Problem = talos.ErrorText(err)
		return report
	}
	defer node.Close()

	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) error {
		version, err := node.Version(ctx)
		if err != nil {
			return err
		}
		report.Talos = version.Tag
		services, err := node.Services(ctx)
		report.recordServices(services)
		if diagnostics, checkErr := node.Diagnostics(ctx); checkErr == nil { // older versions have no diagnostics
			report.Diagnostics = diagnostics
		} else if ctx.Err() != nil {
			report.unchecked = append(report.unchecked, fleet.FaultDiagnostic)
		}
		full, checkErr := node.FullFilesystems(ctx, diskWarnPercent)
		if report.FullFilesystems = full; checkErr != nil {
			report.unchecked = append(report.unchecked, fleet.FaultDisk)
		}
		if err != nil || s.Assignment.Role != fleet.ControlPlane || report.Etcd != "Running" || cluster.BootstrappedAt.IsZero() {
			return err
		}
		report.etcdAnswer = etcd.Query(ctx, node, s)
		report.Joining = report.Joining || report.etcdAnswer.IsLearner()
		return report.etcdAnswer.Err()
	})
	switch {
	case err != nil && ctx.Err() != nil: // it had less time than the others
		report.Skipped, report.Problem = true, skippedMessage
	case err != nil:
		report.Problem = talos.ErrorText(talos.UnwrapCallError(err))
	}

	if report.OtherCluster = talos.IsUnknownCA(err); report.OtherCluster {
		report.Problem = "Talos answers there, but with the certificates of another cluster"
	}
	return report
}

const skippedMessage = "it was not checked: the others took too long"

func (r *NodeReport) recordServices(services []talos.Service) {
	for _, s := range services {
		if s.ID == "etcd" {
			r.Etcd = s.State
		}
		switch {
		case s.ID == "etcd" && etcd.IsLearner(s):
			r.Joining = true
		case s.HealthKnown && !s.Healthy:
			r.UnhealthyServices = append(r.UnhealthyServices, fmt.Sprintf("%s: not healthy (%s)", s.ID, s.Message))
		case s.State == "Failed":
			r.UnhealthyServices = append(r.UnhealthyServices, fmt.Sprintf("%s: %s (%s)", s.ID, s.State, s.Message))
		}
	}
}

// mergeEtcdMembers merges the control planes' member lists and links each member to its server.
func (r *Runner) mergeEtcdMembers(ctx context.Context, cluster fleet.Cluster, reports []NodeReport) []etcd.Member {
	var answers []etcd.Answer
	for _, report := range reports {
		if report.Server.Assignment.Role == fleet.ControlPlane {
			answers = append(answers, report.etcdAnswer)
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
func (r *Runner) inspectKubernetes(ctx context.Context, cluster fleet.Cluster, servers []fleet.Server) (report KubernetesReport) {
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
	if i := slices.IndexFunc(servers, func(s fleet.Server) bool { return EndpointPointsTo(cluster.Endpoint, s) }); i >= 0 {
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
			out.ServerID = s.ID
		}
	}
	return out
}

// ForEachParallel calls do for 0 to n-1, starting the calls in order, at most MaxParallelQueries at a time, and waits for all of them.
func ForEachParallel(n int, do func(i int)) {
	var wg panics.WaitGroup
	slots := make(chan struct{}, MaxParallelQueries)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			do(i)
		})
	}
	wg.Wait()
}

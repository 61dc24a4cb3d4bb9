package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// ClusterLook is what the nodes and the Kubernetes API of a cluster say of themselves at one moment. Whoever did not
// answer is in it, with why.
type ClusterLook struct {
	At         time.Time
	Took       time.Duration
	Cluster    string     // its name
	Talos      string     // that the cluster's nodes are to run
	Nodes      []NodeLook // of servers that run as nodes by our records, by hostname
	Members    []etcd.Member
	Kubernetes KubernetesLook
	Lost       []LostServer
	off        map[string]bool // servers that are off on purpose, by id; only a checkup knows them
}

// SwitchedOff says whether somebody has switched a server off here, and not on again.
func (l ClusterLook) SwitchedOff(serverID string) bool { return l.off[serverID] }

// NodeLook is what Talos of one server says.
type NodeLook struct {
	Server  fleet.Server
	Talos   string         // v1.14.1
	Etcd    string         // what its etcd service is: Running, Preparing; "" on workers
	Ailing  []string       // services that are not well, as "kubelet: Failed (exit code 1)"
	Says    []string       // what else it says is not well: what its stage waits for, its own diagnoses
	Problem string         // why it did not answer, "" if it did
	Unasked bool           // the time ended before it could answer: nobody knows how it is
	Foreign bool           // Talos answers there, with the certificates of another cluster
	Fills   []talos.Filled // file systems with little room left
	Joining bool           // etcd has it as a learner, without a vote
	said    etcd.Answer
	untold  []string // what is not known of it though it answered, as the checks of troubles
}

// KubernetesLook is what the Kubernetes API says.
type KubernetesLook struct {
	Version string
	Nodes   []KubeNode
	Problem string // why it did not answer, "" if it did
	// Endpoint is why the cluster's endpoint does not answer while a control plane does, "" if it does.
	Endpoint string
	endsAt   string // id of the control plane whose address the endpoint is, "" if it is that of none
	unread   bool   // it did not tell which certificates kubelets want
}

// KubeNode is a node of Kubernetes.
type KubeNode struct {
	Name     string
	Ready    bool
	Reason   string // why it is not Ready
	Since    time.Time
	Kubelet  string // v1.36.3
	Cordoned bool
	HeldBy   string // the operation that cordoned it and will uncordon it, by id; "": none of ours
	Server   string // id of the server whose node has the name, "" if none of ours has

	addresses []string
}

const (
	lookTime    = 10 * time.Second // for all of a cluster: a person waits for it
	LooksAtOnce = 32
)

// LookAtCluster asks the nodes of a cluster over Talos' API, and its Kubernetes API, how they are. It takes some seconds
// at most: who has not answered by then is said not to have. Nothing is written down.
func (o *Runner) LookAtCluster(ctx context.Context, ref string) (ClusterLook, error) {
	cluster, err := o.Store.Cluster(ctx, ref)
	if err != nil {
		return ClusterLook{}, err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return ClusterLook{}, err
	}

	l := ClusterLook{At: o.Now(), Cluster: cluster.Name, Talos: cluster.NextTalos(), Nodes: make([]NodeLook, len(servers))}
	begun := time.Now()
	slices.SortFunc(servers, func(a, b fleet.Server) int { return fleet.CompareNames(a.Hostname(), b.Hostname()) })
	bounded, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	var others sync.WaitGroup
	others.Go(func() { l.Kubernetes = o.lookAtKubernetes(bounded, cluster, servers) })
	others.Go(func() { l.Lost, err = o.LostServers(ctx, cluster) })
	turns := inTurn(servers)
	Each(len(turns), func(i int) { l.Nodes[turns[i]] = o.LookAtNode(bounded, &cluster, servers[turns[i]]) })
	others.Wait()
	l.Members = o.membersOf(ctx, cluster, l.Nodes)
	l.Took = time.Since(begun)
	return l, cmp.Or(err, ctx.Err())
}

// inTurn are the places of servers in a list, in the order in which they are asked: first the control planes, which tell of the whole cluster, and last
// those that did not answer lately. They may use up the time.
func inTurn(servers []fleet.Server) []int {
	places := make([]int, len(servers))
	for i := range places {
		places[i] = i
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
	slices.SortStableFunc(places, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	return places
}

// LookAtNode asks one node. A control plane is asked for the members of etcd only when there is an etcd: the call hangs
// before.
func (o *Runner) LookAtNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) NodeLook {
	l := NodeLook{Server: s, said: etcd.NotAsked(s)}
	if ctx.Err() != nil {
		l.Unasked, l.Problem = true, notAsked
		return l
	}

	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		l.Problem = talos.ErrorText(err)
		return l
	}
	defer node.Close()

	err = talos.Look(ctx, func(ctx context.Context) error {
		version, err := node.Version(ctx)
		if err != nil {
			return err
		}
		l.Talos = version.Tag
		services, err := node.Services(ctx)
		l.note(services)
		if says, failed := node.Trouble(ctx); failed == nil { // older versions have no such words
			l.Says = says
		} else if ctx.Err() != nil {
			l.untold = append(l.untold, fleet.FaultDiagnostic)
		}
		full, failed := node.Filled(ctx, mostFilled)
		if l.Fills = full; failed != nil {
			l.untold = append(l.untold, fleet.FaultDisk)
		}
		if err != nil || s.Assignment.Role != fleet.ControlPlane || l.Etcd != "Running" || cluster.BootstrappedAt.IsZero() {
			return err
		}
		l.said = etcd.Ask(ctx, node, s)
		l.Joining = l.Joining || l.said.Learner()
		return l.said.Err()
	})
	switch {
	case err != nil && ctx.Err() != nil: // it had less time than the others
		l.Unasked, l.Problem = true, notAsked
	case err != nil:
		l.Problem = talos.ErrorText(talos.Reason(err))
	}

	if l.Foreign = talos.Foreign(err); l.Foreign {
		l.Problem = "Talos answers there, but with the certificates of another cluster"
	}
	return l
}

const notAsked = "it was not asked any more: the others took too long"

// note keeps what is worth knowing of services.
func (l *NodeLook) note(services []talos.Service) {
	for _, s := range services {
		if s.ID == "etcd" {
			l.Etcd = s.State
		}
		switch {
		case s.ID == "etcd" && etcd.IsLearner(s):
			l.Joining = true
		case s.Known && !s.Healthy:
			l.Ailing = append(l.Ailing, fmt.Sprintf("%s: not healthy (%s)", s.ID, s.Message))
		case s.State == "Failed":
			l.Ailing = append(l.Ailing, fmt.Sprintf("%s: %s (%s)", s.ID, s.State, s.Message))
		}
	}
}

// membersOf are etcd's members, with the servers whose nodes they are.
func (o *Runner) membersOf(ctx context.Context, cluster fleet.Cluster, looks []NodeLook) []etcd.Member {
	var said []etcd.Answer
	for _, l := range looks {
		if l.Server.Assignment.Role == fleet.ControlPlane {
			said = append(said, l.said)
		}
	}
	members := o.Etcd.Merge(ctx, cluster, said).Members

	for i := range members {
		m := &members[i]
		for _, l := range looks {
			if m.Hostname != "" && l.Server.Hostname() == m.Hostname {
				m.Server, m.State = l.Server.ID, l.Etcd
			}
		}
	}
	return members
}

// lookAtKubernetes asks the API of a cluster; one that was never bootstrapped has none.
func (o *Runner) lookAtKubernetes(ctx context.Context, cluster fleet.Cluster, servers []fleet.Server) (l KubernetesLook) {
	if cluster.BootstrappedAt.IsZero() {
		l.Problem = "etcd is not bootstrapped yet: there is no Kubernetes API"
		return l
	}
	k, err := o.Kubernetes(ctx, cluster.ID)
	if err != nil {
		l.Problem = talos.ErrorText(err)
		return l
	}
	defer k.Close()

	if l.Version, err = k.Version(ctx); err != nil {
		l.Problem = talos.ErrorText(err)
		return l
	}
	l.Endpoint = o.EndpointProblem(ctx, cluster)
	if i := slices.IndexFunc(servers, func(s fleet.Server) bool { return LeadsTo(cluster.Endpoint, s) }); i >= 0 {
		l.endsAt = servers[i].ID
	}

	listed, err := k.Nodes(ctx)
	if err != nil {
		l.Problem = talos.ErrorText(err)
	}
	for _, n := range listed {
		l.Nodes = append(l.Nodes, kubeNode(n, servers))
	}
	return l
}

func kubeNode(n kube.Node, servers []fleet.Server) KubeNode {
	out := KubeNode{Name: n.Name, Ready: n.Ready, Reason: n.Reason, Since: n.Since, Kubelet: n.Version, Cordoned: n.Unschedulable, HeldBy: n.HeldBy, addresses: n.InternalIPs}
	for _, s := range servers {
		if s.Hostname() == n.Name {
			out.Server = s.ID
		}
	}
	return out
}

// Each does something for all of a list in its order, LooksAtOnce of them at a time, and waits for the last.
func Each(n int, do func(i int)) {
	var all sync.WaitGroup
	turns := make(chan struct{}, LooksAtOnce)
	for i := range n {
		turns <- struct{}{}
		all.Go(func() {
			defer func() { <-turns }()
			do(i)
		})
	}
	all.Wait()
}

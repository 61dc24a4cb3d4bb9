package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Codes of clusters, which also use Stopped, Asks and Busy.
const (
	Empty           Code = "empty"
	NotBootstrapped Code = "not-bootstrapped"
	Healthy         Code = "healthy"
	Degraded        Code = "degraded"  // works, but not all of it
	NoQuorum        Code = "no-quorum" // etcd takes no writes: nothing in Kubernetes can change
	NoAPI           Code = "no-api"    // Kubernetes does not answer
)

// Node is one server's input to the condition of its cluster.
type Node struct {
	Name      string // the node's name
	Role      fleet.Role
	State     fleet.State
	Condition Condition
	Others    int // how many more servers are exactly like it
}

// Cluster is the condition of a cluster, with its node counts.
type Cluster struct {
	Condition
	ControlPlanes, ReadyControlPlanes int
	Workers, ReadyWorkers             int
	OperationID                       string // the running operation on the whole cluster, such as a roll-out; may be empty

	bootstrapped bool
	work         Condition // see ofWork
}

// OfCluster returns the condition of a cluster. latestOps are the newest operations on the cluster itself.
func OfCluster(c fleet.Cluster, nodes []Node, latestOps ...fleet.Operation) Cluster {
	out := Cluster{}
	for _, n := range nodes {
		total, ready := &out.Workers, &out.ReadyWorkers
		if n.Role == fleet.ControlPlane {
			total, ready = &out.ControlPlanes, &out.ReadyControlPlanes
		}
		*total += 1 + n.Others
		if n.State == fleet.Ready {
			*ready += 1 + n.Others
		}
	}
	groups := groupNodes(nodes, latestOps)
	out.OperationID, out.bootstrapped, out.work = groups.operation.ID, !c.BootstrappedAt.IsZero(), ofWork(out, groups)
	if !out.bootstrapped {
		out.Condition = ofNewCluster(c, out, groups)
	} else {
		out.Condition = ofBootstrappedCluster(c, out, groups)
	}
	return out
}

// WithCauses adjusts the condition for the cluster's causes, which must be sorted as Causes returns them. The worst cause
// provides the reason. Without a cause, symptoms during an operation are planned, and the condition shows the work instead.
func (c Cluster) WithCauses(causes []Cause, now time.Time) Cluster {
	down := c.Code == NoQuorum || c.Code == NoAPI
	i := slices.IndexFunc(causes, func(cause Cause) bool { return cause.Code != "" })
	explained := i >= 0 && (causes[i].IsOutage() || causes[i].Code == Degraded && !down)
	if !explained && (down || c.Code == Degraded) && c.work.Code != "" {
		c.Condition = c.work
	}
	if i < 0 {
		if held := slices.IndexFunc(causes, func(cause Cause) bool { return cause.isPoolHold }); held >= 0 {
			c.Reason = strings.TrimSuffix(causes[held].Fact+". "+c.Reason, ". ")
		}
		return c
	}

	cause := causes[i]
	reason := strings.TrimSuffix(cause.Sentence(now.UTC()), ".")
	switch {
	case down && !explained: // a lesser cause must not say that the cluster works
	case cause.Kind == KindLostRuns:
		c.Condition = Condition{Broken, Degraded, "Degraded", reason, cause.Began}
	case cause.Code == c.Code && cause.Kind != KindNoCNI:
		c.Reason = reason
	case cause.Kind == KindDatabase && cause.IsOutage():
		c.Condition = Condition{Broken, NoQuorum, "No writes", reason, cause.Began}
	case cause.Code == NoQuorum:
		c.Condition = Condition{Broken, NoQuorum, "No quorum", reason, cause.Began}
	case cause.Code == NoAPI:
		c.Condition = Condition{Broken, NoAPI, "No answer", reason, cause.Began}
	case cause.Code == Degraded && c.bootstrapped:
		c.Condition = Condition{Attention, Degraded, "Degraded", reason, cause.Began}
	}
	return c
}

// ofWork returns the condition of a cluster from its running operations, or the zero Condition if there are none.
func ofWork(counts Cluster, groups nodeGroups) Condition {
	busy := groups.busy
	if op := groups.operation; op.ID != "" {
		cond := Condition{Working, Busy, verb.ByKind(op.Kind).ProgressTitle, DescribeProgress(op), op.CreatedAt}
		if op.Unit == "nodes" && op.Total > 0 {
			cond.Word += fmt.Sprintf(", %d of %d nodes", op.Done, op.Total)
		}
		if busy.count > 0 {
			cond.Reason = "In progress on " + busy.subject()
		}
		return cond
	}

	switch {
	case busy.count == 0:
		return Condition{}
	case !groups.growing:
		return Condition{Working, Busy, busy.word, busy.subject(), busy.since}
	case counts.ReadyControlPlanes == 0:
		return busy.condition(Working, Busy, "Coming up")
	}
	return busy.condition(Working, Busy, "Growing")
}

// ofNewCluster returns the condition of a cluster whose etcd was never started.
func ofNewCluster(c fleet.Cluster, counts Cluster, groups nodeGroups) Condition {
	switch {
	case counts.ControlPlanes+counts.Workers == 0:
		return Condition{Attention, Empty, "Empty", "Assign servers to it", c.CreatedAt}
	case groups.asking.count > 0:
		return groups.asking.condition(Attention, Asks, "")
	case groups.stopped.count > 0:
		return groups.stopped.condition(Broken, Stopped, "")
	case counts.ControlPlanes == 0:
		return Condition{Attention, NotBootstrapped, "No control plane", "Assign a server as control plane", c.CreatedAt}
	case groups.busy.count > 0:
		return groups.busy.condition(Working, Busy, "Coming up")
	case groups.unadopted.count > 0:
		return groups.unadopted.condition(Attention, Unadopted, "")
	case groups.imported > 0:
		adopt := fleet.Command("cluster adopt", c.Name, "--leave-settings")
		return Condition{Attention, NotBootstrapped, importedWord, "Its nodes may be running. Open port 50000 on them, then run: " + adopt.Command, c.CreatedAt}
	}
	return Condition{Attention, NotBootstrapped, "Not installed", "Install its control planes", c.CreatedAt}
}

// ofBootstrappedCluster returns the condition of a bootstrapped cluster. Where a health check has not run yet, it goes by the nodes.
func ofBootstrappedCluster(c fleet.Cluster, counts Cluster, groups nodeGroups) Condition {
	h := c.Health
	switch {
	case counts.ControlPlanes+counts.Workers == 0: // its recorded health is outdated
		return Condition{Level: Attention, Code: Empty, Word: "Empty", Reason: "Assign servers to it"}
	case h.Etcd.Failing() && h.Leader() != "":
		return Condition{Broken, NoQuorum, "No writes", fleet.Capitalize(h.Etcd.Reason), h.Etcd.Since}
	case h.Etcd.Failing():
		return Condition{Broken, NoQuorum, "No quorum", describeQuorum(h), h.Etcd.Since}
	case h.API.Failing():
		return Condition{Broken, NoAPI, "No answer", fleet.Capitalize(h.API.Reason), h.API.Since}
	case !h.API.Known() && counts.ReadyControlPlanes == 0 && groups.busy.count == 0 && groups.down.count > 0:
		return groups.down.condition(Broken, NoAPI, "Down")
	case groups.down.count > 0:
		return groups.down.condition(levelWithNodesDown(counts), Degraded, "Degraded")
	case groups.asking.count > 0:
		return groups.asking.condition(Attention, Asks, "")
	case groups.stopped.count > 0:
		return groups.stopped.condition(Attention, Stopped, "")
	case c.BalancerStatus().Gone:
		return Condition{Attention, Degraded, "Degraded", fleet.Capitalize(c.Balancer.Health.Reason), c.Balancer.Health.Since}
	case h.Endpoint.Failing():
		return Condition{Attention, Degraded, "Degraded", fleet.Capitalize(h.Endpoint.Reason), h.Endpoint.Since}
	case h.Talos.Failing():
		return Condition{Attention, Degraded, "Degraded", h.Talos.Reason, h.Talos.Since}
	case counts.work.Code != "":
		return counts.work
	case counts.ReadyControlPlanes == 0:
		return Condition{Level: Attention, Code: Degraded, Word: "No control plane", Reason: "None of its control planes is known to be running"}
	}

	reason, unadopted := "", groups.unadopted.count+groups.imported
	if rest := counts.ControlPlanes + counts.Workers - counts.ReadyControlPlanes - counts.ReadyWorkers - unadopted; rest > 0 {
		reason = fmt.Sprintf("Not installed yet: %d of its servers", rest)
	}
	if unadopted > 0 {
		reason = strings.TrimPrefix(fmt.Sprintf("%s. Not adopted yet: %d of its nodes", reason, unadopted), ". ")
	}
	if h.SchedulingWarning != "" {
		reason = strings.TrimPrefix(reason+". Warning: "+h.SchedulingWarning, ". ")
	}
	nodesSince := cmp.Or(h.NodesSince, groups.lastReady)
	return Condition{OK, Healthy, "Healthy", reason, fleet.Latest(fleet.Latest(h.API.Since, h.Etcd.Since), nodesSince)}
}

// NodesHealthySince returns the next value of fleet.ClusterHealth.NodesSince.
func NodesHealthySince(previous, now time.Time, servers []fleet.Server) time.Time {
	if slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.State != fleet.Ready }) {
		return time.Time{}
	}
	return cmp.Or(previous, now) // the nodes' own times miss an outage that ended with a removal
}

// describeQuorum says how many etcd members run and how many are needed. If enough run, it returns etcd's recorded problem.
func describeQuorum(h fleet.ClusterHealth) string {
	running, voters := h.CountVoters()
	if needed := voters/2 + 1; voters > 0 && running < needed {
		return fmt.Sprintf("%d of %d etcd members are running, quorum requires %d", running, voters, needed)
	}
	return fleet.Capitalize(h.Etcd.Reason)
}

// levelWithNodesDown returns Broken if a control plane, or more than half of the workers, is not Ready, and else Attention.
func levelWithNodesDown(counts Cluster) Level {
	if counts.ReadyControlPlanes < counts.ControlPlanes || counts.ReadyWorkers*2 < counts.Workers {
		return Broken
	}
	return Attention
}

// nodeGroups sorts the nodes of a cluster by their condition.
type nodeGroups struct {
	down, stopped, asking, busy nodeGroup
	unadopted                   nodeGroup       // already running, but not taken over
	imported                    int             // imported as nodes, and not reached since
	lastReady                   time.Time       // when the last node became Ready
	growing                     bool            // a busy server is being installed or is joining
	operation                   fleet.Operation // running on the whole cluster; zero if there is none
}

// nodeGroup collects nodes with the same condition. It keeps the first node's word and reason, and the earliest time.
type nodeGroup struct {
	count  int
	names  []string
	reason string
	word   string // "Install stopped"
	since  time.Time
}

func (g *nodeGroup) addNode(n Node) {
	g.add(n.Name, n.Condition)
	g.count += n.Others
}

func (g *nodeGroup) add(name string, cond Condition) {
	g.count++
	g.names = append(g.names, name)
	if g.word == "" {
		g.word, g.reason = cond.Word, cond.Reason
	}
	if g.since.IsZero() || !cond.Since.IsZero() && cond.Since.Before(g.since) {
		g.since = cond.Since
	}
}

// maxNamesShown is the largest group that is listed by name. Larger groups are counted.
const maxNamesShown = 3

// condition returns one condition for the whole group. An empty word means the first node's.
func (g *nodeGroup) condition(level Level, code Code, word string) Condition {
	subject := g.subject()
	if word != "" {
		subject += ": " + Label(g.word)
	}
	if g.count == 1 && g.reason != "" {
		subject += ". " + g.reason
	}
	return Condition{level, code, cmp.Or(word, g.word), subject, g.since}
}

func (g *nodeGroup) subject() string {
	if g.count > min(maxNamesShown, len(g.names)) {
		return fmt.Sprintf("%d servers", g.count)
	}
	slices.SortFunc(g.names, fleet.CompareNames)
	return strings.Join(g.names, ", ")
}

func groupNodes(nodes []Node, latestOps []fleet.Operation) (groups nodeGroups) {
	for _, n := range nodes {
		switch n.Condition.Code {
		case NotReady, Missing:
			groups.down.addNode(n)
		case Stopped:
			groups.stopped.addNode(n)
		case Asks:
			groups.asking.addNode(n)
		case Busy, Joining:
			groups.busy.addNode(n)
			groups.growing = groups.growing || n.State != fleet.Ready && n.State != fleet.Unhealthy
		case Unadopted:
			groups.unadopted.addNode(n)
		case NotInstalled:
			if n.Condition.Word == importedWord {
				groups.imported += 1 + n.Others
			}
		case Ready:
			groups.lastReady = fleet.Latest(groups.lastReady, n.Condition.Since)
		}
	}

	for _, op := range latestOps {
		cond := Condition{Word: stoppedWord(op.Kind), Reason: fleet.Capitalize(describeFailure(op)), Since: op.FinishedAt}
		switch op.State {
		case fleet.Asking:
			groups.asking.add("etcd", Condition{Word: "Asks", Reason: op.Question.Title, Since: op.UpdatedAt})
		case fleet.Failed:
			groups.stopped.add(cmp.Or(verb.ByKind(op.Kind).Part, "etcd"), cond)
		}
		if op.State != fleet.Asking && AffectsAllNodes(op) {
			groups.operation = op
		}
	}

	return groups
}

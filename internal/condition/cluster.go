package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// The codes of clusters; Stopped, Asks and Busy are theirs, too.
const (
	Empty           Code = "empty"
	NotBootstrapped Code = "not-bootstrapped"
	Healthy         Code = "healthy"
	Degraded        Code = "degraded"  // it works, and some of it does not
	NoQuorum        Code = "no-quorum" // etcd takes no writes: nothing in Kubernetes can change
	NoAPI           Code = "no-api"    // Kubernetes does not answer
)

// Node is what the condition of a cluster takes from one of its servers.
type Node struct {
	Name  string // of its node
	Role  fleet.Role
	State fleet.State
	Is    Condition
}

// Cluster is how a cluster does, with its nodes counted.
type Cluster struct {
	Condition
	Planes, ReadyPlanes   int
	Workers, ReadyWorkers int
}

// OfCluster says how a cluster does. latest are the newest operations on the cluster itself.
func OfCluster(c fleet.Cluster, nodes []Node, latest ...fleet.Operation) Cluster {
	out := Cluster{}
	for _, n := range nodes {
		all, ready := &out.Workers, &out.ReadyWorkers
		if n.Role == fleet.ControlPlane {
			all, ready = &out.Planes, &out.ReadyPlanes
		}
		*all++
		if n.State == fleet.Ready {
			*ready++
		}
	}
	sums := sum(nodes, latest)
	if c.BootstrappedAt.IsZero() {
		out.Condition = unborn(c, out, sums)
	} else {
		out.Condition = running(c, out, sums)
	}
	return out
}

// Despite is how a cluster does that has troubles, the urgent first: with an urgent one it is not healthy, though its nodes are Ready.
// A lost server that runs again comes before everything else, because it may be the cause.
func (c Cluster) Despite(troubles []fleet.Trouble) Cluster {
	if len(troubles) > 0 && troubles[0].Check == fleet.TroubleReturned {
		c.Condition = Condition{Broken, Degraded, "Degraded", fleet.Capital(troubles[0].Why), troubles[0].Since}
		return c
	}
	if c.Code != Healthy || len(troubles) == 0 || !troubles[0].Urgent {
		return c
	}
	why := fleet.Capital(troubles[0].String())
	if more := len(troubles) - 1; more > 0 {
		why += fmt.Sprintf(", and %d more", more)
	}
	c.Condition = Condition{Attention, Degraded, "Degraded", why, troubles[0].Since}
	return c
}

// unborn is how a cluster does whose etcd was never started.
func unborn(c fleet.Cluster, of Cluster, s sums) Condition {
	switch {
	case of.Planes+of.Workers == 0:
		return Condition{Attention, Empty, "Empty", "Assign servers to it", c.CreatedAt}
	case s.asks.number > 0:
		return s.asks.condition(Attention, Asks, "")
	case s.stopped.number > 0:
		return s.stopped.condition(Broken, Stopped, "")
	case of.Planes == 0:
		return Condition{Attention, NotBootstrapped, "No control plane", "Assign a server as control plane", c.CreatedAt}
	case s.busy.number > 0:
		return s.busy.condition(Working, Busy, "Coming up")
	case s.found.number > 0:
		return s.found.condition(Attention, RunsAlready, "")
	}
	return Condition{Attention, NotBootstrapped, "Not installed", "Install its control planes", c.CreatedAt}
}

// running is how a cluster does that was bootstrapped. What nobody could ask yet is judged by its nodes.
func running(c fleet.Cluster, of Cluster, s sums) Condition {
	h := c.Health
	switch {
	case of.Planes+of.Workers == 0: // what was seen of it is of before
		return Condition{Level: Attention, Code: Empty, Word: "Empty", Why: "Assign servers to it"}
	case h.Etcd.Known() && !h.Etcd.OK && h.Leader() != "":
		return Condition{Broken, NoQuorum, "No writes", fleet.Capital(h.Etcd.Why), h.Etcd.Since}
	case h.Etcd.Known() && !h.Etcd.OK:
		return Condition{Broken, NoQuorum, "No quorum", votes(h), h.Etcd.Since}
	case h.API.Known() && !h.API.OK:
		return Condition{Broken, NoAPI, "No answer", fleet.Capital(h.API.Why), h.API.Since}
	case !h.API.Known() && of.ReadyPlanes == 0 && s.busy.number == 0 && s.down.number > 0:
		return s.down.condition(Broken, NoAPI, "Down")
	case s.down.number > 0:
		return s.down.condition(downLevel(of), Degraded, "Degraded")
	case s.asks.number > 0:
		return s.asks.condition(Attention, Asks, "")
	case s.stopped.number > 0:
		return s.stopped.condition(Attention, Stopped, "")
	case h.Endpoint.Known() && !h.Endpoint.OK:
		return Condition{Attention, Degraded, "Degraded", fleet.Capital(h.Endpoint.Why), h.Endpoint.Since}
	case h.Talos.Known() && !h.Talos.OK:
		return Condition{Attention, Degraded, "Degraded", h.Talos.Why, h.Talos.Since}
	case s.busy.number > 0 && of.ReadyPlanes == 0:
		return s.busy.condition(Working, Busy, "Coming up")
	case s.busy.number > 0:
		return s.busy.condition(Working, Busy, "Growing")
	case of.ReadyPlanes == 0:
		return Condition{Level: Attention, Code: Degraded, Word: "No control plane", Why: "None of its control planes is a node that is known to run"}
	}

	why := ""
	if rest := of.Planes + of.Workers - of.ReadyPlanes - of.ReadyWorkers - s.found.number; rest > 0 {
		why = fmt.Sprintf("Not installed yet: %d of its servers", rest)
	}
	if s.found.number > 0 {
		why = strings.TrimPrefix(fmt.Sprintf("%s. Not taken over yet: %d of its nodes", why, s.found.number), ". ")
	}
	return Condition{OK, Healthy, "Healthy", why, later(later(h.API.Since, h.Etcd.Since), s.ready)}
}

// votes says how many members of etcd run and have to, or what is wrong if that is not it.
func votes(h fleet.ClusterHealth) string {
	running, voters := h.Votes()
	if needed := voters/2 + 1; voters > 0 && running < needed {
		return fmt.Sprintf("%d of %d members of etcd run, %d are needed", running, voters, needed)
	}
	return fleet.Capital(h.Etcd.Why)
}

// downLevel is broken where a part is gone that the cluster was built around: a control plane, or half of the workers.
func downLevel(of Cluster) Level {
	if of.ReadyPlanes < of.Planes || of.ReadyWorkers*2 < of.Workers {
		return Broken
	}
	return Attention
}

// sums are the nodes of a cluster by what matters to it.
type sums struct {
	down, stopped, asks, busy group
	found                     group     // run already, and are not taken over
	ready                     time.Time // when the last of those that are Ready became so
}

// group are nodes that do alike: the first of them by name, and since when the first has been so.
type group struct {
	number int
	names  []string
	why    string
	one    string // what one of them is called: "Install stopped"
	since  time.Time
}

func (g *group) add(name string, is Condition) {
	g.number++
	g.names = append(g.names, name)
	if g.one == "" {
		g.one, g.why = is.Word, is.Why
	}
	if g.since.IsZero() || !is.Since.IsZero() && is.Since.Before(g.since) {
		g.since = is.Since
	}
}

// namesShown is how many nodes are named; of more there is the number.
const namesShown = 3

// condition says the same of all of them. Without a word of its own it is called as the first of them is.
func (g *group) condition(level Level, code Code, word string) Condition {
	who := fmt.Sprintf("%d servers", g.number)
	if g.number <= namesShown {
		slices.SortFunc(g.names, fleet.CompareNames)
		who = strings.Join(g.names, ", ")
	}
	if word != "" {
		who += ": " + g.one
	}
	if g.number == 1 && g.why != "" {
		who += ". " + g.why
	}
	return Condition{level, code, cmp.Or(word, g.one), who, g.since}
}

func sum(nodes []Node, latest []fleet.Operation) (s sums) {
	for _, n := range nodes {
		switch n.Is.Code {
		case NotReady, Missing:
			s.down.add(n.Name, n.Is)
		case Stopped:
			s.stopped.add(n.Name, n.Is)
		case Asks:
			s.asks.add(n.Name, n.Is)
		case Busy, Joining:
			s.busy.add(n.Name, n.Is)
		case RunsAlready:
			s.found.add(n.Name, n.Is)
		case Ready:
			s.ready = later(s.ready, n.Is.Since)
		}
	}

	for _, op := range latest {
		is := Condition{Word: stopped(op.Kind), Why: fleet.Capital(place(op)), Since: op.FinishedAt}
		switch op.State {
		case fleet.Asking:
			s.asks.add("etcd", Condition{Word: "Asks", Why: op.Question.Title, Since: op.UpdatedAt})
		case fleet.Failed:
			s.stopped.add(cmp.Or(verb.Of(op.Kind).Part, "etcd"), is)
		}
	}

	return s
}

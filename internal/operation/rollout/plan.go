package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	compareTime = 8 * time.Second  // for all nodes: a step has some seconds more
	pausedLook  = 10 * time.Minute // who resumes it wakes it
	mostNames   = 5                // that a sentence has
	mostInOrder = 40               // that a plan has
)

// Change is what an operation would do to one node of several.
type Change struct {
	Nothing bool     // it has it already
	What    string   // beside what becomes of its pods
	Away    bool     // it is away for a while
	Network bool     // it can cut the node off
	More    bool     // another round is to follow
	Notes   []string // for all of them
}

// Planned is a node of a roll-out before that begins.
type Planned struct {
	Change
	Order operation.Request
	err   error // it does not answer, or would refuse
}

func (p *Planned) silent() bool {
	kind := fleet.KindOf(p.err)
	return p.err != nil && (kind == fleet.Unavailable || kind == fleet.Forbidden || fleet.CauseOf(p.err).Code == fleet.CodeTalosUnreachable)
}

// Servers are the nodes that a roll-out is about: workers by location, then control planes.
func (c *Controller) Servers(ctx context.Context, in operation.Request) ([]fleet.Server, error) {
	servers, err := c.ops.Store.Servers(ctx, store.ServerFilter{ClusterID: in.Cluster.ID, States: fleet.NodeStates, IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool { return s.Assignment.Draft })
	slices.SortFunc(servers, func(a, b fleet.Server) int {
		return cmp.Or(strings.Compare(string(b.Assignment.Role), string(a.Assignment.Role)), strings.Compare(a.Location, b.Location), fleet.CompareNames(a.Name, b.Name))
	})

	among, ok := in.Options.(interface{ Chosen() string })
	if !ok || among.Chosen() == "" {
		return servers, nil
	}
	choice, err := fleet.ParseNodeSelector(among.Chosen())
	if err != nil {
		return nil, err
	}
	if unknown := choice.UnknownNames(servers); len(unknown) > 0 {
		return nil, fleet.Errorf(fleet.NotFound, "cluster %s has no node %s", in.Cluster.Name, strings.Join(unknown, ", ")).WithHint("see its nodes: %s", fleet.Command("cluster show", in.Cluster.Name))
	}
	labels := map[string]map[string]string{}
	if choice.UsesLabels() {
		if labels, err = c.labelsOf(ctx, in.Cluster); err != nil {
			return nil, err
		}
	}
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool { return !choice.Matches(&s, labels[s.Hostname()]) })
	if len(servers) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "no node of cluster %s is %s", in.Cluster.Name, among.Chosen()).WithHint("see its nodes: %s", fleet.Command("cluster show", in.Cluster.Name))
	}
	return servers, nil
}

// labelsOf are those of a cluster's nodes, by name.
func (c *Controller) labelsOf(ctx context.Context, cluster fleet.Cluster) (map[string]map[string]string, error) {
	k, err := c.ops.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	labels := map[string]map[string]string{}
	for _, n := range nodes {
		labels[n.Name] = n.Labels
	}
	return labels, err
}

// MaxAway is how many workers may be away at the same time, of so many nodes.
func MaxAway(options any, nodes int) (int, error) {
	among, ok := options.(interface{ Together() string })
	if !ok || among.Together() == "" {
		return 1, nil
	}
	text, share := strings.CutSuffix(strings.TrimSpace(among.Together()), "%")
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || share && n > 100 {
		return 0, fleet.Errorf(fleet.Invalid, "%q is no number of nodes that may be away at the same time", among.Together()).WithHint("write a number from 1, or a share as 20%%")
	}
	if share {
		n = nodes * n / 100
	}
	return max(1, n), nil
}

// Scan asks the nodes that a roll-out is about what it would do to them. Those that need nothing are left out.
func (c *Controller) Scan(ctx context.Context, in operation.Request, sr Series) (due []Planned, silent []string, err error) {
	servers, err := c.Servers(ctx, in)
	if err != nil {
		return nil, nil, err
	}
	all := make([]Planned, len(servers))
	bounded, cancel := context.WithTimeout(ctx, compareTime)
	defer cancel()
	operation.ForEachParallel(len(servers), func(i int) {
		p := Planned{Order: in.ForNode(sr.Each.Kind, servers[i], sr.Options(in.Options))}
		if p.Change, p.err = sr.Preview(bounded, in.Options, p.Order); p.err != nil && bounded.Err() != nil {
			p.err = fleet.Errorf(fleet.Unavailable, "it did not answer in time")
		}
		if p.err == nil && p.Away && !p.Network && c.bootsWithOtherNetwork(bounded, servers[i]) {
			p.Network, p.Notes = true, append(p.Notes, stagedNetworkNote)
		}
		all[i] = p
	})

	for _, p := range all {
		switch {
		case p.silent():
			silent = append(silent, p.Order.Server.Name)
		case p.err != nil:
			return nil, nil, fleet.Errorf(fleet.KindOf(p.err), "%s: %w", p.Order.Server.Name, p.err).WithCause(fleet.CauseOf(p.err)).WithHint("%s", fleet.AdviceOf(p.err))
		case !p.Nothing:
			due = append(due, p)
		}
	}
	if len(silent) == len(all) && len(all) > 0 {
		return nil, nil, fleet.Errorf(fleet.Refused, "no node of cluster %s says what it runs", in.Cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: silent}).WithHint("look at the nodes: %s", fleet.Command("cluster health", in.Cluster.Name))
	}
	return due, silent, ctx.Err()
}

// Check refuses what a node would not take, and control planes without which etcd has no quorum.
func (c *Controller) Check(ctx context.Context, in operation.Request, sr Series) error {
	if _, err := MaxAway(in.Options, 0); err != nil {
		return err
	}
	due, _, err := c.Scan(ctx, in, sr)
	if err != nil || in.Options.(interface{ LosesQuorum() bool }).LosesQuorum() {
		return err
	}
	for _, p := range due {
		if !p.Away {
			continue
		}
		v := verb.Of(in.Kind)
		way := fleet.Command(v.Command(), in.Cluster.Name, append(v.Flags(in.Options), "--lose-quorum")...)
		if err := c.ops.CheckQuorumWithout(ctx, p.Order, fleet.Advicef("%s", way)); err != nil {
			return err
		}
	}
	return nil
}

// Plan is the question before a roll-out: what happens to which nodes, in which order, what stops, and how long it takes. does has a place for
// how many nodes there are. addPods adds to each node's What what becomes of its pods.
func (c *Controller) Plan(ctx context.Context, in operation.Request, sr Series, does string, addPods func(context.Context, operation.Request, []Planned) error) (fleet.Question, error) {
	due, silent, err := c.Scan(ctx, in, sr)
	if err != nil {
		return fleet.Question{}, err
	}
	unheard := ""
	if len(silent) > 0 {
		unheard = " Left out, because they do not answer: " + fleet.JoinTruncated(silent, mostNames) + "."
	}
	if len(due) == 0 {
		return fleet.Question{Title: fmt.Sprintf("The nodes of %s %s.%s", in.Cluster.Name, sr.UpToDate, unheard)}, nil
	}

	if err := addPods(ctx, in, due); err != nil {
		return fleet.Question{}, err
	}

	q := fleet.Question{Title: fmt.Sprintf(does, CountNodes(len(due))), Answers: []string{in.Cluster.Name}}
	text := []string{q.Title}
	groups := alike(due)
	for _, same := range groups {
		text = append(text, fmt.Sprintf("%s: %s", fleet.JoinTruncated(same.names, mostNames), same.what))
	}
	if len(groups) > 1 {
		text = append(text, "In this order: "+fleet.JoinTruncated(Names(due), mostInOrder)+".")
	}
	if takes := c.Estimate(ctx, in, sr, due); takes != "" {
		text = append(text, takes)
	}
	for _, p := range due {
		for _, note := range p.Notes {
			if !slices.Contains(text, note) {
				text = append(text, note)
			}
		}
	}
	q.Text = strings.Join(text, " ") + unheard
	return q, nil
}

// Names returns the names of the nodes' servers.
func Names(due []Planned) (names []string) {
	for _, p := range due {
		names = append(names, p.Order.Server.Name)
	}
	return names
}

// CountNodes returns "1 node" or "n nodes".
func CountNodes(n int) string {
	if n == 1 {
		return "1 node"
	}
	return fmt.Sprintf("%d nodes", n)
}

// same are nodes that the same happens to.
type same struct {
	names []string
	what  string
}

func alike(all []Planned) (groups []same) {
	for _, p := range all {
		i := slices.IndexFunc(groups, func(g same) bool { return g.what == p.What })
		if i < 0 {
			i, groups = len(groups), append(groups, same{what: p.What})
		}
		groups[i].names = append(groups[i].names, p.Order.Server.Name)
	}
	return groups
}

// enoughEarlier is of how many earlier operations the time is taken.
const enoughEarlier = 20

// Estimate says how long it takes by what earlier operations of the cluster took, "" if there were none.
func (c *Controller) Estimate(ctx context.Context, in operation.Request, sr Series, due []Planned) string {
	earlier, err := c.ops.Store.Operations(ctx, store.OperationFilter{ClusterID: in.Cluster.ID, Kind: sr.Each.Kind, States: []fleet.OperationState{fleet.Succeeded}, Limit: enoughEarlier})
	if err != nil || len(earlier) == 0 {
		return ""
	}
	var took []time.Duration
	for _, op := range earlier {
		took = append(took, op.FinishedAt.Sub(op.CreatedAt))
	}
	slices.Sort(took)
	usual := took[len(took)/2]

	workers := 0
	for _, p := range due {
		if p.Order.Server.Assignment.Role != fleet.ControlPlane {
			workers++
		}
	}
	most, err := MaxAway(in.Options, len(due))
	if err != nil {
		return ""
	}
	turns := (workers+most-1)/most + len(due) - workers
	return fmt.Sprintf("Earlier ones took %s each: this takes about %s.", fleet.FormatDuration(usual), fleet.FormatDuration(time.Duration(turns)*usual))
}

// chooseNodes decides which nodes a roll-out is about, and in which order.
func (c *Controller) chooseNodes(ctx context.Context, run *workflow.Run, sr Series) error {
	in, err := c.ops.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	due, silent, err := c.Scan(ctx, in, sr)
	if err != nil {
		return err
	}
	if len(silent) > 0 {
		run.Warn(ctx, "left out, because they do not answer: %s. When they are back: %s", strings.Join(silent, ", "), fleet.Command(verb.Of(in.Kind).Command(), in.Cluster.Name))
	}
	r := State{Round: fleet.NewID(), Nodes: []Node{}}
	for _, p := range due {
		r.Nodes = append(r.Nodes, Node{Server: p.Order.Server.ID, Name: p.Order.Server.Name, Network: p.Network})
		r.More = r.More || p.More
	}
	if len(due) == 0 {
		run.Log(ctx, "the others %s", sr.UpToDate)
	} else {
		run.Log(ctx, "these are next, in this order: %s", strings.Join(Names(due), ", "))
	}
	return run.Set(ctx, StateKey, r)
}

const stagedNetworkNote = "A change of the network waits for this reboot, and can cut a node off: one node goes first."

// bootsWithOtherNetwork reports whether a change of the network is staged on a node. In doubt it is.
func (c *Controller) bootsWithOtherNetwork(ctx context.Context, s fleet.Server) bool {
	if !s.PendingReboot.Staged {
		return false
	}
	runs, boots, err := c.ops.MachineConfigs(ctx, s)
	if err != nil {
		return true
	}
	d, err := diff.Compare(runs, boots, nil)
	return err != nil || !d.NetworkChanges().Empty()
}

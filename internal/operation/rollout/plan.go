package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	pausedPollInterval = 10 * time.Minute // resuming also wakes the roll-out
	maxNamesInSentence = 5
	maxNamesInPlan     = 40
)

// Change describes what an operation would do to one node of a roll-out.
type Change struct {
	UpToDate          bool
	Summary           string // without what happens to its pods
	GoesDown          bool   // the node is down for a while
	DeletesData       bool   // of its pods
	ChangesNetwork    bool   // so it can cut the node off
	NewImage          string // identifies the image that the manager builds for it; "" if there is none
	NeedsAnotherRound bool
	Notes             []string // shown once for the whole roll-out
	Warnings          []string // the sentences that a person must see before confirming
}

// PlannedNode is a node of a roll-out that has not started yet.
type PlannedNode struct {
	Change
	Request operation.Request
	err     error // it is unreachable, or would refuse
}

// SelectServers returns the nodes that a roll-out covers, in order: workers by location, then control planes.
func (c *Controller) SelectServers(ctx context.Context, req operation.Request) ([]fleet.Server, error) {
	servers, err := c.ops.Store.Servers(ctx, store.ServerFilter{ClusterID: req.Cluster.ID, States: fleet.NodeStates, IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	servers = InOrder(servers)

	options, ok := req.Options.(interface{ NodeSelector() string })
	if !ok || options.NodeSelector() == "" {
		return servers, nil
	}
	selector, err := fleet.ParseNodeSelector(options.NodeSelector())
	if err != nil {
		return nil, err
	}
	if selector, err = selector.Resolve(&req.Cluster, servers); err != nil {
		return nil, err
	}
	labels := map[string]map[string]string{}
	if selector.UsesLabels() {
		if labels, err = c.nodeLabels(ctx, req.Cluster); err != nil {
			return nil, err
		}
	}
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool { return !selector.Matches(&s, labels[s.Hostname()]) })
	if len(servers) == 0 {
		return nil, fleet.Errorf(fleet.NotFound, "no node of cluster %s matches %s", req.Cluster.Name, options.NodeSelector()).WithHint("see its nodes: %s", fleet.Command("cluster show", req.Cluster.Name))
	}
	return servers, nil
}

// InOrder removes drafts from servers, and sorts the rest in the order of a roll-out.
func InOrder(servers []fleet.Server) []fleet.Server {
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool { return s.Assignment.Draft })
	slices.SortFunc(servers, func(a, b fleet.Server) int {
		return cmp.Or(strings.Compare(string(b.Assignment.Role), string(a.Assignment.Role)), strings.Compare(a.Location, b.Location), fleet.CompareNames(a.Name, b.Name))
	})
	return servers
}

// LeaderLast moves the last known etcd leader to the end. The scheduler checks again before each control plane.
func LeaderLast(c fleet.Cluster, servers []fleet.Server) []fleet.Server {
	i := slices.IndexFunc(servers, func(s fleet.Server) bool { return s.Hostname() == c.Health.Leader() })
	if i < 0 {
		return servers
	}
	return slices.Concat(servers[:i], servers[i+1:], servers[i:i+1])
}

// nodeLabels returns the labels of the cluster's nodes, by node name.
func (c *Controller) nodeLabels(ctx context.Context, cluster fleet.Cluster) (map[string]map[string]string, error) {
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

// MaxUnavailable returns how many workers may be down at once in a roll-out over the given number of nodes.
func MaxUnavailable(options any, nodes int) (int, error) {
	limit, ok := options.(interface{ MaxParallel() string })
	if !ok || limit.MaxParallel() == "" {
		return 1, nil
	}
	text, isPercent := strings.CutSuffix(strings.TrimSpace(limit.MaxParallel()), "%")
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || isPercent && n > 100 {
		return 0, fleet.Errorf(fleet.Invalid, "%q is not a valid value for max unavailable", limit.MaxParallel()).WithHint("use a number of at least 1, or a percentage such as 20%%")
	}
	if isPercent {
		n = nodes * n / 100
	}
	return max(1, n), nil
}

// Precheck refuses a roll-out that a node would reject, or that takes down a control plane which etcd's quorum needs.
func (c *Controller) Precheck(ctx context.Context, req operation.Request, spec Spec) error {
	if _, err := MaxUnavailable(req.Options, 0); err != nil {
		return err
	}
	planned, _, err := c.planRequest(ctx, req, spec)
	if err != nil || req.Options.(interface{ AllowsQuorumLoss() bool }).AllowsQuorumLoss() {
		return err
	}
	for _, p := range planned {
		if !p.GoesDown {
			continue
		}
		v := verb.ByKind(req.Kind)
		override := fleet.Command(v.Command(), req.Cluster.Name, append(v.FormatArgs(req.Options), "--lose-quorum")...)
		if err := c.ops.CheckQuorumWithout(ctx, p.Request, fleet.Advicef("%s", override)); err != nil {
			return err
		}
	}
	return nil
}

// ConfirmationQuestion returns the confirmation question for a roll-out: what happens to which nodes, in which order, what stops, and how
// long it takes. titleFormat has a %s for the node count. addPods appends to each node's Summary what happens to its pods.
func (c *Controller) ConfirmationQuestion(ctx context.Context, req operation.Request, spec Spec, titleFormat string, addPods func(context.Context, operation.Request, []PlannedNode) error) (fleet.Question, error) {
	planned, unreachable, err := c.planRequest(ctx, req, spec)
	if err != nil {
		return fleet.Question{}, err
	}
	unreachableText := ""
	if len(unreachable) > 0 {
		unreachableText = " Skipped as unreachable: " + fleet.JoinTruncated(unreachable, maxNamesInSentence) + "."
	}
	req.UpdatePlan(func(plan *operation.NodePlan) { plan.Known, plan.Unreachable = true, unreachable })
	if len(planned) == 0 {
		return fleet.Question{Title: fmt.Sprintf("The nodes of %s %s.%s", req.Cluster.Name, spec.UpToDateText, unreachableText)}, nil
	}

	withoutPods := slices.Clone(planned)
	if err := addPods(ctx, req, planned); err != nil {
		return fleet.Question{}, err
	}

	q := fleet.Question{Title: fmt.Sprintf(titleFormat, fleet.FormatCount(len(planned), "node")), Answers: []string{req.Cluster.Name}}
	text := []string{q.Title}
	groups := groupBySummary(planned)
	for _, group := range groups {
		text = append(text, fmt.Sprintf("%s: %s", fleet.JoinTruncated(group.names, maxNamesInSentence), group.summary))
	}
	if len(groups) > 1 {
		text = append(text, "In this order: "+fleet.JoinTruncated(ServerNames(planned), maxNamesInPlan)+".")
	}
	if estimate := c.DescribeExpectedDuration(ctx, req, spec, planned); estimate != "" {
		text = append(text, estimate)
	}
	notes := distinctNotes(planned)
	q.Text = strings.Join(append(text, notes...), " ") + unreachableText

	req.UpdatePlan(func(plan *operation.NodePlan) {
		plan.Notes = notes
		for i, p := range withoutPods {
			s, pods := p.Request.Server, strings.TrimSpace(strings.TrimPrefix(planned[i].Summary, p.Summary))
			plan.Steps = append(plan.Steps, operation.NodeStep{ServerID: s.ID, Name: s.Name, Summary: p.Summary, Pods: pods, Warnings: p.Warnings, GoesDown: p.GoesDown})
		}
	})
	return q, nil
}

func distinctNotes(planned []PlannedNode) (notes []string) {
	for _, p := range planned {
		notes = lists.Union(notes, p.Notes)
	}
	return notes
}

func ServerNames(planned []PlannedNode) (names []string) {
	for _, p := range planned {
		names = append(names, p.Request.Server.Name)
	}
	return names
}

// nodeGroup is a set of nodes that get the same change.
type nodeGroup struct {
	names   []string
	summary string
}

func groupBySummary(all []PlannedNode) (groups []nodeGroup) {
	for _, p := range all {
		i := slices.IndexFunc(groups, func(g nodeGroup) bool { return g.summary == p.Summary })
		if i < 0 {
			i, groups = len(groups), append(groups, nodeGroup{summary: p.Summary})
		}
		groups[i].names = append(groups[i].names, p.Request.Server.Name)
	}
	return groups
}

// estimateSampleSize is how many earlier operations an estimate is based on.
const estimateSampleSize = 20

// MedianDuration returns how long the cluster's last operations of a kind took, or zero if there were none.
func (c *Controller) MedianDuration(ctx context.Context, clusterID, kind string) time.Duration {
	earlier, err := c.ops.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: kind, States: []fleet.OperationState{fleet.Succeeded}, Limit: estimateSampleSize})
	if err != nil || len(earlier) == 0 {
		return 0
	}
	var durations []time.Duration
	for _, op := range earlier {
		durations = append(durations, op.FinishedAt.Sub(op.CreatedAt))
	}
	slices.Sort(durations)
	return durations[len(durations)/2]
}

// DescribeExpectedDuration returns a sentence on the expected duration, based on the cluster's earlier operations, or "" if there were none.
func (c *Controller) DescribeExpectedDuration(ctx context.Context, req operation.Request, spec Spec, planned []PlannedNode) string {
	median := c.MedianDuration(ctx, req.Cluster.ID, spec.Verb.Kind)
	if median == 0 {
		return ""
	}

	workers := 0
	for _, p := range planned {
		if p.Request.Server.Assignment.Role != fleet.ControlPlane {
			workers++
		}
	}
	limit, err := MaxUnavailable(req.Options, len(planned))
	if err != nil {
		return ""
	}
	batches := (workers+limit-1)/limit + len(planned) - workers
	return fmt.Sprintf("Earlier runs took %s each: this takes about %s.", fleet.FormatDuration(median), fleet.FormatDuration(time.Duration(batches)*median))
}

// chooseNodes plans the nodes and stores the ones that the roll-out will work on, in order.
func (c *Controller) chooseNodes(ctx context.Context, run *workflow.Run, spec Spec) error {
	req, err := c.ops.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	planned, unreachable, err := c.PlanConfirmed(ctx, run, req, spec)
	if err != nil {
		return err
	}
	var args []string
	if options, ok := req.Options.(verb.ExtensionOptions); ok {
		ref, _ := options.Change()
		args = append(args, ref)
	}
	WarnUnreachable(ctx, run, unreachable, fleet.Command(verb.ByKind(req.Kind).Command(), req.Cluster.Name, args...))
	state := State{Round: fleet.NewID(), Nodes: []Node{}}
	for _, p := range planned {
		s := p.Request.Server
		n := Node{ServerID: s.ID, Name: s.Name, Hostname: s.Assignment.Hostname, ChangesNetwork: p.ChangesNetwork, NewImage: p.NewImage}
		if n.Reason, err = policySkipReason(run, req, s); err != nil {
			return err
		}
		if n.Reason != "" { // stored now, because an earlier release that continues the roll-out would start a pending node
			n.Status = NodeSkipped
			run.Warn(ctx, "skipped %s: %s", n.Name, n.Reason)
		}
		state.Nodes = append(state.Nodes, n)
		state.NeedsAnotherRound = state.NeedsAnotherRound || p.NeedsAnotherRound
	}
	state.SkipUnreachable(unreachable)
	if pending := state.IndexesWithStatus(NodePending); len(pending) == 0 {
		run.Log(ctx, "the others %s", spec.UpToDateText)
	} else {
		run.Log(ctx, "next, in this order: %s", strings.Join(state.Names(pending), ", "))
	}
	return StateKey.Set(ctx, run, state)
}

const stagedNetworkNote = "This reboot applies a staged network change, which can cut a node off: one node goes first."

// hasStagedNetworkChange reports whether a network change is staged on the node. It returns true if that cannot be determined.
func (c *Controller) hasStagedNetworkChange(ctx context.Context, s fleet.Server) bool {
	if !s.PendingReboot.Staged {
		return false
	}
	running, persistent, err := c.ops.MachineConfigs(ctx, s)
	if err != nil {
		return true
	}
	d, err := diff.Compare(running, persistent, nil)
	return err != nil || !d.NetworkChanges().Empty()
}

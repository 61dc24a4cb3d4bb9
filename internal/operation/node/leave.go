package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) leaveWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Leave, Precheck: o.mayLeave, Confirmation: o.askLeave, RetryPoint: o.leaveAgain, OnFail: o.stayAway, OnCancel: o.stayAway,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.LeaveOptions
			err := run.Input(&options)
			if options.Lost {
				return slices.Concat([]workflow.Step{{Name: firstStep, Do: o.lookIfLost}}, o.forgetting(), []workflow.Step{o.movingEndpoint()}), err
			}
			move := workflow.Step{Name: o.movingEndpoint().Name, Do: o.moveEndpointFirst}
			steps := slices.Concat(slices.Insert(o.leavingForGood(options.MovesPods()), 1, move), o.wiping(), o.forgetting())
			steps[len(steps)-1].Do = o.freeAndMoveEndpoint
			return steps, err
		},
	}
}

// moveEndpointFirst moves the endpoint away from a node while that still runs. Every node has to take the new endpoint, and a wiped one cannot:
// there it moves once the server is free.
func (o *Operations) moveEndpointFirst(ctx context.Context, run *workflow.Run) error {
	if err := o.rememberEndpoint(ctx, run); err != nil {
		return err
	}
	return o.unlessWiped(o.moveEndpoint)(ctx, run)
}

// freeAndMoveEndpoint frees the server, and moves the endpoint if moveEndpointFirst could not.
func (o *Operations) freeAndMoveEndpoint(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err == nil && s.Assignment.ClusterID == run.Operation().ClusterID {
		err = o.free(ctx, run)
	}
	if err != nil {
		return err
	}
	return o.moveEndpoint(ctx, run)
}

// mayLeave refuses what is no node, what is not as the order says, and what the cluster cannot do without.
func (o *Operations) mayLeave(ctx context.Context, in operation.Request) error {
	s, lost := in.Server, isLost(in)
	if !s.IsNode() {
		return noNode(in, fleet.Advicef("take it out of the records of its cluster: %s", fleet.UnassignCommand(s.Name)))
	}
	well := fleet.Advicef("have it leave in good order: %s", fleet.Command("server leave", s.Name))
	gone := fleet.Advicef("If the server is lost for good: %s", fleet.Command("server leave", s.Name, "--lost"))
	err := o.goesAsSaid(ctx, s, lost, well, gone)
	if !lost {
		err = o.mayWipe(ctx, in, err)
	}
	if err != nil {
		return err
	}
	return o.mayLeaveEtcd(ctx, in)
}

// isLost says whether the server of an order is said to be lost for good.
func isLost(in operation.Request) bool {
	l, ok := in.Options.(interface{ IsLost() bool })
	return ok && l.IsLost()
}

// noNode says of a server that it has nothing to leave, or to lose. way is what is done to one that is assigned.
func noNode(in operation.Request, way fleet.Advice) error {
	s := in.Server
	hint := fleet.Advicef("see what it is: %s", fleet.Command("server show", s.Name))
	if s.Assignment.Assigned() {
		hint = way
	}
	return fleet.Errorf(fleet.Refused, "server %s runs as no node of a cluster here", s.Name).WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("%s", hint)
}

// mayLeaveEtcd refuses to take a control plane away for good without which etcd ends, or has no quorum.
func (o *Operations) mayLeaveEtcd(ctx context.Context, in operation.Request) error {
	if !operation.HasVote(in) {
		return nil
	}
	others, err := o.otherPlanes(ctx, in)
	if err != nil {
		return err
	}
	if len(others) == 0 {
		return lastPlane(in)
	}
	v, err := o.VotesWithout(ctx, in)
	if err != nil || v.HasQuorumAfterRemoval() {
		return err
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s cannot go on without %s: %s", in.Cluster.Name, in.Server.Name, v).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{in.Server.Name}}).
		WithHint("bring back the other control planes first: %s", fleet.Command("etcd status", in.Cluster.Name))
}

// otherPlanes are the control planes of its cluster that are nodes, but for the server itself.
func (o *Operations) otherPlanes(ctx context.Context, in operation.Request) ([]fleet.Server, error) {
	all, err := o.Store.ControlPlanes(ctx, in.Cluster, fleet.NodeStates...)
	return slices.DeleteFunc(all, func(s fleet.Server) bool { return s.ID == in.Server.ID }), err
}

// lastPlane refuses to end a cluster, and says how one ends.
func lastPlane(in operation.Request) error {
	return fleet.Errorf(fleet.Refused, "server %s is the last control plane of cluster %s: without it, the cluster and all its data are lost", in.Server.Name, in.Cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
		WithHint("install another control plane first. If the cluster is to end: %s, then %s, then %s",
			fleet.Command("server reset", in.Server.Name, "--lose-quorum"), fleet.UnassignCommand(in.Server.Name), fleet.Command("cluster delete", in.Cluster.Name))
}

// askLeave says what is deleted, and what becomes of the cluster.
func (o *Operations) askLeave(ctx context.Context, in operation.Request) (fleet.Question, error) {
	s, c := in.Server, in.Cluster.Name
	q := fleet.Question{Title: fmt.Sprintf("Take server %s out of cluster %s, and delete what is on it?", s.Name, c), Answers: []string{s.Name}}
	if isLost(in) {
		q.Title = fmt.Sprintf("Take server %s out of cluster %s without it?", s.Name, c)
	}
	etcd, err := o.etcdWithout(ctx, in)
	if err != nil {
		return q, err
	}

	etcd += endpointMoves(in)
	if isLost(in) {
		q.Text = q.Title + " " + unasked(s) + etcd
		return q, nil
	}
	lost, err := o.farewell(ctx, in)
	q.Text = q.Title + " " + lost + etcd
	return q, err
}

// etcdWithout says how etcd does without a control plane, with a space before it; "" for a worker.
func (o *Operations) etcdWithout(ctx context.Context, in operation.Request) (string, error) {
	if !operation.HasVote(in) {
		return "", nil
	}
	v, err := o.VotesWithout(ctx, in)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf(" It is a control plane. In etcd, %s.", v.DescribeRemaining()), nil
}

// farewell says which volumes of a node go and which stay, and what becomes of its pods.
func (o *Operations) farewell(ctx context.Context, in operation.Request) (string, error) {
	p, err := o.planWipe(ctx, in)
	if err != nil && o.isWiped(ctx, in) {
		return "It is wiped already: its Talos has no machine config any more. Nothing is deleted on it, and no pod is moved.", nil
	}
	if err != nil {
		return "", err
	}

	text := []string{p.String(), "Its pods stop, and none is moved first."}
	if o.moves(in) {
		if text[1], err = o.foretell(ctx, in); err != nil {
			return "", err
		}
	}
	if slices.Contains(p.Deleted(p.volumes), ephemeral) {
		text = append(text, "What pods keep on its disk is lost.")
	}
	if source := o.foreignSource(ctx, in.Server, p); source != "" {
		text = append(text, fmt.Sprintf("Once wiped, its Talos asks %s for a machine config: make sure that it gets none there, or it joins the cluster again.", source))
	}
	return strings.Join(text, " "), nil
}

// leaveAgain goes on with a server that is wiped, or lost. Else it begins anew: the node takes pods again since it stopped.
func (o *Operations) leaveAgain(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	anew := map[string]any{againKey: true}
	if slices.ContainsFunc(append(o.forgetting(), o.movingEndpoint()), func(st workflow.Step) bool { return st.Name == op.Step }) {
		return "", anew, nil
	}
	a, err := o.awayIn(ctx, op.ID)
	if err != nil {
		return "", nil, err
	}
	if _, silent := o.BootID(ctx, s); silent != nil && !a.RequestedAt.IsZero() {
		return waitWiped, nil, nil
	}
	step, values, err := o.again(ctx, op, s)
	maps.Copy(anew, values)
	return step, anew, err
}

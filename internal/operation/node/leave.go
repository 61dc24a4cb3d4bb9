package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) leaveDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Leave, Precheck: o.checkLeave, Confirmation: o.leaveQuestion, RetryPoint: o.leaveRetryPoint, OnFail: o.releaseCordonUnlessWiping, OnCancel: o.releaseCordonUnlessWiping,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.LeaveOptions
			err := run.Input(&options)
			if options.Lost {
				return slices.Concat(
					[]workflow.Step{{Name: inspectNodeStep, Do: o.RequestStep(o.verifyLost)}},
					o.removeAndUnassignSteps(),
					[]workflow.Step{o.moveEndpointStep()},
				), err
			}
			move := workflow.Step{Name: o.moveEndpointStep().Name, Do: o.moveEndpointFirst}
			steps := slices.Concat(slices.Insert(o.beforeWipeSteps(options.MovesPods()), 1, move), o.wipeSteps(), o.removeAndUnassignSteps())
			steps[len(steps)-1].Do = o.unassignAndMoveEndpoint
			return steps, err
		},
	}
}

// moveEndpointFirst moves the endpoint away from a node while it still runs. Every node must accept the new endpoint, which a
// wiped node cannot, so in that case it moves after the server is unassigned.
func (o *Operations) moveEndpointFirst(ctx context.Context, run *workflow.Run) error {
	if err := o.saveOldEndpoint(ctx, run); err != nil {
		return err
	}
	return o.unlessWiped(o.moveEndpoint)(ctx, run)
}

// unassignAndMoveEndpoint unassigns the server, and moves the endpoint if moveEndpointFirst could not.
func (o *Operations) unassignAndMoveEndpoint(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err == nil && s.Assignment.ClusterID == run.Operation().ClusterID {
		err = o.unassignServer(ctx, run)
	}
	if err != nil {
		return err
	}
	return o.moveEndpoint(ctx, run)
}

// checkLeave refuses a server that is not a node, whose state contradicts the request, or that the cluster cannot do without.
func (o *Operations) checkLeave(ctx context.Context, req operation.Request) error {
	s, lost := req.Server, isDeclaredLost(req)
	if !s.IsNode() {
		return notANodeError(req, fleet.Advicef("unassign it from its cluster: %s", fleet.UnassignCommand(s.Ref())))
	}
	gracefulHint := fleet.Advicef("remove it gracefully: %s", fleet.Command("server leave", s.Ref()))
	lostHint := fleet.Advicef("If the server is permanently lost: %s", fleet.Command("server leave", s.Ref(), "--lost"))
	err := o.checkLostFlag(ctx, s, lost, gracefulHint, lostHint)
	if !lost {
		err = o.checkWipe(ctx, req, err)
	}
	if err != nil {
		return err
	}
	return o.checkCanLeaveEtcd(ctx, req)
}

// isDeclaredLost reports whether the request declares its server permanently lost.
func isDeclaredLost(req operation.Request) bool {
	l, ok := req.Options.(interface{ IsLost() bool })
	return ok && l.IsLost()
}

func notANodeError(req operation.Request, hintIfAssigned fleet.Advice) error {
	s := req.Server
	hint := fleet.Advicef("check its state: %s", fleet.Command("server show", s.Ref()))
	if s.Assignment.Assigned() {
		hint = hintIfAssigned
	}
	return fleet.Errorf(fleet.Refused, "server %s is not a running node of a known cluster", s.Name).WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("%s", hint)
}

// checkCanLeaveEtcd refuses to remove a control plane permanently if etcd would end or lose its quorum.
func (o *Operations) checkCanLeaveEtcd(ctx context.Context, req operation.Request) error {
	if !operation.HasVote(req) {
		return nil
	}
	others, err := o.otherControlPlanes(ctx, req)
	if err != nil {
		return err
	}
	if len(others) == 0 {
		return lastControlPlaneError(req)
	}
	v, err := o.VotesWithout(ctx, req)
	if err != nil || v.HasQuorumAfterRemoval() {
		return err
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s cannot work without %s: %s", req.Cluster.Name, req.Server.Name, v).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{req.Server.Name}}).
		WithHint("bring back the other control planes first: %s", fleet.Command("etcd status", req.Cluster.Name))
}

// otherControlPlanes lists the cluster's control plane nodes except req.Server.
func (o *Operations) otherControlPlanes(ctx context.Context, req operation.Request) ([]fleet.Server, error) {
	all, err := o.Etcd.Nodes(ctx, req.Cluster)
	return slices.DeleteFunc(all, func(s fleet.Server) bool { return s.ID == req.Server.ID }), err
}

// lastControlPlaneError returns the refusal to remove the last control plane, with a hint on how to delete a cluster.
func lastControlPlaneError(req operation.Request) error {
	return fleet.Errorf(fleet.Refused, "server %s is the last control plane of cluster %s: without it, the cluster and all its data are lost", req.Server.Name, req.Cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
		WithHint("install another control plane first. To remove the whole cluster: %s", fleet.Command("down", req.Cluster.Name, "--wipe"))
}

// leaveQuestion also says if the server is one that the manager has created, which people may expect to end with its node.
func (o *Operations) leaveQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	q, err := o.describeLeave(ctx, req)
	if err != nil {
		return q, err
	}
	if !isDeclaredLost(req) {
		q.Text += warnOfPrivateNetwork(req)
	}
	order, err := cloudproject.OrderOfServer(ctx, o.Store, req.Server)
	if order.ID != "" && order.State.IsOpen() {
		q.Text += req.Warn(fmt.Sprintf("The server is not deleted, and still costs about %s per month. To delete it: %s.", order.Agreed, fleet.Command("server destroy", req.Server.Ref())))
	}
	return o.withGroupWarning(ctx, req, q, err)
}

// warnOfPrivateNetwork returns the warning for a server that loses its machine config, but not its network, or "".
func warnOfPrivateNetwork(req operation.Request) string {
	if req.Cluster.Cloud.Network.ID == "" || req.Server.Provider != fleet.HetznerCloud {
		return ""
	}
	return req.Warn("It stays in the cluster's private network, and anyone who can reach its port 50000 " +
		"can configure it. Power it off unless you reinstall it soon.")
}

// withGroupWarning adds to a question that the server's group orders another. It passes on the error of making the question.
func (o *Operations) withGroupWarning(ctx context.Context, req operation.Request, q fleet.Question, err error) (fleet.Question, error) {
	if err != nil {
		return q, err
	}
	warning, err := manage.DescribeLeavingGroup(ctx, o.Store, req.Server)
	q.Text += req.Warn(warning)
	return q, err
}

// describeLeave describes what is deleted and how the cluster is affected.
func (o *Operations) describeLeave(ctx context.Context, req operation.Request) (fleet.Question, error) {
	s, c := req.Server, req.Cluster.Name
	q := fleet.Question{Title: fmt.Sprintf("Remove server %s from cluster %s and wipe it?", s.Name, c), Answers: []string{s.Name}}
	if isDeclaredLost(req) {
		q.Title = fmt.Sprintf("Remove lost server %s from cluster %s?", s.Name, c)
	}
	etcdText, err := o.describeEtcdAfterLeave(ctx, req)
	if err != nil {
		return q, err
	}

	etcdText += endpointMoveText(req)
	if isDeclaredLost(req) {
		q.Text = q.Title + " " + lostServerWarning(s) + o.previewClaims(ctx, req, stopOf(req)) + etcdText
		return q, nil
	}
	wipeText, err := o.describeWipe(ctx, req)
	q.Text = q.Title + " " + wipeText + etcdText
	return q, err
}

// describeEtcdAfterLeave describes etcd without the control plane, with a leading space. It returns "" for a worker.
func (o *Operations) describeEtcdAfterLeave(ctx context.Context, req operation.Request) (string, error) {
	if !operation.HasVote(req) {
		return "", nil
	}
	v, err := o.VotesWithout(ctx, req)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf(" It is a control plane. In etcd, %s.", v.DescribeRemaining()), nil
}

// describeWipe describes which volumes are deleted, which stay, and what happens to the pods.
func (o *Operations) describeWipe(ctx context.Context, req operation.Request) (string, error) {
	p, err := o.planWipe(ctx, req)
	if err != nil && o.IsAlreadyWiped(ctx, req) {
		return "It is already wiped and has no machine config. Nothing is deleted on it, and it is not drained.", nil
	}
	if err != nil {
		return "", err
	}

	text := []string{p.String(), "Its pods stop without a drain."}
	if !needsDrain(req) {
		text[1] += o.previewClaims(ctx, req, stopOf(req))
	} else if text[1], err = o.previewPods(ctx, req, stopOf(req)); err != nil {
		return "", err
	}
	if slices.Contains(p.DeletedVolumes(p.volumes), ephemeralVolume) {
		text = append(text, "Pod data on its disk is lost.")
	}
	if source := o.externalConfigHost(ctx, req.Server, p); source != "" && source != urlHost(o.URL) {
		text = append(text, fmt.Sprintf("Once wiped, it requests a machine config from %s: make sure that it gets none, or it rejoins the cluster.", source))
	}
	return strings.Join(text, " "), nil
}

// leaveRetryPoint continues with a server that is already wiped or lost. Otherwise it starts over, because the node was
// uncordoned when the operation stopped.
func (o *Operations) leaveRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	retryValues := []workflow.Edit{operation.RetryChildKey.To(true)}
	if slices.ContainsFunc(append(o.removeAndUnassignSteps(), o.moveEndpointStep()), func(st workflow.Step) bool { return st.Name == op.Step }) {
		return "", retryValues, nil
	}
	state, _, err := downtimeKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", nil, err
	}
	if _, bootErr := o.BootID(ctx, s); bootErr != nil && !state.RequestedAt.IsZero() {
		return waitWipedStep, nil, nil
	}
	step, values, err := o.downtimeRetryPoint(ctx, op, s)
	retryValues = append(retryValues, values...)
	return step, retryValues, err
}

package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	inspectServerStep = "look at the server"
	deleteServerStep  = "delete the server"
)

const destroyPlanKey workflow.Key[destroyPlan] = "destroy"

// destroyDefinition returns the steps of a leave, with the deletion between etcd and Kubernetes: a kubelet that still ran would
// register its node again.
func (o *Operations) destroyDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Destroy, Precheck: o.checkDestroy, Confirmation: o.destroyQuestion, RetryPoint: o.destroyRetryPoint, OnFail: o.keepServer, OnCancel: o.keepServer,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.DestroyOptions
			err := run.Input(&options)
			leave := []workflow.Step{{Name: inspectNodeStep, Do: o.RequestStep(o.verifyLost)}}
			if !options.Lost {
				move := workflow.Step{Name: o.moveEndpointStep().Name, Do: o.moveEndpointFirst}
				leave = slices.Concat(slices.Insert(o.beforeWipeSteps(options.MovesPods()), 1, move), stepsIf(destroyPlan.wipes, o.wipeSteps()))
			}
			return slices.Concat(
				[]workflow.Step{{Name: inspectServerStep, Do: o.RequestStep(o.planDestroy), Timeout: time.Minute}},
				stepsIf(destroyPlan.isLiveNode, leave),
				o.afterLeaveSteps(),
			), err
		},
	}
}

func (o *Operations) afterLeaveSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "take it out of etcd", Do: o.removeDestroyedFromEtcd},
		{Name: deleteServerStep, Do: o.deleteServer, Timeout: time.Minute},
		{Name: "delete its node", Do: o.deleteDestroyedNode},
		{Name: operation.FreeServerStep, Do: o.unassignAndMoveEndpointIfAny},
		{Name: "see what stays", Do: o.finishDestroy},
	}
}

// destroyPlan holds what the first step has found.
type destroyPlan struct {
	Name         string              `json:"name"`
	OrderID      string              `json:"order,omitempty"`
	StateBefore  fleet.OrderState    `json:"stateBefore,omitempty"`
	Ours         bool                `json:"ours,omitempty"` // it is deleted, and not only let go of
	Gone         bool                `json:"gone,omitempty"` // the provider had no such server
	Node         bool                `json:"node,omitempty"`
	ControlPlane bool                `json:"controlPlane,omitempty"`
	Stays        []provider.Resource `json:"stays,omitempty"`
}

func (p destroyPlan) isLiveNode() bool { return p.Node && !p.Gone }

// wipes reports whether Talos resets the node. That is how a control plane leaves etcd; a worker's disk is deleted anyway.
func (p destroyPlan) wipes() bool { return !p.Ours || p.ControlPlane }

// stepsIf makes steps do nothing unless the plan needs them.
func stepsIf(needed func(destroyPlan) bool, steps []workflow.Step) []workflow.Step {
	for i, step := range steps {
		steps[i].Do = func(ctx context.Context, run *workflow.Run) error {
			p, err := destroyPlanKey.Get(run)
			if err != nil || !needed(p) {
				return run.NotNeeded(err)
			}
			return step.Do(ctx, run)
		}
	}
	return steps
}

func (o *Operations) checkDestroy(ctx context.Context, req operation.Request) error {
	own, err := o.servers.OwnershipOf(ctx, req.Server)
	if err != nil {
		return err
	}
	return o.checkCanDestroy(ctx, req, own)
}

// checkCanDestroy refuses a protected server, and whatever a leave would refuse.
func (o *Operations) checkCanDestroy(ctx context.Context, req operation.Request, own teardown.Ownership) error {
	s, lost := req.Server, isDeclaredLost(req)
	if err := own.CheckUnprotected(); err != nil {
		return err
	}
	if err := o.checkNotInUse(ctx, req, own); err != nil {
		return err
	}
	switch {
	case !own.Ours && !s.IsNode():
		return fleet.Errorf(fleet.Refused, "server %s is not a node, and cannot be deleted: %s", s.Name, own.WhyNot).WithHint("if it is no longer needed, delete or cancel it at its provider")
	case !own.Ours:
		return o.checkLeave(ctx, req)
	case !s.IsNode() && s.Assignment.Assigned():
		return o.checkNeverJoinedEtcd(ctx, req)
	case !s.IsNode():
		return nil
	}

	if !own.Gone {
		gracefulHint := fleet.Advicef("drain it first: %s", fleet.Command("server destroy", s.Ref()))
		lostHint := fleet.Advicef("To delete it without draining: %s", fleet.Command("server destroy", s.Ref(), "--lost"))
		err := o.checkLostFlag(ctx, s, lost, gracefulHint, lostHint)
		if !lost && (err != nil || operation.HasVote(req)) {
			err = o.checkWipe(ctx, req, err)
		}
		if err != nil {
			return err
		}
	}
	err := o.checkCanLeaveEtcd(ctx, req)
	if fleet.CauseOf(err).Code == fleet.CodeNoControlPlane {
		return fleet.Errorf(fleet.Refused, "%s", err.Error()).WithCause(fleet.CauseOf(err)).
			WithHint("install another control plane first. To destroy the whole cluster: %s", fleet.Command("down", req.Cluster.Name))
	}
	return err
}

// checkNeverJoinedEtcd refuses a control plane whose install has stopped after it became a member.
func (o *Operations) checkNeverJoinedEtcd(ctx context.Context, req operation.Request) error {
	if req.Server.Assignment.Role != fleet.ControlPlane || req.Cluster.BootstrappedAt.IsZero() {
		return nil
	}
	return o.Etcd.CheckNotMember(ctx, req.Cluster, req.Server)
}

// destroyQuestion says whether the server is deleted or only let go of, what is lost, and what goes on costing money.
func (o *Operations) destroyQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	s := req.Server
	own, err := o.servers.OwnershipOf(ctx, s)
	if err != nil {
		return fleet.Question{}, err
	}
	if !own.Ours {
		q, err := o.describeLeave(ctx, req)
		q.Text += req.Warn(fmt.Sprintf("The server is NOT deleted: %s. %s", own.WhyNot, o.describePayer(ctx, s)))
		return o.withGroupWarning(ctx, req, q, err)
	}

	q := fleet.Question{Title: fmt.Sprintf("Delete server %s at Hetzner?", s.Name), Answers: []string{s.Name}}
	if own.Gone {
		q.Title = fmt.Sprintf("Remove server %s, which no longer exists at Hetzner?", s.Name)
	}
	loss, err := o.describeDeletion(ctx, req, own)
	if err != nil {
		return q, err
	}
	etcdText, err := o.describeEtcdAfterLeave(ctx, req)
	if err != nil {
		return q, err
	}
	stays, err := own.Resources(ctx)
	if err != nil {
		return q, err
	}
	pool, err := manage.DescribeLeavingGroup(ctx, o.Store, s)
	p := client.ResourcePlan{
		Summary: q.Title, Rows: append([]client.ResourceChange{own.Row(s)}, teardown.ResourceRows(client.ActionKeep, stays)...),
		Notes:    trimmed(loss, etcdText, endpointMoveText(req)),
		Warnings: trimmed(teardown.DescribeStaying(stays), pool),
		Consent:  client.Consent{Delete: []string{s.Name}},
	}
	if own.Gone {
		p.Rows[0].Action, p.Rows[0].Monthly, p.Consent.Delete = client.ActionRemove, client.Price{}, nil
	}
	req.SetResources(p)
	q.Text = q.Title + operation.JoinSentences(slices.Concat(p.Notes, p.Warnings))
	return q, err
}

// trimmed returns the texts that are not empty, without their leading spaces.
func trimmed(texts ...string) []string {
	return slices.DeleteFunc(lists.Map(texts, strings.TrimSpace), func(text string) bool { return text == "" })
}

// describeDeletion describes, with a leading space, what happens to the server's data and pods.
func (o *Operations) describeDeletion(ctx context.Context, req operation.Request, own teardown.Ownership) (string, error) {
	s, text := req.Server, " Its disk, local volumes, backups and IP addresses are permanently lost."
	switch {
	case own.Gone && s.Assignment.Assigned():
		return " Its node is deleted from cluster " + req.Cluster.Name + ".", nil
	case own.Gone:
		return "", nil
	case !s.IsNode():
		if o.Prober.Talos(ctx, s).Configured {
			text += req.Warn("It runs Talos with a machine config, and may be a node that the manager does not know. It is not drained, and does not leave etcd.")
		}
		return text, nil
	case !needsDrain(req) || o.IsAlreadyWiped(ctx, req):
		return text + " It leaves cluster " + req.Cluster.Name + " without being drained." + o.previewClaims(ctx, req, stopOf(req)), nil
	}
	pods, err := o.previewPods(ctx, req, stopOf(req))
	return text + " It leaves cluster " + req.Cluster.Name + ". " + pods, err
}

// planDestroy checks the request again, notes what it found, and marks the order as leaving.
func (o *Operations) planDestroy(ctx context.Context, run *workflow.Run, req operation.Request) error {
	s := req.Server
	if err := operation.CheckSameCluster(run.Operation(), s); err != nil {
		return err
	}
	own, err := o.servers.OwnershipOf(ctx, s)
	if err != nil {
		return err
	}
	if err := o.checkCanDestroy(ctx, req, own); err != nil {
		return err
	}
	if own.Ours {
		if err := o.CheckNotStale(ctx, run, s.AccountID); err != nil {
			return err
		}
	}
	earlier, err := destroyPlanKey.Get(run)
	if err != nil {
		return err
	}
	if earlier.Name != "" && !earlier.Ours && own.Ours {
		return fleet.Errorf(fleet.Refused, "server %s would now be deleted, but only detaching it was confirmed", s.Name).WithHint("destroy it again to confirm the deletion")
	}

	p := destroyPlan{
		Name: s.Name, OrderID: own.Order.ID, StateBefore: cmp.Or(earlier.StateBefore, own.Order.State),
		Ours: own.Ours, Gone: own.Gone, Node: s.IsNode(), ControlPlane: operation.HasVote(req), Stays: earlier.Stays,
	}
	if err := destroyPlanKey.Set(ctx, run, p); err != nil {
		return err
	}
	if err := o.saveOldEndpoint(ctx, run); err != nil {
		return err
	}
	return o.servers.MoveOrder(ctx, p.OrderID, fleet.OrderLeaving, fleet.OrderCreated, fleet.OrderJoined)
}

// requestAfterLeave returns the request of the operation. Once a server is deleted, another one may answer at its address, so the
// request then no longer declares it lost, which would have that address probed.
func (o *Operations) requestAfterLeave(ctx context.Context, run *workflow.Run, deleted func(destroyPlan) bool) (operation.Request, error) {
	p, err := destroyPlanKey.Get(run)
	if err != nil {
		return operation.Request{}, err
	}
	req, err := o.RequestOf(ctx, run)
	if deleted(p) {
		req.Options = verb.DestroyOptions{}
	}
	return req, err
}

func (o *Operations) removeDestroyedFromEtcd(ctx context.Context, run *workflow.Run) error {
	req, err := o.requestAfterLeave(ctx, run, func(p destroyPlan) bool { return p.Gone })
	if err != nil {
		return err
	}
	return o.removeFromEtcd(ctx, run, req)
}

func (o *Operations) deleteDestroyedNode(ctx context.Context, run *workflow.Run) error {
	req, err := o.requestAfterLeave(ctx, run, func(p destroyPlan) bool { return p.Ours })
	if err != nil {
		return err
	}
	return o.deleteNode(ctx, run, req)
}

// deleteServer notes what stays, which no longer names the server afterwards, and deletes the server.
func (o *Operations) deleteServer(ctx context.Context, run *workflow.Run) error {
	p, err := destroyPlanKey.Get(run)
	if err != nil || !p.Ours {
		return run.NotNeeded(err)
	}
	return o.servers.DeleteOrdered(ctx, run, p.OrderID, func(own teardown.Ownership) error {
		req, err := o.RequestOf(ctx, run)
		if err != nil {
			return err
		}
		if own.Order.State != fleet.OrderDeleting && p.Node {
			if err := o.checkStillLost(ctx, req); err != nil {
				return err
			}
		}
		if own.Order.State != fleet.OrderDeleting && p.isLiveNode() && !p.wipes() {
			if err := o.checkWorkloads(ctx, run, req, stopOf(req)); err != nil {
				return err
			}
		}
		stays, err := own.Resources(ctx)
		if err != nil {
			return err
		}
		if err := o.checkNotInUse(ctx, req, own); err != nil {
			return err
		}
		p.Stays = teardown.UnionOfResources(p.Stays, stays)
		return destroyPlanKey.Set(ctx, run, p)
	})
}

func (o *Operations) unassignAndMoveEndpointIfAny(ctx context.Context, run *workflow.Run) error {
	if run.Operation().ClusterID == "" {
		return nil
	}
	if err := o.unassignAndMoveEndpoint(ctx, run); err != nil {
		return err
	}
	if p, err := destroyPlanKey.Get(run); err != nil || !p.ControlPlane {
		return err
	}
	balancer.Update(ctx, o.Runner, run, run.Operation().ClusterID) // somebody else may get the address of a lost one
	return nil
}

// finishDestroy forgets a deleted server, and says what goes on costing money.
func (o *Operations) finishDestroy(ctx context.Context, run *workflow.Run) error {
	p, err := destroyPlanKey.Get(run)
	if err != nil {
		return err
	}
	if !p.Ours {
		s, err := o.Store.Server(ctx, run.Operation().ServerID)
		if err == nil {
			run.Warn(ctx, "%s is not deleted. %s", s.Name, o.describePayer(ctx, s))
			run.SetOutcome(s.Name + " left its cluster but was not deleted")
		}
		return err
	}

	if err := o.servers.ForgetServer(ctx, run, run.Operation().ServerID, p.Name); err != nil {
		return err
	}
	run.SetOutcome(p.Name + " is deleted")
	return o.servers.TidyUp(ctx, run, []string{p.OrderID}, p.Stays)
}

// keepServer undoes what a stopped destruction can: a server that is neither wiped nor deleted counts again, and takes pods.
func (o *Operations) keepServer(ctx context.Context, run *workflow.Run) error {
	p, err := destroyPlanKey.Get(run)
	if err != nil || p.Name == "" || p.Gone {
		return err
	}
	order, err := o.servers.OrderByID(ctx, p.OrderID)
	if err != nil || p.Ours && order.State != fleet.OrderLeaving && order.State != p.StateBefore {
		return err
	}
	downtime, err := downtimeKey.Get(run)
	if err == nil && downtime.RequestedAt.IsZero() {
		err = o.servers.MoveOrder(ctx, p.OrderID, p.StateBefore, fleet.OrderLeaving)
	}
	releaseErr := o.releaseCordonUnlessWiping(ctx, run) // even after an error
	return cmp.Or(err, releaseErr)
}

// destroyRetryPoint continues with a server that is wiped or deleted. Otherwise it starts over, because the node was
// uncordoned when the operation stopped.
func (o *Operations) destroyRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	if !operation.HasReachedStep(op, inspectServerStep) { // it has not been confirmed yet
		return "", nil, nil
	}
	order, err := cloudproject.OrderOfServer(ctx, o.Store, s)
	if err != nil {
		return "", nil, err
	}
	downtime, _, err := downtimeKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", nil, err
	}

	values := []workflow.Edit{operation.RetryChildKey.To(true)}
	hasLeft := slices.ContainsFunc(o.afterLeaveSteps(), func(st workflow.Step) bool { return st.Name == op.Step })
	mayHavePods := op.Step == deleteServerStep && order.State.IsOpen() && s.Assignment.Role != fleet.ControlPlane
	switch {
	case hasLeft && !mayHavePods:
		return "", values, nil
	case !hasLeft && !downtime.RequestedAt.IsZero():
		if _, bootErr := o.BootID(ctx, s); bootErr != nil {
			return waitWipedStep, nil, nil
		}
	}
	values = append(values, clearDowntime()...)
	return inspectServerStep, values, nil
}

// describePayer returns a sentence about who pays for a server that is let go of.
func (o *Operations) describePayer(ctx context.Context, s fleet.Server) string {
	a, err := o.Store.Account(ctx, s.AccountID)
	switch {
	case !s.MissingAt.IsZero():
		return "Its account no longer lists it."
	case err != nil || s.Provider == fleet.Manual:
		return "It keeps running, and its owner is still billed."
	}
	return "It keeps running, and account " + a.Name + " is billed until you cancel it at Hetzner."
}

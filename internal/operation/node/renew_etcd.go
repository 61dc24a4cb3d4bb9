package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) renewEtcdDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.RenewEtcd, Precheck: o.checkRenewEtcd, Confirmation: o.renewEtcdQuestion, RetryPoint: o.downtimeRetryPoint, OnFail: o.releaseCordon, OnCancel: o.releaseCordon,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.RenewEtcdOptions
			err := run.Input(&options)
			return o.withDowntimeSteps(options.MovesPods(),
				workflow.Step{Name: "remove it from etcd", Do: o.RequestStep(o.removeStuckMember)},
				workflow.Step{Name: "delete its etcd data", Do: o.RequestStep(o.wipeEtcd)}), err
		},
	}
}

// checkRenewEtcd refuses if the member is not stuck, or if the others could not take the node back.
func (o *Operations) checkRenewEtcd(ctx context.Context, req operation.Request) error {
	s := req.Server
	if !operation.HasVote(req) {
		return fleet.Errorf(fleet.Refused, "server %s is not a control plane of a running cluster", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("check its state: %s", fleet.Command("server show", s.Ref()))
	}
	if _, err := o.BootID(ctx, s); err != nil {
		return talosUnreachableError(s, err)
	}
	_, err := o.inspectStuckMember(ctx, req)
	return err
}

// inspectStuckMember returns a view of etcd with the node's members to remove, which may be gone already. It returns an error
// unless the node's member needs renewing.
func (o *Operations) inspectStuckMember(ctx context.Context, req operation.Request) (view etcd.View, err error) {
	s, statusCommand := req.Server, fleet.Command("etcd status", req.Cluster.Name)
	if err := o.CheckSafeToJoinEtcd(ctx, req.Cluster, s); err != nil {
		return view, err
	}
	controlPlanes, err := o.Store.ControlPlanes(ctx, req.Cluster, fleet.NodeStates...)
	if err != nil {
		return view, err
	}
	view = o.Etcd.Inspect(ctx, req.Cluster, controlPlanes)
	if view.RunsSeparateEtcd(s) { // only the others know the real membership
		view = o.Etcd.Inspect(ctx, req.Cluster, slices.DeleteFunc(controlPlanes, func(p fleet.Server) bool { return p.ID == s.ID }))
		return view, nil
	}
	if why := view.Problem; why != "" && !view.Alarmed {
		return view, fleet.Errorf(fleet.Refused, "etcd of cluster %s cannot readmit %s: %s", req.Cluster.Name, s.Name, why).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("bring back another control plane first: %s", statusCommand)
	}

	for _, m := range view.Members {
		switch {
		case !m.RunsOn(s):
		case m.Running && !m.Learner:
			return view, fleet.Errorf(fleet.Refused, "%s is a running, voting etcd member: there is nothing to repair", s.Name).WithHint("%s shows all members", statusCommand)
		case m.Learner && !s.Installed.At.IsZero() && etcd.MayBeJoining(s, o.Now()):
			return view, fleet.Errorf(fleet.Refused, "%s is still joining etcd: Talos retries for ten minutes", s.Name).WithHint("check again later: %s", statusCommand)
		}
	}
	return view, nil
}

func (o *Operations) renewEtcdQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	q := fleet.Question{Title: fmt.Sprintf("Delete the etcd data on server %s and rejoin it?", req.Server.Name), Answers: []string{req.Server.Name}}
	text, err := o.describeDowntime(ctx, req)
	q.Text = q.Title + " " + text + " Pod data on its disk outside of volumes is lost."
	return q, err
}

func (o *Operations) removeStuckMember(ctx context.Context, run *workflow.Run, req operation.Request) error {
	view, err := o.inspectStuckMember(ctx, req)
	if err != nil {
		return err
	}
	for _, m := range view.Members {
		if !m.RunsOn(req.Server) {
			continue
		}
		if err := o.Etcd.RemoveMemberUnchecked(ctx, &req.Cluster, view, m.ID); err != nil {
			return err
		}
		run.Log(ctx, "member %s (%x) removed from etcd", m.Name(), m.ID)
	}
	return nil
}

func (o *Operations) wipeEtcd(ctx context.Context, run *workflow.Run, req operation.Request) error {
	return o.requestShutdownOnce(ctx, run, req, false, func() error {
		wipe := func(ctx context.Context, node *talos.Node) error { return node.WipeEtcd(ctx) }
		if err := o.ChangeNode(ctx, &req.Cluster, req.Server, wipe); err != nil {
			return err
		}
		run.Log(ctx, "asked Talos to delete the etcd data and reboot")
		return nil
	})
}

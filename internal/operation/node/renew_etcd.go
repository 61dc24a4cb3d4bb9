package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) renewEtcdWork() operation.Definition {
	return operation.Definition{
		Verb: verb.RenewEtcd, Precheck: o.mayRenewEtcd, Confirmation: o.askRenewEtcd, RetryPoint: o.again, OnFail: o.uncordonOwn, OnCancel: o.uncordonOwn,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.RenewEtcdOptions
			err := run.Input(&options)
			return o.around(options.MovesPods(),
				workflow.Step{Name: "remove it from etcd", Do: o.removeMember}, workflow.Step{Name: "delete its etcd data", Do: o.wipeEtcd}), err
		},
	}
}

// mayRenewEtcd refuses where nothing is stuck, and where the others could not take the node in again.
func (o *Operations) mayRenewEtcd(ctx context.Context, in operation.Request) error {
	s := in.Server
	if !operation.HasVote(in) {
		return fleet.Errorf(fleet.Refused, "server %s is no control plane of a cluster that runs", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("look at it: %s", fleet.Command("server show", s.Name))
	}
	if _, err := o.BootID(ctx, s); err != nil {
		return silentTalos(s, err)
	}
	_, err := o.stuckMember(ctx, in)
	return err
}

// stuckMember finds the members of etcd that a node has, to remove them: none if somebody has done that.
func (o *Operations) stuckMember(ctx context.Context, in operation.Request) (look etcd.View, err error) {
	s, status := in.Server, fleet.Command("etcd status", in.Cluster.Name)
	if err := o.CheckSafeToJoinEtcd(ctx, in.Cluster, s); err != nil {
		return look, err
	}
	planes, err := o.Store.ControlPlanes(ctx, in.Cluster, fleet.NodeStates...)
	if err != nil {
		return look, err
	}
	look = o.Etcd.Inspect(ctx, in.Cluster, planes)
	if look.RunsSeparateEtcd(s) { // the others know who belongs to them
		look = o.Etcd.Inspect(ctx, in.Cluster, slices.DeleteFunc(planes, func(p fleet.Server) bool { return p.ID == s.ID }))
		return look, nil
	}
	if why := look.Problem; why != "" && !look.Alarmed {
		return look, fleet.Errorf(fleet.Refused, "etcd of cluster %s cannot take %s in again: %s", in.Cluster.Name, s.Name, why).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("bring back another control plane first: %s", status)
	}

	for _, m := range look.Members {
		switch {
		case !m.RunsOn(s):
		case m.Running && !m.Learner:
			return look, fleet.Errorf(fleet.Refused, "etcd of %s runs and has its vote: there is nothing to mend", s.Name).WithHint("%s shows all members", status)
		case m.Learner && !s.Installed.At.IsZero() && etcd.MayBeJoining(s, o.Now()):
			return look, fleet.Errorf(fleet.Refused, "%s is still joining etcd: Talos tries for ten minutes", s.Name).WithHint("look again later: %s", status)
		}
	}
	return look, nil
}

func (o *Operations) askRenewEtcd(ctx context.Context, in operation.Request) (fleet.Question, error) {
	q := fleet.Question{Title: fmt.Sprintf("Delete the etcd data of server %s, and have it join again?", in.Server.Name), Answers: []string{in.Server.Name}}
	text, err := o.parting(ctx, in)
	q.Text = q.Title + " " + text + " What its pods keep on its disk outside of volumes is lost."
	return q, err
}

func (o *Operations) removeMember(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	look, err := o.stuckMember(ctx, in)
	if err != nil {
		return err
	}
	for _, m := range look.Members {
		if !m.RunsOn(in.Server) {
			continue
		}
		if err := o.Etcd.RemoveMemberUnchecked(ctx, &in.Cluster, look, m.ID); err != nil {
			return err
		}
		run.Log(ctx, "member %s (%x) removed from etcd", m.Name(), m.ID)
	}
	return nil
}

func (o *Operations) wipeEtcd(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	return o.endBoot(ctx, run, in, false, func() error {
		node, err := o.Connect(ctx, in.Server)
		if err != nil {
			return err
		}
		defer node.Close()
		if err := talos.Look(ctx, node.WipeEtcd); err != nil {
			return err
		}
		run.Log(ctx, "Talos was told to delete the data of etcd and to reboot")
		return nil
	})
}

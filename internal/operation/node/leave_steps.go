package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// unknowing are the steps after which its cluster does not know a node any more that is wiped, or lost.
func (o *Operations) unknowing() []workflow.Step {
	return []workflow.Step{{Name: "take it out of etcd", Do: o.leaveEtcd}, {Name: "delete its node", Do: o.deleteNode}}
}

// forgetting are the steps after which the server is free as well.
func (o *Operations) forgetting() []workflow.Step {
	return append(o.unknowing(), workflow.Step{Name: "free the server", Do: o.free})
}

// lookIfLost looks once more at a server that is said to be lost.
func (o *Operations) lookIfLost(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.mayLeave(ctx, in); err != nil {
		return err
	}
	if err := o.rememberEndpoint(ctx, run); err != nil {
		return err
	}
	return o.awaitLoss(ctx, in)
}

func ownMember(look etcd.View, s fleet.Server) int {
	return slices.IndexFunc(look.Members, func(m etcd.Member) bool { return m.RunsOn(s) })
}

// leaveEtcd asks the others whether a control plane has left etcd, and takes it out if it has not: one whose etcd did not run is wiped
// without a word to them.
func (o *Operations) leaveEtcd(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !operation.HasVote(in) {
		return err
	}
	if err := o.stillLost(ctx, in); err != nil {
		return err
	}
	planes, err := o.otherPlanes(ctx, in)
	if err != nil {
		return err
	}
	look := o.Etcd.Inspect(ctx, in.Cluster, planes)
	unwell := look.Problem != "" && !look.Alarmed || len(look.Members) == 0
	if unwell && in.Options.(taking).LosesQuorum() {
		run.Warn(ctx, "etcd of %s does not go on without %s: %s", in.Cluster.Name, in.Server.Name, look.Problem)
		return nil
	}
	if unwell {
		return workflow.Wait("etcd of "+in.Cluster.Name+" to say who its members are: "+look.Problem, o.Paced(emptyLook)).Within(o.Paced(apiPatience)).
			Because(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at it: %s. Then: %s", fleet.Command("etcd status", in.Cluster.Name), operation.RetryCommand(run))
	}

	i := ownMember(look, in.Server)
	if i < 0 {
		run.Log(ctx, "etcd of %s has %d members, and %s is none", in.Cluster.Name, len(look.Members), in.Server.Name)
		return o.Etcd.RecordMembers(ctx, in.Cluster.ID, look)
	}
	if err := o.Etcd.RemoveMemberUnchecked(ctx, &in.Cluster, look, look.Members[i].ID); err != nil {
		return err
	}
	run.Log(ctx, "member %s (%x) removed from etcd", look.Members[i].Name(), look.Members[i].ID)
	return nil
}

// deleteNode deletes the node from Kubernetes, which starts its pods elsewhere.
func (o *Operations) deleteNode(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !in.Server.Assignment.Assigned() || in.Cluster.BootstrappedAt.IsZero() {
		return err
	}
	if err := o.stillLost(ctx, in); err != nil {
		return err
	}
	if err := o.RecordNodeLeft(ctx, in.Cluster.ID, in.Server.Hostname()); err != nil {
		return err
	}
	err = o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error { return k.DeleteNode(ctx, in.Server.Hostname()) })
	_, waits := errors.AsType[*workflow.Pause](err)
	switch {
	case waits && in.Options.(taking).LosesQuorum():
		run.Warn(ctx, "the Kubernetes API does not answer: node %s is not deleted there", in.Server.Hostname())
		return nil
	case err == nil:
		run.Log(ctx, "node %s deleted from Kubernetes", in.Server.Hostname())
	}
	return err
}

// free takes the server out of the records of its cluster.
func (o *Operations) free(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	var lost time.Time
	if isLost(in) {
		lost = o.Now()
	}
	err = manage.ReleaseServer(ctx, o.layers, run.Operation().Actor, in.Server.ID, lost)
	if fleet.KindOf(err) == fleet.Conflict {
		return workflow.Wait("the record of "+in.Server.Name+" to be left alone", o.Paced(bootLook))
	}
	if err == nil {
		run.Log(ctx, "%s belongs to no cluster", in.Server.Name)
	}
	return err
}

// stayAway has a node take pods again that is not wiped. One that is on its way keeps our cordon: Kubernetes believes for most of a minute that
// it is there, and would give it pods. Package reconcile takes the cordon back later.
func (o *Operations) stayAway(ctx context.Context, run *workflow.Run) error {
	a, err := awayOf(run)
	if err != nil || a.Node == "" {
		return err
	}
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	boot, silent := o.BootID(ctx, s)
	if !a.RequestedAt.IsZero() && (silent != nil || boot == a.BootID) {
		return nil
	}
	return o.uncordonOwn(ctx, run)
}

package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	resetStep = "reset the server"
	waitWiped = "wait until it is wiped"
	waitQuiet = "make sure that it stays off"
)

// wiping are the steps that delete a node.
func (o *Operations) wiping() []workflow.Step {
	return []workflow.Step{{Name: resetStep, Do: o.resetUnlessWiped}, {Name: waitWiped, Do: o.waitWiped}}
}

// resetNode has Talos delete data of a node.
func (o *Operations) resetNode(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	return o.endBoot(ctx, run, in, false, func() error {
		p, err := o.planWipe(ctx, in)
		if err != nil {
			return err
		}
		if p.Leaves, err = o.leavesByItself(ctx, in); err != nil {
			return err
		}
		node, err := o.Connect(ctx, in.Server)
		if err != nil {
			return err
		}
		defer node.Close()
		if err := o.prepareProof(ctx, run, in, node, p); err != nil {
			return err
		}

		if err := talos.Look(ctx, func(ctx context.Context) error { return node.Reset(ctx, p.Wipe) }); err != nil {
			return err
		}
		run.Log(ctx, "%s", p)
		return nil
	})
}

// leavesByItself says whether a control plane leaves etcd before it is wiped.
func (o *Operations) leavesByItself(ctx context.Context, in operation.Request) (bool, error) {
	if leaves, err := o.leavesEtcd(ctx, in); !leaves || !operation.HasVote(in) {
		return false, err
	}
	return o.partsWithEtcd(ctx, in, in.Options.(taking).LosesQuorum())
}

// partsWithEtcd says whether a control plane can leave etcd before its data goes. Without a quorum it cannot: Talos would try for minutes, and delete
// nothing. Who deletes it all the same may end etcd for good: so it waits for the others, unless a person wants that.
func (o *Operations) partsWithEtcd(ctx context.Context, in operation.Request, ends bool) (bool, error) {
	v, err := o.VotesWithout(ctx, in)
	if err != nil || v.RunsSeparateEtcd || v.HasQuorumAfterRemoval() || ends {
		return v.HasQuorumAfterRemoval() && !v.RunsSeparateEtcd, err
	}
	return false, workflow.Wait(fmt.Sprintf("etcd of %s to be well without %s: %s", in.Cluster.Name, in.Server.Name, v), o.Paced(emptyLook)).Within(o.Paced(patience)).
		Because(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{in.Server.Name}}).
		WithHint("bring back the other control planes first: %s", fleet.Command("etcd status", in.Cluster.Name))
}

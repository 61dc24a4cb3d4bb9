package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node is taken away, something is done to it, and it is brought back. That is written once, as steps around what an operation does:
//
//	look at the node → wait for its turn → hand over etcd's leadership → cordon it → move its pods → wait for its volumes
//	→ what the operation does →
//	wait for Talos → wait for the node → wait for etcd → uncordon it
//
// Whatever ends the operation before, the node takes pods again: leave is for OnFail and OnCancel, and package reconcile looks for
// cordons that an operation has left behind all the same.

// taking is what the options of such an operation say. A verb.Away has it.
type taking interface {
	MovesPods() bool
	LeavesPods() bool
	LosesQuorum() bool
}

// around are the steps around what an operation does to a node that comes back.
func (o *Operations) around(moves bool, act ...workflow.Step) []workflow.Step {
	steps := slices.Concat(o.leaving(moves), act, o.returning())
	if moves {
		steps = append(steps, workflow.Step{Name: "uncordon the node", Do: o.uncordonOwn})
	}
	return steps
}

// returning are the steps that wait for a node.
func (o *Operations) returning() []workflow.Step {
	return []workflow.Step{{Name: "wait for Talos", Do: o.waitBooted}, {Name: "wait for the node", Do: o.waitBack}, {Name: "wait for etcd", Do: o.waitVote}}
}

// leaving are the steps before a node goes.
func (o *Operations) leaving(moves bool) []workflow.Step {
	steps := []workflow.Step{{Name: firstStep, Do: o.lookFirst}, {Name: turnStep, Do: o.takeTurn}}
	if !moves {
		return steps
	}
	return append(append(steps, workflow.Step{Name: "hand over etcd's leadership", Do: o.handOver}), o.emptying()...)
}

const (
	firstStep = "look at the node"
	turnStep  = "wait for its turn"
)

// away is what is remembered of a node that is taken away.
type away struct {
	operation.ShutdownRecord
	Node    string `json:"node,omitempty"`    // of Kubernetes, that our cordon is on, or was just about to be
	After   string `json:"after,omitempty"`   // id of the boot that came
	Foreign bool   `json:"foreign,omitempty"` // somebody else had cordoned it
	Leaves  bool   `json:"leaves,omitempty"`  // our cordon is to stay, or was just about to
}

const awayKey = operation.ShutdownKey

func awayOf(run *workflow.Run) (a away, err error) {
	_, err = run.Get(awayKey, &a)
	return a, err
}

// lookFirst asks a person about pods that can never leave while nothing is changed yet.
func (o *Operations) lookFirst(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !o.moves(in) {
		return err
	}
	guests, err := o.guests(ctx, in)
	if err != nil {
		return err
	}
	stuck := slices.DeleteFunc(guests, func(g kube.DrainPod) bool { return !g.Permanent })
	if len(stuck) == 0 {
		return nil
	}
	return o.decide(ctx, run, in, stuck)
}

// moves says whether the pods of a node are moved before it goes.
func (o *Operations) moves(in operation.Request) bool {
	t, ok := in.Options.(taking)
	return ok && t.MovesPods() && in.Server.IsNode() && !in.Cluster.BootstrappedAt.IsZero()
}

// takeTurn has a node wait until those are back that could take its pods, and a control plane until no other one is away, and etcd is well
// without it.
func (o *Operations) takeTurn(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.awaitTurn(ctx, run, in); err != nil || !o.moves(in) {
		return err
	}
	return o.LockPodMoves(ctx, run, in)
}

func (o *Operations) awaitTurn(ctx context.Context, run *workflow.Run, in operation.Request) error {
	if power, ok := in.Options.(verb.PowerOptions); ok && power.State == "on" { // it is away already
		return nil
	}
	if err := o.heirStands(ctx, run, in); err != nil {
		return err
	}
	loses := in.Options.(taking).LosesQuorum()
	leaves, _ := o.leavesEtcd(ctx, in) // in doubt it stays a member, for which the others need more votes
	err := o.WaitUntilSafeToStop(ctx, run, in, lossAccepted(in), func(v etcd.Votes) bool {
		return loses || leaves && v.LosesQuorum() && v.HasQuorumAfterRemoval() // of two members, one can go on alone
	})
	if leaves && fleet.KindOf(err) == fleet.Refused { // whoever leaves cannot accept the loss
		return cmp.Or(o.mayLeaveEtcd(ctx, in), err)
	}
	return err
}

// endBoot gives an order that ends the boot of a node, unless it has ended already, or is about to.
func (o *Operations) endBoot(ctx context.Context, run *workflow.Run, in operation.Request, hard bool, order func() error) error {
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	boot, silent := "", error(nil)
	if in.Server.IsNode() {
		boot, silent = o.BootID(ctx, in.Server)
	}

	died := !a.RequestedAt.IsZero() && !a.RequestedAt.Before(run.StepStarted())
	switch {
	case !a.RequestedAt.IsZero() && boot != "" && boot != a.BootID: // it has come back
		return nil
	case died && silent != nil && a.BootID != "": // on its way; one that was silent before says nothing by that
		return nil
	case died && o.Now().Before(a.RequestedAt.Add(o.Paced(takesOrder))):
		return workflow.Wait("a sign that this was ordered before this program ended", o.Paced(takesOrder/4))
	case silent != nil && !hard:
		return silentTalos(in.Server, silent)
	}
	if err := o.awaitTurn(ctx, run, in); err != nil { // while its pods moved, another one may have been lost
		return err
	}
	if !hard && boot != "" {
		if err := o.awaitWritten(ctx, in.Server, boot); err != nil {
			return err
		}
		if err := o.checkName(ctx, in); err != nil { // somebody may have renamed it since its pods moved
			return err
		}
	}

	was := a
	a.BootID, a.RequestedAt = boot, o.Now()
	if err := run.Set(ctx, awayKey, a); err != nil {
		return err
	}
	switch err = order(); {
	case operation.WasRejected(err) || talos.Answered(err):
		return cmp.Or(run.Set(ctx, awayKey, was), err)
	case hard: // its provider may have taken it: that shows by then, or it is ordered again
		return workflow.Retry(err, o.Paced(takesOrder))
	}
	return err
}

// takesOrder is how long a provider may take to do what it was told to.
const takesOrder = 30 * time.Second

const (
	bootLook = 2 * time.Second // how often it is looked whether a server is back
	// bootGiveUp is how long that may take: pods have minutes to stop, and some boards take five to start.
	bootGiveUp = 15 * time.Minute
)

// waitBooted waits until Talos answers after another boot.
func (o *Operations) waitBooted(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if !s.IsNode() {
		run.Log(ctx, "%s is no node: nothing is waited for", s.Name)
		return nil
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}

	boot, err := o.BootID(ctx, s)
	if a.BootID == "" && o.Now().Before(a.RequestedAt.Add(o.Paced(takesOrder))) {
		boot = "" // it was silent before: what answers so soon may be the boot that is to end
	}
	if err == nil && boot != a.BootID {
		run.Log(ctx, "Talos answers after a new boot")
		if err := o.Store.SetAtReboot(ctx, s.ID, s.PendingReboot, fleet.PendingReboot{}); err != nil {
			return err
		}
		a.After = boot
		return run.Set(ctx, awayKey, a)
	}
	what := "Talos on " + s.Name + " to answer after its reboot"
	if err == nil {
		what = "Talos on " + s.Name + " to stop what runs on it"
	}
	return workflow.Wait(what, o.Paced(bootLook)).Within(o.Paced(bootGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("look at the server's screen. %s", byForce(s))
}

// waitBack waits until Kubernetes knows of the new boot and says that the node is Ready: for most of a minute it believes that a node
// that has gone is still there.
func (o *Operations) waitBack(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !in.Server.IsNode() || in.Cluster.BootstrappedAt.IsZero() {
		return err
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	if err := o.WaitForReady(ctx, run, in.Server, func(ctx context.Context, s fleet.Server) (string, error) {
		return o.NotReadyAfterBoot(ctx, s, a.After)
	}); err != nil || in.Server.State != fleet.Unhealthy {
		return err
	}
	return o.SetServerState(ctx, in.Server, fleet.Ready)
}

// waitVote keeps the place of a control plane until its etcd has caught up: the next one may go only then.
func (o *Operations) waitVote(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	return o.WaitForEtcdRejoin(ctx, in)
}

// again takes such an operation up: behind its order if the node came back meanwhile. Else it begins anew, because the node takes pods
// again since it stopped.
func (o *Operations) again(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	if !operation.HasReachedStep(op, firstStep) { // nobody has agreed to it
		return "", nil, nil
	}
	anew := operation.ClearValues(awayKey, decisionKey)
	if !slices.Contains([]string{"wait for Talos", "wait for the node", "wait for etcd", waitOff, "uncordon the node"}, op.Step) {
		return firstStep, anew, nil
	}
	a, err := o.awayIn(ctx, op.ID)
	if err != nil {
		return "", nil, err
	}
	boot, silent := o.BootID(ctx, s)
	if silent == nil && boot != a.BootID || silent != nil && op.Step == waitOff || op.Step == "uncordon the node" || !s.IsNode() {
		return "", nil, nil
	}
	return firstStep, anew, nil
}

// parting says what stops, and what moves, when a node goes.
func (o *Operations) parting(ctx context.Context, in operation.Request) (string, error) {
	pods, err := o.foretell(ctx, in)
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf("It is a node of cluster %s. %s", in.Cluster.Name, pods)
	if verb.Of(in.Kind).Part != "Talos" { // what is about Talos speaks of it itself
		version, err := o.armed(ctx, in.Server)
		if err != nil {
			return "", err
		}
		if version != "" {
			text += fmt.Sprintf(" Talos %s is installed on it, and waits: from its next boot on, it runs that.", version)
		}
	}
	if !operation.HasVote(in) {
		return text, nil
	}
	v, err := o.VotesWithout(ctx, in)
	if err != nil {
		return "", err
	}
	if v.LosesQuorum() {
		return fmt.Sprintf("%s etcd has no quorum without it (%s): the Kubernetes API does not answer until it is back.", text, v), nil
	}
	return fmt.Sprintf("%s It is a control plane. In etcd, %s.", text, v), nil
}

// lossAccepted is the command that orders the same, and accepts the loss of the quorum.
func lossAccepted(in operation.Request) fleet.Advice {
	return fleet.Advicef("%s", ordered(in, "--lose-quorum"))
}

// ordered is the command that orders the same with one flag more.
func ordered(in operation.Request, flag string) fleet.Remedy {
	v := verb.Of(in.Kind)
	return fleet.Command(v.Command(), in.Server.Name, append(v.Flags(in.Options), flag)...)
}

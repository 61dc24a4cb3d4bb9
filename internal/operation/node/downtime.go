package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/privatelink"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Many operations take a node down, act on it, and bring it back. They share the steps around the action:
//
//	look at the node → wait for its turn → hand over etcd's leadership → cordon it → move its pods → wait for its volumes
//	→ the action →
//	wait for Talos → wait for the node → wait for etcd → uncordon it
//
// If the operation ends early, OnFail and OnCancel uncordon the node. Package reconcile removes any cordon that is left behind regardless.

// disruptionOptions is implemented by the options of every operation that takes a node down; see verb.DowntimeOptions.
type disruptionOptions interface {
	MovesPods() bool
	LeavesStuckPods() bool
	AllowsQuorumLoss() bool
}

// withDowntimeSteps surrounds an action with the steps that take the node down and bring it back.
func (o *Operations) withDowntimeSteps(drain bool, action ...workflow.Step) []workflow.Step {
	steps := slices.Concat(o.takeDownSteps(drain), action, o.afterBootSteps())
	if drain {
		steps = append(steps, workflow.Step{Name: "uncordon the node", Do: o.uncordonIfCordoned})
	}
	return steps
}

func (o *Operations) uncordonIfCordoned(ctx context.Context, run *workflow.Run) error {
	if state, err := downtimeKey.Get(run); err != nil || state.Node == "" {
		return run.NotNeeded(err)
	}
	return o.releaseCordon(ctx, run)
}

// afterBootSteps returns the steps that wait for Talos, the Kubernetes node and etcd.
func (o *Operations) afterBootSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "wait for Talos", Do: o.waitForNewBoot},
		{Name: "wait for the node", Do: o.RequestStep(o.waitForReadyAfterBoot), Timeout: privatelink.StepTimeout},
		{Name: "wait for etcd", Do: o.RequestStep(o.waitForEtcdCatchUp)},
	}
}

// takeDownSteps returns the steps that run before a node goes down.
func (o *Operations) takeDownSteps(drain bool) []workflow.Step {
	steps := []workflow.Step{
		{Name: inspectNodeStep, Do: o.RequestStep(o.askAboutBlockedPods)},
		{Name: lockStep, Do: o.RequestStep(o.acquireLocks)},
	}
	if !drain {
		return steps
	}
	steps = append(steps, workflow.Step{Name: "hand over etcd's leadership", Do: o.RequestStep(o.forfeitEtcdLeadership)})
	return append(steps, o.drainSteps()...)
}

const (
	inspectNodeStep = "look at the node"
	lockStep        = "wait for its turn"
)

// downtimeState is the stored state of an operation that takes a node down.
type downtimeState struct {
	operation.ShutdownRecord
	Node            string `json:"node,omitempty"` // the Kubernetes node that we have cordoned or are about to
	NewBootID       string `json:"after,omitempty"`
	CordonedByOther bool   `json:"foreign,omitempty"` // it was already cordoned
	KeepCordon      bool   `json:"leaves,omitempty"`  // our cordon is, or is about to become, permanent

	Traffic trafficState `json:"traffic,omitzero"`
}

const downtimeKey = workflow.Key[downtimeState](operation.ShutdownKey)

// clearDowntime returns the edits for a retry that drains the node again. They also clear the other keys.
func clearDowntime(other ...interface{ Cleared() workflow.Edit }) []workflow.Edit {
	return append(workflow.Clear(downtimeKey, stuckPodsKey, drainedKey, lossKey), workflow.Clear(other...)...)
}

// askAboutBlockedPods asks the user about pods that can never be evicted, and about losses that are not confirmed, before
// anything is changed.
func (o *Operations) askAboutBlockedPods(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !needsDrain(req) {
		return run.NotNeeded(nil)
	}
	if err := o.checkNodeNameIfUp(ctx, req); err != nil {
		return err
	}
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		impact, err := o.assessAndCheckLosses(ctx, run, req, k, stopOf(req))
		stuck := slices.DeleteFunc(impact.Pods, func(pod kube.DrainPod) bool { return !pod.Permanent })
		if err != nil || len(stuck) == 0 {
			return err
		}
		return o.handleStuckPods(ctx, run, req, stuck)
	})
}

// needsDrain reports whether the node's pods are moved before it goes down.
func needsDrain(req operation.Request) bool {
	options, ok := req.Options.(disruptionOptions)
	return ok && options.MovesPods() && req.Server.IsNode() && !req.Cluster.BootstrappedAt.IsZero()
}

// acquireLocks waits until the nodes that could take this node's pods are back. A control plane also waits until no other one is
// down and etcd is healthy without it, and then leaves the load balancer.
func (o *Operations) acquireLocks(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if err := o.waitUntilMayGoDown(ctx, run, req); err != nil {
		return err
	}
	if needsDrain(req) {
		if err := o.LockPodMoves(ctx, run, req); err != nil {
			return err
		}
	}
	if err := o.divertTrafficWithoutDrain(ctx, run, req); err != nil {
		return err
	}
	balancer.Leave(ctx, o.Runner, run, req.Server)
	return nil
}

func (o *Operations) waitUntilMayGoDown(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if power, ok := req.Options.(verb.PowerOptions); ok && power.State == "on" { // it is already down
		return nil
	}
	if err := o.waitUntilSuccessorCanTakeOver(ctx, run, req); err != nil {
		return err
	}
	acceptsLoss := req.Options.(disruptionOptions).AllowsQuorumLoss()
	leaves, _ := o.willLeaveEtcd(ctx, req) // on error assume that it stays a member, which needs more votes
	err := o.WaitUntilSafeToStop(ctx, run, req, loseQuorumHint(req), func(v etcd.Votes) bool {
		return acceptsLoss || leaves && v.LosesQuorum() && v.HasQuorumAfterRemoval() // one of two members can continue alone
	})
	if leaves && fleet.KindOf(err) == fleet.Refused { // a leaving member cannot accept the quorum loss
		return cmp.Or(o.checkCanLeaveEtcd(ctx, req), err)
	}
	return err
}

// requestShutdownOnce calls request, which reboots or stops the node, unless the node has already gone down or is about to. It
// records the boot ID first, so that a repeated step does not restart the node twice.
func (o *Operations) requestShutdownOnce(ctx context.Context, run *workflow.Run, req operation.Request, hard bool, request func() error) error {
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	boot, bootErr := "", error(nil)
	if req.Server.IsNode() {
		boot, bootErr = o.BootID(ctx, req.Server)
	}

	alreadySent := !state.RequestedAt.IsZero() && !state.RequestedAt.Before(run.StepStarted())
	switch {
	case !state.RequestedAt.IsZero() && boot != "" && boot != state.BootID: // it has come back
		return nil
	case alreadySent && bootErr != nil && state.BootID != "": // it is going down; this proves nothing if it was unreachable before
		return nil
	case alreadySent && o.Now().Before(state.RequestedAt.Add(o.Paced(providerActionDelay))):
		return o.Wait("evidence that this was requested before the manager stopped", providerActionDelay/4)
	case bootErr != nil && !hard:
		return o.waitOutTalosOutage(run, req.Server, bootErr)
	}
	if err := o.waitUntilMayGoDown(ctx, run, req); err != nil { // another control plane may have failed during the drain
		return err
	}
	if !hard && boot != "" {
		if err := o.waitUntilInstallerIdle(ctx, req.Server, boot); err != nil {
			return err
		}
		if err := o.checkNodeName(ctx, req); err != nil { // it may have been renamed since the drain
			return err
		}
	}

	if state.RequestedAt.IsZero() { // afterwards the node may be going down, with the only API server
		if err := o.checkWorkloads(ctx, run, req, stopOf(req)); err != nil {
			return err
		}
	}

	previous := state
	state.BootID, state.RequestedAt = boot, o.Now()
	if err := downtimeKey.Set(ctx, run, state); err != nil {
		return err
	}
	switch err = request(); {
	case operation.WasRejected(err) || talos.IsRejectedByNode(err):
		return cmp.Or(downtimeKey.Set(ctx, run, previous), err)
	case hard: // the provider may have accepted it; wait and see before sending it again
		return workflow.Retry(err, o.Paced(providerActionDelay))
	}
	return err
}

// providerActionDelay is how long a provider may take to carry out a request.
const providerActionDelay = 30 * time.Second

const (
	bootPollInterval = 2 * time.Second
	// bootTimeout is long because pods get minutes to stop, and some boards take five to start.
	bootTimeout = 15 * time.Minute
)

// waitForNewBoot waits until Talos answers with a new boot ID.
func (o *Operations) waitForNewBoot(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if !s.IsNode() {
		return run.NotNeeded(nil)
	}
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}

	boot, err := o.BootID(ctx, s)
	if state.BootID == "" && o.Now().Before(state.RequestedAt.Add(o.Paced(providerActionDelay))) {
		boot = "" // the old boot ID is unknown; an answer this early may come from it
	}
	if err == nil && boot != state.BootID {
		run.Log(ctx, "Talos is reachable after the reboot")
		if err := o.Store.SetPendingReboot(ctx, s.ID, s.PendingReboot, fleet.PendingReboot{}); err != nil {
			return err
		}
		state.NewBootID = boot
		return downtimeKey.Set(ctx, run, state)
	}
	what := "Talos on " + s.Name + " to respond after its reboot"
	if err == nil {
		what = "Talos on " + s.Name + " to stop its services"
	}
	return o.WaitAtMost(what, bootPollInterval, bootTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("check the server's screen. %s", hardRebootHint(s))
}

// waitForReadyAfterBoot waits until Kubernetes reports the new boot and a Ready node. Kubernetes keeps a node Ready for most of
// a minute after it has gone down.
func (o *Operations) waitForReadyAfterBoot(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !req.Server.IsNode() || req.Cluster.BootstrappedAt.IsZero() {
		return run.NotNeeded(nil)
	}
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	wasUnhealthy := req.Server.State == fleet.Unhealthy && req.Server.StateSince.Before(run.Operation().CreatedAt)
	awaitsCNI, err := o.WaitForReadyOrNoCNI(ctx, run, req.Server, func(ctx context.Context, s fleet.Server) (string, error) {
		why, err := o.NotReadyReasonAfterBoot(ctx, s, state.NewBootID)
		if why == fleet.NoCNIReason && !wasUnhealthy { // a rollout would take the network from every node
			why = "it lost its pod network in the reboot, because " + why
		}
		return why, err
	})
	if err != nil {
		return err
	}
	if err := privatelink.Await(ctx, o.Runner, run, req.Server); err != nil {
		return err
	}
	o.restoreTraffic(ctx, run)
	if awaitsCNI || req.Server.State != fleet.Unhealthy {
		return nil
	}
	return o.SetServerState(ctx, req.Server, fleet.Ready)
}

// waitForEtcdCatchUp waits until the node's etcd has caught up. The operation holds the control plane lock until then.
func (o *Operations) waitForEtcdCatchUp(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !operation.HasVote(req) {
		return run.NotNeeded(nil)
	}
	return o.WaitForEtcdRejoin(ctx, req)
}

// downtimeRetryPoint resumes after the action if the node has come back in the meantime. Otherwise it starts over, because the
// node was uncordoned when the operation stopped.
func (o *Operations) downtimeRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	if !operation.HasReachedStep(op, inspectNodeStep) { // it has not been confirmed yet
		return "", nil, nil
	}
	retryValues := clearDowntime()
	if !slices.Contains([]string{"wait for Talos", "wait for the node", "wait for etcd", waitOffStep, "uncordon the node"}, op.Step) {
		return inspectNodeStep, retryValues, nil
	}
	state, _, err := downtimeKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return "", nil, err
	}
	boot, bootErr := o.BootID(ctx, s)
	if bootErr == nil && boot != state.BootID || bootErr != nil && op.Step == waitOffStep || op.Step == "uncordon the node" || !s.IsNode() {
		return "", nil, nil
	}
	return inspectNodeStep, retryValues, nil
}

// waitOutTalosOutage fails only if the step has lasted for a while.
func (o *Operations) waitOutTalosOutage(run *workflow.Run, s fleet.Server, err error) error {
	if o.Now().Sub(run.StepStarted()) < o.Paced(briefOutage) {
		return o.Wait("Talos on "+s.Name+" to respond ("+talos.ErrorText(err)+")", drainPollInterval)
	}
	return talosUnreachableError(s, err)
}

// describeDowntime describes what stops and what moves when the node goes down.
func (o *Operations) describeDowntime(ctx context.Context, req operation.Request) (string, error) {
	return o.describeStop(ctx, req, stopOf(req))
}

func (o *Operations) describeStop(ctx context.Context, req operation.Request, stop kube.Stop) (string, error) {
	pods, err := o.previewPods(ctx, req, stop)
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf("It is a node of cluster %s. %s", req.Cluster.Name, pods)
	if verb.ByKind(req.Kind).Part != "Talos" { // Talos upgrades and rollbacks mention this themselves
		_, warning, err := o.stagedTalos(ctx, req.Server, "")
		if err != nil {
			return "", err
		}
		if warning != "" {
			text += req.Warn(warning)
		}
	}
	if !operation.HasVote(req) {
		return text, nil
	}
	v, err := o.VotesWithout(ctx, req)
	if err != nil {
		return "", err
	}
	if v.LosesQuorum() {
		return fmt.Sprintf("%s etcd has no quorum without it (%s): the Kubernetes API is unavailable until it is back.", text, v), nil
	}
	return fmt.Sprintf("%s It is a control plane. In etcd, %s.", text, v), nil
}

// loseQuorumHint returns the same request as a command with --lose-quorum.
func loseQuorumHint(req operation.Request) fleet.Advice {
	return fleet.Advicef("%s", commandWithFlag(req, "--lose-quorum"))
}

// commandWithFlag returns the command line of the request with one more flag.
func commandWithFlag(req operation.Request, flag string) fleet.Remedy {
	v := verb.ByKind(req.Kind)
	return fleet.Command(v.Command(), req.Server.Ref(), append(v.FormatArgs(req.Options), flag)...)
}

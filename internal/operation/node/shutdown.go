package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type shutdownRequest = operation.TypedRequest[verb.ShutdownOptions]

func (o *Operations) shutdownDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Shutdown, Precheck: operation.TypedCheck(o.checkShutdown), Confirmation: o.shutdownQuestion,
		RetryPoint: o.downtimeRetryPoint, OnFail: o.releaseCordon, OnCancel: o.releaseCordon,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ShutdownOptions
			err := run.Input(&options)
			return slices.Concat(o.takeDownSteps(options.MovesPods()), []workflow.Step{
				{Name: "shut the server down", Do: o.RequestStep(o.shutDown)},
				{Name: waitOffStep, Do: o.ServerStep(o.waitUntilOff)},
				{Name: "uncordon the node", Do: o.uncordonAfterShutdown},
			}), err
		},
	}
}

const waitOffStep = "wait until it is off"

func (o *Operations) checkShutdown(ctx context.Context, req shutdownRequest) error {
	if !req.Server.IsNode() {
		return checkIsKubernetesNode(ctx, req.Request)
	}
	if _, err := o.BootID(ctx, req.Server); err != nil {
		return cannotAskTalos(req.Server, "shut down", err).
			WithHint("check the node: %s", fleet.Command("cluster health", req.Cluster.Name))
	}
	if req.Options.LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

// shutdownQuestion describes the downtime and how to power the server on again, which Talos cannot do.
func (o *Operations) shutdownQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	s := req.Server
	q := fleet.Question{Title: fmt.Sprintf("Shut down server %s?", s.Name), Answers: []string{s.Name}}
	text, err := o.describeDowntime(ctx, req)
	if err != nil {
		return q, err
	}

	q.Text = q.Title + " " + text + o.describePowerOn(ctx, req)
	return q, nil
}

// describePowerOn explains how to start the server again after a shutdown. The text has a leading space.
func (o *Operations) describePowerOn(ctx context.Context, req operation.Request) string {
	s, canPowerOn, power := req.Server, false, fleet.PowerUnknown
	if driver, err := o.Drivers.Driver(ctx, s.AccountID); err == nil && s.Provider != fleet.Manual {
		offered, err := driver.AvailableResets(ctx, s.ProviderID)
		canPowerOn = err == nil && operation.ChooseForcedReset(offered) != ""
		power, _ = driver.Power(ctx, s.ProviderID)
	}
	if !canPowerOn {
		return req.Warn("It stays off until someone presses its power button: it cannot be powered on remotely.")
	}
	text := fmt.Sprintf(" It stays off until you power it on: %s.", fleet.Command("server power", s.Ref(), "on"))
	if power == fleet.PowerUnknown {
		text += req.Warn("Its mainboard does not report its power state, and may not support remote power-on: someone may have to press its power button.")
	}
	return text
}

func (o *Operations) shutDown(ctx context.Context, run *workflow.Run, req operation.Request) error {
	return o.requestShutdownOnce(ctx, run, req, false, func() error {
		node, err := o.Connect(ctx, req.Server)
		if err != nil {
			return err
		}
		defer node.Close()
		run.Log(ctx, "requested a shutdown from Talos")
		return o.Prober.Write(ctx, node.Shutdown)
	})
}

// waitUntilOff waits until Talos stops answering and the provider reports the server as off. If the power state is unknown, it
// waits for unmountDelay instead.
func (o *Operations) waitUntilOff(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	wait := func(what string) error {
		return o.WaitAtMost(what, bootPollInterval, bootTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("check the server's screen")
	}
	if _, bootErr := o.BootID(ctx, s); bootErr == nil {
		return wait("Talos on " + s.Name + " to stop its services")
	}
	power, err := operation.QueryPower(ctx, o.Runner, s)
	if err != nil || power == fleet.PowerOn {
		return wait("server " + s.Name + " to power off")
	}
	if power != fleet.PowerUnknown {
		run.Log(ctx, "%s is powered off", s.Name)
		return o.RecordPower(ctx, s, power)
	}

	unreachableSince, known, err := unreachableSinceKey.Lookup(run)
	if err == nil && (!known || unreachableSince.Before(run.StepStarted())) {
		unreachableSince = o.Now()
		err = unreachableSinceKey.Set(ctx, run, unreachableSince)
	}
	if err != nil {
		return err
	}
	if o.Now().Sub(unreachableSince) < o.Paced(unmountDelay) {
		return wait("Talos on " + s.Name + " to unmount its disks")
	}
	run.Log(ctx, "%s has been unreachable for %s and is assumed to be off: its power state is unknown", s.Name, fleet.FormatDuration(unmountDelay))
	return nil
}

// unmountDelay is how long Talos may keep running after its API has stopped. Nine seconds were seen on a real node.
const unmountDelay = 30 * time.Second

const unreachableSinceKey workflow.Key[time.Time] = "silent since"

// uncordonAfterShutdown uncordons the node so that it takes pods once it is on again. It waits until the node is NotReady, or
// pods would be scheduled on it now. If the API is down, package reconcile does it later.
func (o *Operations) uncordonAfterShutdown(ctx context.Context, run *workflow.Run) error {
	state, err := downtimeKey.Get(run)
	if err != nil || state.Node == "" {
		return run.NotNeeded(err)
	}
	k, err := o.Kubernetes(ctx, run.Operation().ClusterID)
	if err == nil {
		defer k.Close()
		err = o.releaseCordonWhenNotReady(ctx, run, k, state.Node)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		run.Log(ctx, "the node is uncordoned later, once Kubernetes is reachable: %s", talos.ErrorText(err))
		return nil
	}
	return err
}

func (o *Operations) releaseCordonWhenNotReady(ctx context.Context, run *workflow.Run, k *kube.Cluster, node string) error {
	n, err := k.Node(ctx, node)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return nil
	case err != nil:
		return err
	case n.Ready:
		return o.WaitAtMost("Kubernetes to detect that node "+node+" is off", bootPollInterval, bootTimeout)
	}
	return k.UncordonFor(ctx, node, run.ID())
}

package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type powerRequest = operation.TypedRequest[verb.PowerOptions]

func (o *Operations) powerDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Power, Precheck: operation.TypedCheck(o.checkPower),
		Confirmation: operation.TypedPreview(o.powerQuestion), RetryPoint: o.downtimeRetryPoint,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.PowerOptions
			err := run.Input(&options)
			act := workflow.Step{
				Name: "switch the server", Do: operation.TypedStep(o.Runner, o.switchPower),
				Timeout: operation.RestartStepTimeout,
			}
			switch options.State {
			case "on": // it is already down, so no lock is needed
				return slices.Concat(
					[]workflow.Step{{Name: inspectNodeStep, Do: o.RequestStep(o.askAboutBlockedPods)}, act},
					o.afterBootSteps(),
				), err
			case "off":
				return append(o.takeDownSteps(false), act, workflow.Step{
					Name: waitOffStep, Do: o.ServerStep(o.waitUntilOff),
				}), err
			}
			return o.withDowntimeSteps(false, act), err
		},
	}
}

func (o *Operations) checkPower(ctx context.Context, req powerRequest) error {
	s, options := req.Server, req.Options
	switch {
	case !s.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("sync the account: %s", fleet.Command("server sync", ""))
	case s.Provider == fleet.Manual:
		return fleet.Errorf(fleet.Refused, "server %s has no provider that can control its power", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("use its power button")
	}
	if !options.StaysOff() {
		if err := o.CheckBootFromDisk(ctx, s); err != nil {
			return err
		}
	}
	if options.State == "on" || options.LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

// powerQuestion describes what stops. Powering on needs no question.
func (o *Operations) powerQuestion(ctx context.Context, req powerRequest) (q fleet.Question, err error) {
	s, options := req.Server, req.Options
	if options.State == "on" {
		return q, nil
	}
	q = fleet.Question{Title: fmt.Sprintf("Cut the power to server %s?", s.Name), Answers: []string{s.Name}}
	text := "It is not a node of a managed cluster."
	switch {
	case s.IsLost():
		text = "It was declared lost: its cluster runs without it."
	case s.IsNode():
		if text, err = o.describeDowntime(ctx, req.Request); err != nil {
			return q, err
		}
	}
	q.Text = q.Title + " " + text + " This is not a graceful shutdown: data not yet written to disk is lost."
	return q, nil
}

func (o *Operations) switchPower(ctx context.Context, run *workflow.Run, req powerRequest) error {
	state := req.Options.State
	if state != "off" {
		if err := o.CheckBootFromDisk(ctx, req.Server); err != nil { // it may have been declared lost since the request
			return err
		}
	}
	if state == "on" && req.Server.IsNode() {
		if _, bootErr := o.BootID(ctx, req.Server); bootErr == nil {
			run.Log(ctx, "%s is powered on: Talos responds", req.Server.Name)
			return nil
		}
		if err := o.waitUntilKnownOff(ctx, req.Server); err != nil {
			return err
		}
	}
	return o.requestShutdownOnce(ctx, run, req.Request, true, func() error { return o.requestPowerState(ctx, run, req.Server, state) })
}

// requestPowerState sends the provider the reset that takes the server from its current state to state.
func (o *Operations) requestPowerState(ctx context.Context, run *workflow.Run, s fleet.Server, state string) error {
	_, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	kind := provider.PowerOff
	if state != "off" {
		offered, err := driver.AvailableResets(ctx, s.ProviderID)
		if err != nil {
			return o.WaitIfBusy(err, "server "+s.Name+" to be available")
		}
		switch kind = provider.PowerOn; {
		case slices.Contains(offered, kind):
		case state == "on":
			return o.powerOnByHardReset(ctx, run, s, driver, offered)
		case slices.Contains(offered, provider.PowerCycle):
			kind = provider.PowerCycle
		default:
			kind = provider.HardReset
		}
	}
	return operation.SendReset(ctx, o.Runner, run, s, driver, kind)
}

// waitUntilKnownOff waits for Kubernetes to notice that a node is off, if its board does not report the power state. Otherwise a
// running node that only we cannot reach would be restarted.
func (o *Operations) waitUntilKnownOff(ctx context.Context, s fleet.Server) error {
	if power, err := operation.QueryPower(ctx, o.Runner, s); err != nil || power != fleet.PowerUnknown {
		return err
	}
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return nil // there is no other source
	}
	defer k.Close()
	if node, err := k.Node(ctx, s.Hostname()); err != nil || !node.Ready {
		return nil
	}
	return o.WaitAtMost("Kubernetes to detect that "+s.Name+" is off", bootPollInterval, bootTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("Kubernetes reports the node as Ready: only its Talos API is unreachable. To restart it anyway: %s", fleet.Command("server power", s.Ref(), "cycle"))
}

// powerOnByHardReset starts a node whose board does not report whether it is off. A hard reset wakes such a board, if it can be
// woken at all.
func (o *Operations) powerOnByHardReset(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, offered []provider.Reset) error {
	power, err := driver.Power(ctx, s.ProviderID)
	if err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be available")
	}
	if power != fleet.PowerUnknown || !s.IsNode() || !slices.Contains(offered, provider.HardReset) {
		run.Log(ctx, "the provider does not report %s as powered off: nothing was changed", s.Name)
		return nil
	}
	return operation.SendReset(ctx, o.Runner, run, s, driver, provider.HardReset)
}

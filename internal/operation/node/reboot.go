package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type rebootRequest = operation.TypedRequest[verb.RebootOptions]

func (o *Operations) rebootDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Reboot, Precheck: operation.TypedCheck(o.checkReboot),
		Confirmation: operation.TypedPreview(o.rebootQuestion), RetryPoint: o.downtimeRetryPoint,
		OnFail: o.releaseCordon, OnCancel: o.releaseCordon,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.RebootOptions
			err := run.Input(&options)
			return o.withDowntimeSteps(options.MovesPods(), workflow.Step{
				Name: "reboot the server", Do: operation.TypedStep(o.Runner, o.reboot),
				Timeout: operation.RestartStepTimeout,
			}), err
		},
	}
}

// checkReboot refuses a server that cannot be rebooted, or whose reboot would disrupt more than itself.
func (o *Operations) checkReboot(ctx context.Context, req rebootRequest) error {
	s, options := req.Server, req.Options
	hard := fleet.Command("server reboot", s.Ref(), "--hard")
	switch {
	case !s.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("sync the account: %s", fleet.Command("server sync", ""))
	case options.Hard && s.Provider == fleet.Manual:
		return fleet.Errorf(fleet.Refused, "server %s has no provider that can reboot it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("reboot it manually")
	case !s.IsNode() && s.Provider == fleet.Manual:
		return fleet.Errorf(fleet.Refused, "server %s is not a node of a managed cluster, and has no provider to reboot it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("reboot it manually")
	case !s.IsNode() && !options.Hard:
		return fleet.Errorf(fleet.Refused, "server %s is not a node of a managed cluster: only its provider can reboot it", s.Name).WithHint("%s", hard)
	}

	if err := o.CheckBootFromDisk(ctx, s); err != nil {
		return err
	}
	if !options.Hard {
		if _, err := operation.ConfirmedBootID(ctx, o.Runner, s); err != nil {
			return talosUnreachableError(s, err)
		}
	}

	if options.LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, req.Request, loseQuorumHint(req.Request))
}

// talosUnreachableError returns the refusal to reboot an unreachable node through Talos, with a hint on how to force it.
func talosUnreachableError(s fleet.Server, err error) error {
	return cannotAskTalos(s, "reboot", err).WithHint("%s", hardRebootHint(s))
}

// cannotAskTalos returns the refusal of an action that needs the Talos API, which has failed with err.
func cannotAskTalos(s fleet.Server, action string, err error) *fleet.Error {
	why := talos.ErrorText(err)
	if s.Power == fleet.PowerOff {
		why = "it is powered off"
	}
	return fleet.Errorf(fleet.Refused, "cannot ask Talos on %s to %s: %s", s.Name, action, why).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()})
}

// hardRebootHint explains how to reboot a server that does not answer.
func hardRebootHint(s fleet.Server) fleet.Advice {
	switch {
	case s.IsLost():
		return fleet.Advicef("it was declared lost, so keep it powered off")
	case s.Provider == fleet.Manual:
		return fleet.Advicef("reboot it manually")
	case s.Power == fleet.PowerOff:
		return fleet.Advicef("power it on: %s", fleet.Command("server power", s.Ref(), "on"))
	}
	if s.State == fleet.Ready {
		return fleet.Advicef("it was healthy at the last check, so try again, or check whether a firewall blocks the manager. "+
			"If it hangs, reboot it through its provider: %s", fleet.Command("server reboot", s.Ref(), "--hard"))
	}
	return fleet.Advicef("reboot it through its provider: %s", fleet.Command("server reboot", s.Ref(), "--hard"))
}

// rebootQuestion describes what stops with the server.
func (o *Operations) rebootQuestion(ctx context.Context, req rebootRequest) (fleet.Question, error) {
	s, hard := req.Server, req.Options.Hard
	q := fleet.Question{Title: fmt.Sprintf("Reboot server %s?", s.Name), Answers: []string{s.Name}}
	if !s.IsNode() {
		q.Text = q.Title + " It is not a node of a managed cluster. Everything on it stops without warning."
		return q, nil
	}
	text, err := o.describeDowntime(ctx, req.Request)
	if hard {
		text += " This is not a graceful shutdown: pod data not yet written to disk is lost."
	}
	q.Text = q.Title + " " + text + req.Warn(o.bootWarning(ctx, s))
	return q, err
}

func (o *Operations) reboot(ctx context.Context, run *workflow.Run, req rebootRequest) error {
	if err := o.CheckBootFromDisk(ctx, req.Server); err != nil { // it may have been declared lost since the request
		return err
	}
	hard := req.Options.Hard
	return o.requestShutdownOnce(ctx, run, req.Request, hard, func() error { return o.sendReboot(ctx, run, req.Server, hard) })
}

// sendReboot reboots a server through Talos or, if hard is set, through its provider.
func (o *Operations) sendReboot(ctx context.Context, run *workflow.Run, s fleet.Server, hard bool) error {
	if !hard {
		node, err := o.Connect(ctx, s)
		if err != nil {
			return err
		}
		defer node.Close()
		run.Log(ctx, "requested a reboot from Talos")
		if err := o.RecordRestart(run, s.Provider, operation.TalosReboot, ""); err != nil {
			return err
		}
		return o.Prober.Write(ctx, node.Reboot)
	}

	_, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	offered, err := driver.AvailableResets(ctx, s.ProviderID)
	if err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be available")
	}
	kind := operation.ChooseForcedReset(offered)
	if kind == "" {
		return fleet.Errorf(fleet.Refused, "the provider of %s cannot reboot it now", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("reboot it manually")
	}
	if err := o.ResetServer(ctx, s, driver, kind); err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be available")
	}
	run.Log(ctx, "%s requested at %s%s", kind, s.Provider, operation.FormatResetCost(s.Provider, kind))
	return o.RecordRestart(run, s.Provider, kind, "")
}

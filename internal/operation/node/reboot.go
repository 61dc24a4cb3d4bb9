package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) rebootWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Reboot, Precheck: o.mayReboot, Confirmation: o.askReboot, RetryPoint: o.again, OnFail: o.uncordonOwn, OnCancel: o.uncordonOwn,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.RebootOptions
			err := run.Input(&options)
			return o.around(options.MovesPods(), workflow.Step{Name: "reboot the server", Do: o.reboot, Long: operation.RestartStepTimeout}), err
		},
	}
}

// mayReboot refuses what cannot reboot, and what would stop more than this server.
func (o *Operations) mayReboot(ctx context.Context, in operation.Request) error {
	s, options := in.Server, in.Options.(verb.RebootOptions)
	hard := fleet.Command("server reboot", s.Name, "--hard")
	switch {
	case !s.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("read the account again: %s", fleet.Command("server sync", ""))
	case options.Hard && s.Provider == fleet.Manual:
		return fleet.Errorf(fleet.Refused, "server %s has no provider that could reboot it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("reboot it yourself")
	case !s.IsNode() && s.Provider == fleet.Manual:
		return fleet.Errorf(fleet.Refused, "server %s runs no Talos of a cluster here: nobody can be asked to reboot it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("reboot it yourself")
	case !s.IsNode() && !options.Hard:
		return fleet.Errorf(fleet.Refused, "server %s runs no Talos of a cluster here: only its provider can reboot it", s.Name).WithHint("%s", hard)
	}

	if err := o.CheckBootFromDisk(ctx, s); err != nil {
		return err
	}
	if !options.Hard {
		if _, err := o.BootID(ctx, s); err != nil {
			return silentTalos(s, err)
		}
	}

	if options.LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

// silentTalos says of a node that cannot be asked to reboot who can do that.
func silentTalos(s fleet.Server, err error) error {
	return fleet.Errorf(fleet.Refused, "Talos on %s cannot be asked to reboot: %s", s.Name, talos.ErrorText(err)).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("%s", byForce(s))
}

// byForce is how a server is rebooted that does not answer.
func byForce(s fleet.Server) fleet.Advice {
	switch {
	case s.IsLost():
		return fleet.Advicef("it was given up as lost, so leave it off")
	case s.Provider == fleet.Manual:
		return fleet.Advicef("reboot it yourself")
	}
	return fleet.Advicef("let its provider reboot it: %s", fleet.Command("server reboot", s.Name, "--hard"))
}

// askReboot says what stops with the server.
func (o *Operations) askReboot(ctx context.Context, in operation.Request) (fleet.Question, error) {
	s, hard := in.Server, in.Options.(verb.RebootOptions).Hard
	q := fleet.Question{Title: fmt.Sprintf("Reboot server %s?", s.Name), Answers: []string{s.Name}}
	if !s.IsNode() {
		q.Text = q.Title + " It runs no Talos of a cluster here. Whatever runs on it stops without warning."
		return q, nil
	}
	text, err := o.parting(ctx, in)
	if hard {
		text += " Nothing is stopped in order: what its pods have not written to disk is lost."
	}
	q.Text = q.Title + " " + text + o.bootWarning(ctx, s)
	return q, err
}

func (o *Operations) reboot(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.CheckBootFromDisk(ctx, in.Server); err != nil { // it may have been given up since this was ordered
		return err
	}
	hard := in.Options.(verb.RebootOptions).Hard
	return o.endBoot(ctx, run, in, hard, func() error { return o.orderReboot(ctx, run, in.Server, hard) })
}

// orderReboot has the provider, or else Talos, reboot a server.
func (o *Operations) orderReboot(ctx context.Context, run *workflow.Run, s fleet.Server, hard bool) error {
	if !hard {
		node, err := o.Connect(ctx, s)
		if err != nil {
			return err
		}
		defer node.Close()
		run.Log(ctx, "Talos was told to restart")
		if err := o.RecordRestart(run, s.Provider, operation.TalosReboot, ""); err != nil {
			return err
		}
		return talos.Look(ctx, node.Reboot)
	}

	_, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	offered, err := driver.Resets(ctx, s.ProviderID)
	if err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be free")
	}
	kind := operation.ChooseForcedReset(offered)
	if kind == "" {
		return fleet.Errorf(fleet.Refused, "the provider of %s offers no reboot for it now", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("reboot it yourself")
	}
	if err := driver.Reset(ctx, s.ProviderID, kind); err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be free")
	}
	run.Log(ctx, "%s ordered at %s%s", kind, s.Provider, operation.FormatResetCost(s.Provider, kind))
	return o.RecordRestart(run, s.Provider, kind, "")
}

package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) powerWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Power, Precheck: o.maySwitch, Confirmation: o.askSwitch, RetryPoint: o.again,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.PowerOptions
			err := run.Input(&options)
			act := workflow.Step{Name: "switch the server", Do: o.switchServer, Long: operation.RestartStepTimeout}
			switch options.State {
			case "on": // it is away already: nobody has to wait for it
				return slices.Concat([]workflow.Step{{Name: firstStep, Do: o.lookFirst}, act}, o.returning()), err
			case "off":
				return append(o.leaving(false), act, workflow.Step{Name: waitOff, Do: o.waitOff}), err
			}
			return o.around(false, act), err
		},
	}
}

func (o *Operations) maySwitch(ctx context.Context, in operation.Request) error {
	s, options := in.Server, in.Options.(verb.PowerOptions)
	switch {
	case !s.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("read the account again: %s", fleet.Command("server sync", ""))
	case s.Provider == fleet.Manual:
		return fleet.Errorf(fleet.Refused, "server %s has no provider that could switch it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart}).WithHint("press its button yourself")
	}
	if !options.StaysOff() {
		if err := o.CheckBootFromDisk(ctx, s); err != nil {
			return err
		}
	}
	if options.State == "on" || options.LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

// askSwitch says what stops; nothing does on a server that is switched on.
func (o *Operations) askSwitch(ctx context.Context, in operation.Request) (q fleet.Question, err error) {
	s, options := in.Server, in.Options.(verb.PowerOptions)
	if options.State == "on" {
		return q, nil
	}
	q = fleet.Question{Title: fmt.Sprintf("Cut the power of server %s?", s.Name), Answers: []string{s.Name}}
	text := "It runs no Talos of a cluster here."
	switch {
	case s.IsLost():
		text = "It was given up as lost: its cluster goes on without it."
	case s.IsNode():
		if text, err = o.parting(ctx, in); err != nil {
			return q, err
		}
	}
	q.Text = q.Title + " " + text + " Nothing is stopped in order: what is not written to its disks is lost."
	return q, nil
}

func (o *Operations) switchServer(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	state := in.Options.(verb.PowerOptions).State
	if state != "off" {
		if err := o.CheckBootFromDisk(ctx, in.Server); err != nil { // it may have been given up since this was ordered
			return err
		}
	}
	if state == "on" && in.Server.IsNode() {
		if _, silent := o.BootID(ctx, in.Server); silent == nil {
			run.Log(ctx, "%s is on: Talos answers", in.Server.Name)
			return nil
		}
		if err := o.surelyOff(ctx, in.Server); err != nil {
			return err
		}
	}
	return o.endBoot(ctx, run, in, true, func() error { return o.orderPower(ctx, run, in.Server, state) })
}

// orderPower gives the order that leads to a state from where the server is now.
func (o *Operations) orderPower(ctx context.Context, run *workflow.Run, s fleet.Server, state string) error {
	_, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	kind := provider.PowerOff
	if state != "off" {
		offered, err := driver.Resets(ctx, s.ProviderID)
		if err != nil {
			return o.WaitIfBusy(err, "server "+s.Name+" to be free")
		}
		switch kind = provider.PowerOn; {
		case slices.Contains(offered, kind):
		case state == "on":
			return o.wake(ctx, run, s, driver, offered)
		case slices.Contains(offered, provider.PowerCycle):
			kind = provider.PowerCycle
		default:
			kind = provider.HardReset
		}
	}
	return o.order(ctx, run, s, driver, kind)
}

func (o *Operations) order(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, kind provider.Reset) error {
	if err := driver.Reset(ctx, s.ProviderID, kind); err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be free")
	}
	run.Log(ctx, "%s ordered at %s%s", kind, s.Provider, operation.FormatResetCost(s.Provider, kind))

	power := fleet.PowerOn // lists would show the old state until the next sync
	if kind == provider.PowerOff {
		power = fleet.PowerOff
	}
	if err := o.Store.SetObserved(ctx, s.ID, s.Name, s.Status, power, s.Locked, o.Now()); err != nil {
		o.Log.Warn("power of a server not noted", "server", s.ID, "error", err) // the order is given, and must not be given again
	}
	return nil
}

// surelyOff waits until Kubernetes has noticed that a node is off whose board tells nobody. One that is on, and that only this program does not reach,
// would be restarted.
func (o *Operations) surelyOff(ctx context.Context, s fleet.Server) error {
	if power, err := o.powerOf(ctx, s); err != nil || power != fleet.PowerUnknown {
		return err
	}
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return nil // nobody knows better
	}
	defer k.Close()
	if node, err := k.Node(ctx, s.Hostname()); err != nil || !node.Ready {
		return nil
	}
	return workflow.Wait("Kubernetes to notice that "+s.Name+" is off", o.Paced(bootLook)).Within(o.Paced(bootGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("Kubernetes says that the node is Ready: only the manager does not reach Talos there. To restart it all the same: %s", fleet.Command("server power", s.Name, "cycle"))
}

// wake switches a node on whose board tells nobody whether it is off. A hard reset wakes such boards, too, if they can be woken.
func (o *Operations) wake(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, offered []provider.Reset) error {
	power, err := driver.Power(ctx, s.ProviderID)
	if err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be free")
	}
	if power != fleet.PowerUnknown || !s.IsNode() || !slices.Contains(offered, provider.HardReset) {
		run.Log(ctx, "its provider does not say that %s is off: nothing was switched", s.Name)
		return nil
	}
	return o.order(ctx, run, s, driver, provider.HardReset)
}

// powerOf is what its provider says of a server's power: unknown where it cannot tell, and off of one that it does not have any more.
func (o *Operations) powerOf(ctx context.Context, s fleet.Server) (fleet.Power, error) {
	if !s.MissingAt.IsZero() {
		return fleet.PowerOff, nil
	}
	driver, err := o.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	return driver.Power(ctx, s.ProviderID)
}

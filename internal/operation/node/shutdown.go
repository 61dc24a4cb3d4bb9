package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) shutdownWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Shutdown, Precheck: o.mayShutDown, Confirmation: o.askShutdown, RetryPoint: o.again, OnFail: o.uncordonOwn, OnCancel: o.uncordonOwn,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ShutdownOptions
			err := run.Input(&options)
			return slices.Concat(o.leaving(options.MovesPods()), []workflow.Step{
				{Name: "shut the server down", Do: o.shutDown}, {Name: waitOff, Do: o.waitOff}, {Name: "uncordon the node", Do: o.uncordonLater},
			}), err
		},
	}
}

const waitOff = "wait until it is off"

func (o *Operations) mayShutDown(ctx context.Context, in operation.Request) error {
	if !in.Server.IsNode() {
		return mayEmpty(ctx, in)
	}
	if _, err := o.BootID(ctx, in.Server); err != nil {
		return fleet.Errorf(fleet.Refused, "Talos on %s cannot be asked to shut down: %s", in.Server.Name, talos.ErrorText(err)).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: in.Server.Address()}).WithHint("look at the node: %s", fleet.Command("cluster health", in.Cluster.Name))
	}
	if in.Options.(verb.ShutdownOptions).LoseQuorum {
		return nil
	}
	return o.CheckQuorumWithout(ctx, in, lossAccepted(in))
}

// askShutdown says who can switch the server on again: after its shutdown Talos cannot.
func (o *Operations) askShutdown(ctx context.Context, in operation.Request) (fleet.Question, error) {
	s := in.Server
	q := fleet.Question{Title: fmt.Sprintf("Shut down server %s?", s.Name), Answers: []string{s.Name}}
	text, err := o.parting(ctx, in)
	if err != nil {
		return q, err
	}

	q.Text = q.Title + " " + text + " " + o.wayOn(ctx, s)
	return q, nil
}

// wayOn says how a server that was shut down gets on again.
func (o *Operations) wayOn(ctx context.Context, s fleet.Server) string {
	can, told := false, fleet.PowerUnknown
	if driver, err := o.Drivers.Driver(ctx, s.AccountID); err == nil && s.Provider != fleet.Manual {
		offered, err := driver.Resets(ctx, s.ProviderID)
		can = err == nil && operation.ChooseForcedReset(offered) != ""
		told, _ = driver.Power(ctx, s.ProviderID)
	}
	if !can {
		return "It stays off until somebody presses its button: no program can switch it on."
	}
	text := fmt.Sprintf("It stays off until you switch it on: %s.", fleet.Command("server power", s.Name, "on"))
	if told == fleet.PowerUnknown {
		text += " Its board does not tell whether it is off, and not every such board starts by that: else somebody has to press its button."
	}
	return text
}

func (o *Operations) shutDown(ctx context.Context, run *workflow.Run) error {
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
		run.Log(ctx, "Talos was told to shut down")
		return talos.Look(ctx, node.Shutdown)
	})
}

// waitOff waits until Talos is silent, and the provider says that the server is off. Where none can tell, time has to pass.
func (o *Operations) waitOff(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	wait := func(what string) error {
		return workflow.Wait(what, o.Paced(bootLook)).Within(o.Paced(bootGiveUp)).
			Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("look at the server's screen")
	}
	if _, silent := o.BootID(ctx, s); silent == nil {
		return wait("Talos on " + s.Name + " to stop what runs on it")
	}
	power, err := o.powerOf(ctx, s)
	if err != nil || power == fleet.PowerOn {
		return wait("server " + s.Name + " to be off")
	}
	if power != fleet.PowerUnknown {
		run.Log(ctx, "%s is off", s.Name)
		return nil
	}

	var silentSince time.Time
	known, err := run.Get(silentKey, &silentSince)
	if err == nil && (!known || silentSince.Before(run.StepStarted())) {
		silentSince = o.Now()
		err = run.Set(ctx, silentKey, silentSince)
	}
	if err != nil {
		return err
	}
	if o.Now().Sub(silentSince) < o.Paced(unmountTime) {
		return wait("Talos on " + s.Name + " to unmount its disks")
	}
	run.Log(ctx, "%s has not answered for %s, and is taken to be off: nothing reports its power", s.Name, fleet.FormatDuration(unmountTime))
	return nil
}

const (
	silentKey = "silent since"
	// unmountTime is how long Talos may run on after its API has stopped. Nine seconds were seen on a real node.
	unmountTime = 30 * time.Second
)

// uncordonLater has the node take pods when it is on again. While Kubernetes still believes that it is there, it would get some now.
// Without an API, package reconcile does it.
func (o *Operations) uncordonLater(ctx context.Context, run *workflow.Run) error {
	a, err := awayOf(run)
	if err != nil || a.Node == "" {
		return err
	}
	k, err := o.Kubernetes(ctx, run.Operation().ClusterID)
	if err == nil {
		defer k.Close()
		err = o.releaseOnceGone(ctx, run, k, a.Node)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		run.Log(ctx, "the node takes pods again some time after Kubernetes answers: %s", talos.ErrorText(err))
		return nil
	}
	return err
}

func (o *Operations) releaseOnceGone(ctx context.Context, run *workflow.Run, k *kube.Cluster, node string) error {
	n, err := k.Node(ctx, node)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return nil
	case err != nil:
		return err
	case n.Ready:
		return workflow.Wait("Kubernetes to notice that node "+node+" is off", o.Paced(bootLook)).Within(o.Paced(bootGiveUp))
	}
	return k.UncordonFor(ctx, node, run.ID())
}

package node

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A change of the network can cut a node off, and Talos takes it all the same. So the node gets it on trial, and keeps it only if a new
// connection is made once the change is in effect. Connections that exist survive a new firewall and prove nothing; each call of
// Operations.Node dials anew.

const probationKey = "probation"

// probation is what is remembered of such a trial. It holds no secrets.
type probation struct {
	Ordered time.Time `json:"ordered,omitzero"` // just before the node was given the config; zero: no trial runs
	Before  string    `json:"before,omitempty"` // checksum of the config that it ran until then
	Taken   time.Time `json:"taken,omitzero"`   // when the node was first known to run the new one
	Silent  bool      `json:"silent,omitempty"` // a connection has failed since
	Changes []string  `json:"changes,omitempty"`
	Patches []string  `json:"patches,omitempty"`
}

func checksum(config []byte) string { return fmt.Sprintf("%x", sha256.Sum256(config)) }

// changesNetwork reports whether the node gets a config for good that can cut it off.
func (l *outlook) changesNetwork() bool {
	return !l.nothing() && l.how != talos.OnTrial && !l.Diff.NetworkChanges().Empty()
}

// onProbation reports whether the node tries the config before it keeps it. Before 1.10, Talos does not tell what it boots with.
func (l *outlook) onProbation() bool {
	return l.changesNetwork() && l.how == talos.AtOnce && !machineconfig.IsNewerMinor("v1.10.0", l.Verdict.TalosVersion)
}

// networkNote says how a change of the network is guarded, "" if there is none.
func (l *outlook) networkNote() string {
	const (
		risk  = "A change of the network can cut a node off. "
		first = " One node goes first: the others get it only when that one answers again."
	)
	switch {
	case !l.changesNetwork():
		return ""
	case l.onProbation():
		return risk + "So it is given on trial, one node first, and kept only if the manager can connect anew. Otherwise the node takes it back after " + fleet.FormatDuration(talos.TrialTime) + "."
	case l.reboots:
		return risk + "It cannot be given on trial, because it comes with a reboot." + first
	case l.how == talos.NextBoot:
		return risk + "It cannot be given on trial, because it waits for the next boot. Reboot one node first, and see that it answers."
	}
	return risk + "It cannot be given on trial before Talos v1.10." + first
}

// beginProbation gives the node the config on trial.
func (o *Operations) beginProbation(ctx context.Context, run *workflow.Run, in operation.Request, l outlook) error {
	network := l.Diff.NetworkChanges()
	by, err := o.layers.SetBy(ctx, in.Server, network)
	if err != nil {
		return err
	}
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	bounded, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if err := node.Settle(bounded); err != nil {
		return o.notNow(in, l.Hide(err))
	}
	before, err := node.MachineConfig(bounded)
	if err != nil {
		return o.notNow(in, err)
	}

	p := probation{Ordered: o.Now(), Before: checksum(before), Changes: network.ChangeNames(), Patches: by}
	if err := run.Set(ctx, probationKey, p); err != nil {
		return err
	}
	if err := o.begin(ctx, run, in, l); err != nil {
		return err
	}
	switch err := node.Give(bounded, l.Wanted, talos.OnTrial); {
	case err == nil:
		p.Taken = o.Now()
		run.Log(ctx, "%s tries the config, because it changes the network", in.Server.Name)
		if err := run.Set(ctx, probationKey, p); err != nil {
			return err
		}
	case fleet.KindOf(err) != fleet.Unavailable: // else the answer may have gone with the address
		return o.endProbation(ctx, run, in, l.Hide(err))
	}
	return o.waitInEffect(in, holdsAfter)
}

// prove returns nil once the node keeps the config that it tries. A trial that has ended without a verdict begins anew.
func (o *Operations) prove(ctx context.Context, run *workflow.Run, in operation.Request, p probation) error {
	ripe := !p.Taken.IsZero() && o.Now().Sub(p.Taken) >= o.Paced(holdsAfter) // before the connection is made
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	var runs, boots []byte
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		runs, boots, err = node.MachineConfigs(ctx)
		return err
	})

	switch {
	case fleet.KindOf(err) == fleet.Unavailable:
		p.Silent = true
		if err := run.Set(ctx, probationKey, p); err != nil {
			return err
		}
		return workflow.Wait("Talos on "+in.Server.Name+" to answer a new connection, or to take the config back", o.Paced(serviceLook)).Within(o.Paced(serviceGiveUp)).
			Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: in.Server.Address(), Servers: []string{in.Server.Name}}).
			WithHint("the config was only tried, so a reboot ends it: %s", byForce(in.Server))
	case err != nil:
		return err
	case checksum(runs) == p.Before:
		return o.takenBack(ctx, run, in, p, node, runs, boots)
	case p.Taken.IsZero():
		p.Taken = o.Now()
		if err := run.Set(ctx, probationKey, p); err != nil {
			return err
		}
		return o.waitInEffect(in, holdsAfter)
	case !ripe:
		return o.waitInEffect(in, serviceLook)
	}

	if err := talos.Look(ctx, func(ctx context.Context) error { return node.Give(ctx, runs, talos.AtOnce) }); err != nil {
		return o.notNow(in, err)
	}
	run.Log(ctx, "%s answers a new connection, and keeps the config", in.Server.Name)
	return o.ClearTrial(ctx, in.Server.ID)
}

// takenBack ends the trial of a node that runs its old config. If no connection has failed, the manager was away, or the node never got the
// new one.
func (o *Operations) takenBack(ctx context.Context, run *workflow.Run, in operation.Request, p probation, node *talos.Node, runs, boots []byte) error {
	if tried := !p.Taken.IsZero() || o.Now().Sub(p.Ordered) >= o.Paced(talos.TrialTime); !tried || !p.Silent {
		return o.endProbation(ctx, run, in, workflow.Wait(in.Server.Name+" to try the config again", o.Paced(serviceLook)).Within(o.Paced(serviceGiveUp)))
	}

	same, err := patches.Same(runs, boots)
	if err == nil && !same { // the config was staged before it was tried, and the next boot would cut the node off for good
		err = talos.Look(ctx, func(ctx context.Context) error { return node.Give(ctx, runs, talos.AtOnce) })
	}
	if err == nil {
		err = o.ClearTrial(ctx, in.Server.ID)
	}
	if err != nil {
		return o.notNow(in, err)
	}
	what := fleet.JoinTruncated(p.Changes, mostNames)
	if len(p.Patches) > 0 {
		what += " (set by " + fleet.JoinTruncated(p.Patches, mostNames) + ")"
	}
	return fleet.Errorf(fleet.Refused, "%s answered no new connection with its new machine config, so it has taken it back and runs what it ran before. The config changes %s", in.Server.Name, what).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Address: in.Server.Address(), Servers: []string{in.Server.Name}}).
		WithHint("the node needs its address %s, a default route, and port 50000 open to the manager. Change the settings, then: %s", in.Server.Address(), operation.RetryCommand(run))
}

// endProbation forgets a trial that does not run, and returns outcome.
func (o *Operations) endProbation(ctx context.Context, run *workflow.Run, in operation.Request, outcome error) error {
	if err := o.ClearTrial(ctx, in.Server.ID); err != nil {
		return err
	}
	if err := run.Set(ctx, probationKey, probation{}); err != nil {
		return err
	}
	return outcome
}

func (o *Operations) waitInEffect(in operation.Request, after time.Duration) error {
	return workflow.Wait("the new config to be in effect on "+in.Server.Name, o.Paced(after)).Within(o.Paced(serviceGiveUp))
}

// awaitTriedNetwork waits until the network that a person has a node try is in effect, and the node answers a new connection with it.
func (o *Operations) awaitTriedNetwork(ctx context.Context, in operation.Request) error {
	trial, trying, err := o.ActiveTrial(ctx, in.Server.ID)
	if err != nil || !trying || !trial.ChangesNetwork {
		return err
	}
	if trial.Until.Sub(o.Now()) > o.Paced(talos.TrialTime-holdsAfter) {
		return o.waitInEffect(in, serviceLook)
	}
	runs, boots, err := o.MachineConfigs(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}
	if same, err := patches.Same(runs, boots); err != nil || !same {
		return err
	}
	return o.ClearTrial(ctx, in.Server.ID) // the node has taken it back
}

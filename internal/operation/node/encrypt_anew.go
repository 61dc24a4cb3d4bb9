package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// makeAnew deletes the volumes that are to be encrypted otherwise. Talos makes them again at its next boot.
func (o *Operations) makeAnew(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	d, err := disksOf(run)
	if err != nil || len(d.Anew) == 0 {
		return err
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	if a.RequestedAt.IsZero() { // it is decided by what is so now
		l, err := o.lookInto(ctx, in)
		if err == nil {
			err = o.mayBecome(ctx, in, l)
		}
		if err != nil {
			return o.notNow(in, err)
		}
		if d.Anew = l.anew(); len(d.Anew) == 0 {
			return run.Set(ctx, disksKey, d)
		}
		if slices.Contains(d.Anew, stateful) && l.source != "" {
			if err := o.armAgain(ctx, run, in.Server, l.source); err != nil {
				return err
			}
		}
		if err := run.Set(ctx, disksKey, d); err != nil {
			return err
		}
	}
	return o.endBoot(ctx, run, in, false, func() error { return o.deleteVolumes(ctx, run, in, d.Anew) })
}

// armAgain lets the node fetch its machine config once more, with a new code.
func (o *Operations) armAgain(ctx context.Context, run *workflow.Run, s fleet.Server, source string) error {
	code := rand.Text()
	if _, err := o.Store.Arm(ctx, store.Arm{
		ServerID: s.ID, OperationID: run.ID(), CodeHash: operation.HashConfigCode(code), UUID: s.NodeUUID(), NoCode: !strings.Contains(source, "${code}"),
		ArmedAt: o.Now(), ExpiresAt: o.Now().Add(asksFor),
	}); err != nil {
		return err
	}
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return talos.Look(ctx, func(ctx context.Context) error { return node.WriteCode(ctx, code) })
}

// deleteVolumes has Talos delete volumes, and reboot. A node that keeps its machine config gets it first with the new encryption, for its next boot.
func (o *Operations) deleteVolumes(ctx context.Context, run *workflow.Run, in operation.Request, volumes []string) error {
	node, err := o.Connect(ctx, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	w := talos.Wipe{Volumes: volumes}
	if w.Leaves, err = o.losesEtcd(ctx, in, node, volumes); err != nil {
		return err
	}

	var has []byte
	if !slices.Contains(volumes, stateful) {
		if has, err = o.stageDisks(ctx, in, node); err != nil {
			return err
		}
	}
	if err := o.Store.SetVolumes(ctx, in.Server.ID, nil); err != nil { // they are seen anew when this is over
		return err
	}
	run.Log(ctx, "Talos deletes %s", strings.Join(volumes, " and "))
	err = talos.Look(ctx, func(ctx context.Context) error { return node.Reset(ctx, w) })
	if has != nil && talos.Answered(err) { // it refuses: at its next boot, it would not find its disks as its config says
		return cmp.Or(talos.Look(ctx, func(ctx context.Context) error { return node.Give(ctx, has, talos.AtOnce) }), err)
	}
	return err
}

// stageDisks has the node boot with other encryption of its disks the next time. It gives the config that the node runs.
func (o *Operations) stageDisks(ctx context.Context, in operation.Request, node *talos.Node) (has []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	version, err := node.Version(ctx)
	if err != nil {
		return nil, err
	}
	if has, err = node.MachineConfig(ctx); err != nil {
		return nil, err
	}
	to, err := o.layers.Difference(ctx, in.Server, has, version.Tag)
	if err != nil {
		return nil, err
	}
	next, err := diff.WithEncryptionOf(has, to.Whole)
	if err == nil {
		err = node.Give(ctx, next, talos.NextBoot)
	}
	return has, to.Hide(err)
}

// hasEtcd says whether the data of etcd is on one of some volumes.
func hasEtcd(some []string, all []talos.Volume) bool {
	return slices.Contains(some, talos.EtcdVolume(all))
}

// losesEtcd says whether a control plane loses its copy of etcd with these volumes, and can leave etcd before.
func (o *Operations) losesEtcd(ctx context.Context, in operation.Request, node *talos.Node, volumes []string) (bool, error) {
	if !operation.HasVote(in) {
		return false, nil
	}
	all, err := node.Volumes(ctx)
	if err != nil || !hasEtcd(volumes, all) {
		return false, err
	}
	return o.partsWithEtcd(ctx, in, false)
}

// configureAgain gives a node its machine config whose volume for it was made anew. Most fetch it. One that nobody has told where waits in maintenance
// mode, and gets it if it is the server.
func (o *Operations) configureAgain(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	d, err := disksOf(run)
	if err != nil || !slices.Contains(d.Anew, stateful) {
		return err
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}

	s := in.Server
	boot, silent := o.BootID(ctx, s)
	if silent == nil && boot != a.BootID {
		run.Log(ctx, "%s has its machine config", s.Name)
		return o.Store.Disarm(ctx, s.ID)
	}
	what := "to stop what runs on it"
	if silent != nil {
		what = "to ask for its machine config"
		if door := o.ProbeTalos(ctx, s); door.Err == nil && !door.Configured {
			if o.Now().Sub(d.Pushed) > o.Paced(takesConfig) {
				if err := o.pushAgain(ctx, run, in, door.Fingerprint); err != nil {
					return err
				}
				d.Pushed = o.Now()
				if err := run.Set(ctx, disksKey, d); err != nil {
					return err
				}
			}
			what = "to take its machine config"
		}
	}
	if arm, err := o.Store.ArmOf(ctx, s.ID); err == nil && arm.OperationID == run.ID() && arm.Refusal != "" {
		what += " (it got none: " + arm.Refusal + ")"
	}
	return workflow.Wait("Talos on "+s.Name+" "+what, o.Paced(bootLook)).Within(o.Paced(wipeGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("look at the server's screen. To wait on: %s. To install it again: %s, then %s",
			operation.RetryCommand(run), fleet.Command("server reset", s.Name), fleet.Command("server install", s.Name))
}

const (
	takesConfig = time.Minute     // how long a machine may stay in maintenance mode once it has a config
	machineTime = 2 * time.Minute // how long it may take to find all its disks and network cards
)

// pushAgain hands a machine in maintenance mode the config of the server, if that is what it is.
func (o *Operations) pushAgain(ctx context.Context, run *workflow.Run, in operation.Request, pin string) error {
	node, err := talos.OpenMaintenance(ctx, in.Server.Address(), pin, o.Dial)
	if err != nil {
		return err
	}
	defer node.Close()
	var facts fleet.Facts
	if err := talos.Look(ctx, func(ctx context.Context) (err error) {
		facts, err = node.Facts(ctx)
		return err
	}); err != nil {
		return o.notNow(in, err)
	}
	if err := operation.CheckSameMachine(in.Server, facts); err != nil {
		if o.Now().Sub(run.StepStarted()) > o.Paced(wipeGiveUp) {
			return err
		}
		return workflow.Wait("the machine to find what it has ("+err.Error()+")", o.Paced(bootLook)).Within(o.Paced(wipeGiveUp + machineTime))
	}
	made, err := o.Renderer.MachineConfig(ctx, in.Server)
	if err != nil {
		return err
	}
	return talos.Look(ctx, func(ctx context.Context) error {
		said, err := node.Apply(ctx, made.YAML)
		if err == nil {
			run.Log(ctx, "%s is in maintenance mode, and gets its machine config: %s", in.Server.Name, said)
		}
		return err
	})
}

package node

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A reset is over only when that is proven: Talos may come back with all its data, and say nothing of it.
//
//	the node keeps its machine config   its volumes are new
//	it loses its machine config         it is in maintenance mode, or asks for a config: here, or elsewhere (reset_source.go)
//	it loses its whole disk             it is off

const (
	wipedKey       = "wiped" // has the marks of the volumes that are deleted, by name
	beforeResetKey = "before-reset"
)

// beforeReset is what else is noted of a node right before its reset. Operations of earlier releases have none of it.
type beforeReset struct {
	UUID       string   `json:"uuid,omitempty"`
	MACs       []string `json:"macs,omitempty"`
	Source     string   `json:"source,omitempty"`     // see foreignSource
	Partitions []string `json:"partitions,omitempty"` // UUIDs of those on other disks that are wiped
	Refusals   int      `json:"refusals,omitempty"`   // how many looks in a row have found its port closed since
}

func beforeResetOf(run *workflow.Run) (b beforeReset, err error) {
	_, err = run.Get(beforeResetKey, &b)
	return b, err
}

// prepareProof writes down what the proof will need.
func (o *Operations) prepareProof(ctx context.Context, run *workflow.Run, in operation.Request, node *talos.Node, p wipePlan) error {
	var id talos.Identity
	_ = talos.Look(ctx, func(ctx context.Context) (err error) { // without an answer, the server is known by the records
		id, err = node.Identity(ctx)
		return err
	})
	before := beforeReset{UUID: id.UUID, MACs: id.MACs, Source: o.foreignSource(ctx, in.Server, p)}
	for _, d := range p.wipedOthers() {
		for _, part := range d.Partitions {
			before.Partitions = append(before.Partitions, part.UUID)
		}
	}
	marks := map[string]string{}
	for _, name := range p.Deleted(p.volumes) {
		v, _ := talos.FindVolume(p.volumes, name)
		marks[name] = v.Mark()
	}

	if err := run.Set(ctx, beforeResetKey, before); err != nil {
		return err
	}
	if err := run.Set(ctx, wipedKey, marks); err != nil {
		return err
	}
	return o.listen(ctx, run, in.Server)
}

const lookEmpty = "look if its volumes are new"

// lookEmpty makes sure that the volumes of a node that came back are others than before.
func (o *Operations) lookEmpty(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	var marks map[string]string
	if _, err := run.Get(wipedKey, &marks); err != nil {
		return err
	}
	all, err := o.volumesOf(ctx, in.Server) // one that a person has made may not be there again yet
	if err != nil {
		return err
	}
	old, err := o.oldPartitions(ctx, run, in.Server)
	if err != nil {
		return err
	}
	for _, v := range all {
		if mark, deleted := marks[v.Name]; deleted && v.Told && !v.NewSince(mark) {
			old = append(old, v.Name)
		}
	}

	switch {
	case len(old) > 0:
		return unwiped(in.Server, "it has rebooted with the old data of "+strings.Join(old, ", "), run)
	case len(marks) == 0:
		run.Log(ctx, "%s is back", in.Server.Name)
	case !all[0].Told:
		run.Warn(ctx, "%s is back, and does not tell new volumes from old ones: look if its data is gone", in.Server.Name)
	default:
		run.Log(ctx, "%s is back with empty volumes", in.Server.Name)
	}
	if _, err := o.Observe(ctx, in.Server); err != nil { // configs are judged by its new partitions
		run.Log(ctx, "its partitions are read later: %v", err)
	}
	return nil
}

func (o *Operations) volumesOf(ctx context.Context, s fleet.Server) (all []talos.Volume, err error) {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		all, err = node.Volumes(ctx)
		return err
	})
	return all, err
}

// oldPartitions returns the partitions that are still on disks which the reset was to wipe.
func (o *Operations) oldPartitions(ctx context.Context, run *workflow.Run, s fleet.Server) (old []string, err error) {
	before, err := beforeResetOf(run)
	if err != nil || len(before.Partitions) == 0 {
		return nil, err
	}
	node, err := o.Connect(ctx, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	var disks []fleet.Disk
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		disks, err = node.OtherDisks(ctx)
		return err
	})

	for _, d := range disks {
		for _, part := range d.Partitions {
			if part.UUID != "" && slices.Contains(before.Partitions, part.UUID) {
				old = append(old, part.Name)
			}
		}
	}
	return old, err
}

// asksFor is how long Talos asks for a machine config, ever more rarely.
const asksFor = 3 * time.Hour

// listen notes it when a server asks for its machine config. There is no code that would get it one.
func (o *Operations) listen(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.NodeUUID() == "" {
		return nil
	}
	_, err := o.Store.Arm(ctx, store.Arm{ServerID: s.ID, OperationID: run.ID(), UUID: s.NodeUUID(), ArmedAt: o.Now(), ExpiresAt: o.Now().Add(asksFor)})
	return err
}

// asked says whether a server has asked for its machine config since it was listened for.
func (o *Operations) asked(ctx context.Context, run *workflow.Run, s fleet.Server) (bool, error) {
	arm, err := o.Store.ArmOf(ctx, s.ID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return arm.OperationID == run.ID() && arm.Attempts > 0, err
}

// waitWiped waits until a server has no machine config any more.
func (o *Operations) waitWiped(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	s := in.Server
	if err := o.awaitSilence(ctx, run, s); err != nil {
		return err
	}
	if options, ok := in.Options.(verb.ResetOptions); ok && options.WholeDisk {
		return o.awaitOff(ctx, run, s)
	}
	before, err := beforeResetOf(run)
	if err != nil {
		return err
	}
	asks, err := o.asked(ctx, run, s)
	if err != nil {
		return err
	}

	what, door := "to come back without a machine config", o.ProbeTalos(ctx, s)
	switch blank := o.identifyBlank(ctx, s, door, before); {
	case blank == blankItself, blank == blankUnknown && !knownIdentity(s, before):
		run.Log(ctx, "%s is wiped: its Talos is in maintenance mode", s.Name)
		return nil
	case asks:
		run.Log(ctx, "%s is wiped: its Talos asks for a machine config, and gets none", s.Name)
		return nil
	case blank == blankStranger:
		what += " (another machine answers at " + s.Address() + ")"
	}
	if before.Source != "" {
		return o.awaitAskingElsewhere(ctx, run, in, door, before)
	}
	return o.notWipedYet(run, s, what, bootLook)
}

// awaitSilence waits until a server does not answer as a node, and fails if it does so after a reboot.
func (o *Operations) awaitSilence(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	boot, silent := o.BootID(ctx, s)
	switch {
	case silent != nil:
		return nil
	case boot == a.BootID:
		return o.notWipedYet(run, s, "to stop what runs on it", bootLook)
	}

	var marks map[string]string
	if _, err := run.Get(wipedKey, &marks); err != nil {
		return err
	}
	all, err := o.volumesOf(ctx, s)
	if state, _ := talos.FindVolume(all, stateful); err == nil && state.NewSince(marks[stateful]) {
		return configuredAgain(s, run)
	}
	return unwiped(s, "it has rebooted, and runs as the same node", run)
}

// awaitOff waits until a server is off, as Talos leaves it that has deleted itself. Had it not, it would have rebooted. Where the provider
// cannot tell, the next step waits for that reboot.
func (o *Operations) awaitOff(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	power, err := o.powerOf(ctx, s)
	switch {
	case err != nil || power == fleet.PowerOn:
		return o.notWipedYet(run, s, "to switch the server off", bootLook)
	case power == fleet.PowerOff:
		run.Log(ctx, "%s is wiped: it is off", s.Name)
	default:
		run.Log(ctx, "%s is silent, and nobody can tell from here whether it is off. After a failed reset it would be back within %s. If you see that it is off, you need not wait: %s",
			s.Name, fleet.FormatDuration(longestBoot), fleet.Command("operation skip", run.ID(), "--step", strconv.Quote(waitQuiet)))
	}
	return nil
}

// waitQuiet waits for longer than a boot takes, unless the provider says that the server is off.
func (o *Operations) waitQuiet(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := o.awaitSilence(ctx, run, s); err != nil {
		return err
	}
	if power, err := o.powerOf(ctx, s); err == nil && power == fleet.PowerOff {
		return nil
	}
	if o.Now().Sub(run.StepStarted()) < o.Paced(longestBoot) {
		return workflow.Wait(s.Name+" to stay off for "+fleet.FormatDuration(longestBoot)+": after a failed reset it would boot again", o.Paced(bootLook))
	}
	run.Log(ctx, "%s is wiped: nothing has answered for %s", s.Name, fleet.FormatDuration(longestBoot))
	return nil
}

const (
	longestBoot = 10 * time.Minute
	// wipeGiveUp is how long a node may take: its pods and its etcd have five minutes each to go, and then it boots.
	wipeGiveUp = 25 * time.Minute
)

func (o *Operations) notWipedYet(run *workflow.Run, s fleet.Server, what string, again time.Duration) error {
	return workflow.Wait("Talos on "+s.Name+" "+what, o.Paced(again)).Within(o.Paced(wipeGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("nobody knows if it is wiped: look at the server's screen. Then: %s", operation.RetryCommand(run))
}

// unwiped returns the error for a server that rebooted with its data intact.
func unwiped(s fleet.Server, how string, run *workflow.Run) error {
	return fleet.Errorf(fleet.Refused, "server %s is not wiped: %s", s.Name, how).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
		WithHint("it may have lost its power, or its log says why: %s. To wipe it once more: %s", fleet.ExternalCommand("talosctl -n %s dmesg", s.Address()), operation.RetryCommand(run))
}

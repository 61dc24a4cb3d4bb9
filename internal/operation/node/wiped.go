package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that somebody has wiped with talosctl is in maintenance mode. It can still leave its cluster: it has no pods to move and nothing
// to delete, but etcd, Kubernetes and the records here have yet to forget it.

// blank says who answers in maintenance mode at the address of a server.
type blank int

const (
	blankNobody   blank = iota
	blankUnknown        // the machine does not say who it is, or nothing is known of the server
	blankStranger       // another machine
	blankItself
)

// identifyBlank asks a machine in maintenance mode who it is. Any machine may have got the server's address.
func (o *Operations) identifyBlank(ctx context.Context, s fleet.Server, door operation.TalosProbe, before beforeReset) blank {
	if door.Err != nil || door.Configured {
		return blankNobody
	}
	var is talos.Identity
	err := o.askBlank(ctx, s, door, func(ctx context.Context, node *talos.Node) (err error) {
		is, err = node.Identity(ctx)
		return err
	})
	if err != nil || !knownIdentity(s, before) {
		return blankUnknown
	}

	// Boards of some makers share one UUID, so a network card has to match as well.
	uuid, macs := wantedIdentity(s, before)
	sameCard := len(macs) == 0 || slices.ContainsFunc(is.MACs, func(mac string) bool { return slices.Contains(macs, mac) })
	if sameCard && (uuid == "" || strings.EqualFold(uuid, is.UUID)) {
		return blankItself
	}
	return blankStranger
}

func (o *Operations) askBlank(ctx context.Context, s fleet.Server, door operation.TalosProbe, ask func(context.Context, *talos.Node) error) error {
	node, err := talos.OpenMaintenance(ctx, s.Address(), door.Fingerprint, o.Dial)
	if err != nil {
		return err
	}
	defer node.Close()
	return talos.Look(ctx, func(ctx context.Context) error { return ask(ctx, node) })
}

// wantedIdentity returns what the node said of itself before its reset, or else what the records have.
func wantedIdentity(s fleet.Server, before beforeReset) (uuid string, macs []string) {
	if before.UUID != "" || len(before.MACs) > 0 {
		return before.UUID, before.MACs
	}
	for _, card := range s.Facts.NICs {
		macs = append(macs, strings.ToLower(card.MAC))
	}
	return cmp.Or(s.NodeUUID(), s.LastNodeUUID), macs
}

func knownIdentity(s fleet.Server, before beforeReset) bool {
	uuid, macs := wantedIdentity(s, before)
	return uuid != "" || len(macs) > 0
}

// isWiped reports whether the server of an order is in maintenance mode, and that is all that the order wants.
func (o *Operations) isWiped(ctx context.Context, in operation.Request) bool {
	return !choosesVolumes(in) && o.identifyBlank(ctx, in.Server, o.ProbeTalos(ctx, in.Server), beforeReset{}) == blankItself
}

// choosesVolumes reports whether an order deletes anything else than just the system volumes.
func choosesVolumes(in operation.Request) bool {
	options, _ := in.Options.(verb.ResetOptions)
	return options.Volumes != "" || options.Disks != "" || options.WholeDisk
}

// leavingForGood are the steps before a node is wiped. One that is wiped already only waits for its turn: its pods would never end.
func (o *Operations) leavingForGood(moves bool) []workflow.Step {
	steps := o.leaving(moves)
	for i, step := range steps {
		if step.Name != turnStep {
			steps[i].Do = o.unlessWiped(step.Do)
		}
	}
	return steps
}

func (o *Operations) unlessWiped(do func(context.Context, *workflow.Run) error) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		in, err := o.RequestOf(ctx, run)
		if err != nil || o.isWiped(ctx, in) {
			return err
		}
		return do(ctx, run)
	}
}

// resetUnlessWiped resets a node, or says what is left on one that somebody else has wiped.
func (o *Operations) resetUnlessWiped(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if !o.isWiped(ctx, in) {
		return o.resetNode(ctx, run)
	}

	s := in.Server
	run.Log(ctx, "Talos on %s has no machine config any more: it needs no reset", s.Name)
	var facts fleet.Facts
	_ = o.askBlank(ctx, s, o.ProbeTalos(ctx, s), func(ctx context.Context, node *talos.Node) (err error) { // before 1.8 it tells nothing of its disks
		facts, err = node.Facts(ctx)
		return err
	})
	for _, d := range facts.Disks {
		for _, part := range d.Partitions {
			if talos.IsSystemVolume(part.Label) && part.Label != stateful && part.FSType != "" {
				run.Warn(ctx, "volume %s of %s was not wiped with it: its data stays on %s until an install overwrites that disk", part.Label, s.Name, d.Name)
			}
		}
	}
	return nil
}

package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that was wiped with talosctl is in maintenance mode, or keeps asking the manager for a machine config. It can still leave
// its cluster: it has no pods to move and nothing to delete, but must be removed from etcd, Kubernetes and our records.

// maintenanceMatch identifies the machine that answers in maintenance mode at a server's address.
type maintenanceMatch int

const (
	matchNone    maintenanceMatch = iota
	matchUnknown                  // the machine's or the server's identity is unknown
	matchOtherMachine
	matchSameServer
)

// identifyInMaintenance compares a machine in maintenance mode with the server. Any machine may have taken over the address.
func (o *Operations) identifyInMaintenance(
	ctx context.Context, s fleet.Server, handshake probe.Handshake, before preResetState,
) maintenanceMatch {
	if handshake.Err != nil || handshake.Configured {
		return matchNone
	}
	var identity talos.Identity
	err := o.WithMaintenanceNode(ctx, s, handshake.Fingerprint, func(ctx context.Context, node *talos.Node) (err error) {
		identity, err = node.Identity(ctx)
		return err
	})
	if err != nil || !hasKnownIdentity(s, before) {
		return matchUnknown
	}

	// Some vendors' boards share one UUID, so a network card must match too.
	uuid, macs := expectedIdentity(s, before)
	sameCard := len(macs) == 0 || slices.ContainsFunc(identity.MACs, func(mac string) bool { return slices.Contains(macs, mac) })
	if sameCard && (uuid == "" || strings.EqualFold(uuid, identity.UUID)) {
		return matchSameServer
	}
	return matchOtherMachine
}

// expectedIdentity returns the identity that the node reported before its reset, or else the recorded one.
func expectedIdentity(s fleet.Server, before preResetState) (uuid string, macs []string) {
	if before.UUID != "" || len(before.MACs) > 0 {
		return before.UUID, before.MACs
	}
	for _, card := range s.Facts.NICs {
		macs = append(macs, strings.ToLower(card.MAC))
	}
	return cmp.Or(s.NodeUUID(), s.LastNodeUUID), macs
}

func hasKnownIdentity(s fleet.Server, before preResetState) bool {
	uuid, macs := expectedIdentity(s, before)
	return uuid != "" || len(macs) > 0
}

// IsAlreadyWiped reports whether the request's server has no machine config and the request wipes only the default volumes.
func (o *Operations) IsAlreadyWiped(ctx context.Context, req operation.Request) bool {
	if hasCustomWipe(req) {
		return false
	}
	probe := o.Prober.Talos(ctx, req.Server)
	return o.WaitsForConfig(ctx, req.Server, probe) || o.identifyInMaintenance(ctx, req.Server, probe, preResetState{}) == matchSameServer
}

// hasCustomWipe reports whether the request selects volumes or disks instead of the default system volumes.
func hasCustomWipe(req operation.Request) bool {
	options, _ := req.Options.(verb.ResetOptions)
	return options.Volumes != "" || options.Disks != "" || options.WholeDisk
}

// beforeWipeSteps returns the steps that run before a node is wiped. A node that is already wiped only takes the locks, because
// its pods would never terminate.
func (o *Operations) beforeWipeSteps(drain bool) []workflow.Step {
	steps := o.takeDownSteps(drain)
	for i, step := range steps {
		if step.Name != lockStep {
			steps[i].Do = o.unlessWiped(step.Do)
		}
	}
	return steps
}

func (o *Operations) unlessWiped(do workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		req, err := o.RequestOf(ctx, run)
		if err != nil || o.IsAlreadyWiped(ctx, req) {
			return run.NotNeeded(err)
		}
		return do(ctx, run)
	}
}

// resetUnlessWiped resets a node. If it was already wiped externally, it warns about the data that remains.
func (o *Operations) resetUnlessWiped(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !o.IsAlreadyWiped(ctx, req) {
		return o.resetNode(ctx, run)
	}

	s := req.Server
	run.Log(ctx, "Talos on %s has no machine config: no reset is needed", s.Name)
	probe := o.Prober.Talos(ctx, s)
	if probe.Err != nil { // it is not in maintenance mode, so the next step must see its port stay closed
		return preResetKey.Set(ctx, run, preResetState{ConfigHost: urlHost(o.URL)})
	}

	var facts fleet.Facts
	_ = o.WithMaintenanceNode(ctx, s, probe.Fingerprint, func(ctx context.Context, node *talos.Node) (err error) { // Talos before 1.8 does not report its disks
		facts, err = node.Facts(ctx)
		return err
	})
	for _, d := range facts.Disks {
		for _, partition := range d.Partitions {
			if talos.IsSystemVolume(partition.Label) && partition.Label != stateVolume && partition.FSType != "" {
				run.Warn(ctx, "volume %s of %s was not wiped: its data stays on %s until an install overwrites that disk", partition.Label, s.Name, d.Name)
			}
		}
	}
	return nil
}

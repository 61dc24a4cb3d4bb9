package node

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A reset is finished only once it is verified, because Talos may silently come back with all its data.
//
//	the node keeps its machine config  its volumes are new
//	it loses its machine config        it is in maintenance mode, or requests a config here or elsewhere (reset_source.go)
//	it loses its whole disk            it is off

const (
	volumeFingerprintsKey workflow.Key[map[string]string] = "wiped" // fingerprints of the deleted volumes, by name
	preResetKey           workflow.Key[preResetState]     = "before-reset"
)

// preResetState holds what is recorded about a node right before its reset, besides its volume fingerprints. Operations of
// earlier releases do not have it.
type preResetState struct {
	UUID           string   `json:"uuid,omitempty"`
	MACs           []string `json:"macs,omitempty"`
	ConfigHost     string   `json:"source,omitempty"`     // see externalConfigHost
	PartitionUUIDs []string `json:"partitions,omitempty"` // on the other disks that are wiped
	RefusedProbes  int      `json:"refusals,omitempty"`   // consecutive probes since the reset that found its port closed
}

// recordPreResetState records what is needed to verify the reset afterwards.
func (o *Operations) recordPreResetState(ctx context.Context, run *workflow.Run, req operation.Request, node *talos.Node, p wipePlan) error {
	var id talos.Identity
	_ = o.Prober.Query(ctx, func(ctx context.Context) (err error) { // without an answer, the records identify the server
		id, err = node.Identity(ctx)
		return err
	})
	before := preResetState{UUID: id.UUID, MACs: id.MACs, ConfigHost: o.externalConfigHost(ctx, req.Server, p)}
	for _, d := range p.wipedOtherDisks() {
		for _, partition := range d.Partitions {
			before.PartitionUUIDs = append(before.PartitionUUIDs, partition.UUID)
		}
	}
	fingerprints := map[string]string{}
	for _, name := range p.DeletedVolumes(p.volumes) {
		v, _ := talos.FindVolume(p.volumes, name)
		fingerprints[name] = v.Fingerprint()
	}

	if err := preResetKey.Set(ctx, run, before); err != nil {
		return err
	}
	if err := volumeFingerprintsKey.Set(ctx, run, fingerprints); err != nil {
		return err
	}
	return o.watchConfigRequests(ctx, run, req.Server)
}

const verifyVolumesStep = "look if its volumes are new"

// verifyVolumesRecreated checks that a node that came back has new volumes.
func (o *Operations) verifyVolumesRecreated(ctx context.Context, run *workflow.Run, req operation.Request) error {
	fingerprints, err := volumeFingerprintsKey.Get(run)
	if err != nil {
		return err
	}
	all, err := o.fetchVolumes(ctx, req.Server) // a user volume may not have reappeared yet
	if err != nil {
		return err
	}
	old, err := o.survivingPartitions(ctx, run, req.Server)
	if err != nil {
		return err
	}
	for _, v := range all {
		if fingerprint, deleted := fingerprints[v.Name]; deleted && v.HasStatus && !v.RecreatedSince(fingerprint) {
			old = append(old, v.Name)
		}
	}

	switch {
	case len(old) > 0:
		return notWipedError(req.Server, "it rebooted with the old data on "+strings.Join(old, ", "), run)
	case len(fingerprints) == 0:
		run.Log(ctx, "%s is back", req.Server.Name)
	case !all[0].HasStatus:
		run.Warn(ctx, "%s is back, but cannot distinguish new volumes from old ones: check that its data is gone", req.Server.Name)
		run.SetOutcome("Reset, wipe not verified")
	default:
		run.Log(ctx, "%s is back with empty volumes", req.Server.Name)
	}
	if _, err := o.Observe(ctx, req.Server); err != nil { // configs are checked against its new partitions
		run.Log(ctx, "its partitions are read later: %v", err)
	}
	return nil
}

func (o *Operations) fetchVolumes(ctx context.Context, s fleet.Server) (all []talos.Volume, err error) {
	err = o.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) error {
		all, err = node.Volumes(ctx)
		return err
	})
	return all, err
}

// survivingPartitions returns the old partitions that remain on disks which the reset should have wiped.
func (o *Operations) survivingPartitions(ctx context.Context, run *workflow.Run, s fleet.Server) (old []string, err error) {
	before, err := preResetKey.Get(run)
	if err != nil || len(before.PartitionUUIDs) == 0 {
		return nil, err
	}
	var disks []fleet.Disk
	err = o.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
		disks, err = node.NonSystemDisks(ctx)
		return err
	})

	for _, d := range disks {
		for _, partition := range d.Partitions {
			if partition.UUID != "" && slices.Contains(before.PartitionUUIDs, partition.UUID) {
				old = append(old, partition.Name)
			}
		}
	}
	return old, err
}

// watchConfigRequests makes the manager record the server's config requests. It stores no code, so they are all refused.
func (o *Operations) watchConfigRequests(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if s.NodeUUID() == "" {
		return nil
	}
	_, err := o.Store.CreateConfigCode(ctx, store.ConfigCode{ServerID: s.ID, OperationID: run.ID(), UUID: s.NodeUUID(), CreatedAt: o.Now(), ExpiresAt: o.Now().Add(operation.ConfigFetchWindow)})
	return err
}

// hasRequestedConfig reports whether the server has requested its machine config since watchConfigRequests.
func (o *Operations) hasRequestedConfig(ctx context.Context, run *workflow.Run, s fleet.Server) (bool, error) {
	configCode, err := o.Store.ConfigCodeOfServer(ctx, s.ID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return configCode.OperationID == run.ID() && configCode.Attempts > 0, err
}

// waitUntilWiped waits until the server no longer has a machine config.
func (o *Operations) waitUntilWiped(ctx context.Context, run *workflow.Run, req operation.Request) error {
	s := req.Server
	if err := o.waitUntilNodeGone(ctx, run, s); err != nil {
		return err
	}
	if options, ok := req.Options.(verb.ResetOptions); ok && options.WholeDisk {
		return o.waitForOffAfterWipe(ctx, run, s)
	}
	before, err := preResetKey.Get(run)
	if err != nil {
		return err
	}
	requested, err := o.hasRequestedConfig(ctx, run, s)
	if err != nil {
		return err
	}

	what, probe := "to come back without a machine config", o.Prober.Talos(ctx, s)
	switch machine := o.identifyInMaintenance(ctx, s, probe, before); {
	case machine == matchSameServer, machine == matchUnknown && !hasKnownIdentity(s, before):
		run.Log(ctx, "%s is wiped: Talos is in maintenance mode", s.Name)
		return nil
	case requested:
		run.Log(ctx, "%s is wiped: Talos is requesting a machine config, and gets none", s.Name)
		return nil
	case machine == matchOtherMachine:
		what += " (a different machine responds at " + s.Address() + ")"
	}
	if before.ConfigHost != "" {
		return o.inferWipeFromClosedPort(ctx, run, req, probe, before)
	}
	return o.wipePause(run, s, what, bootPollInterval)
}

// waitUntilNodeGone waits until the server stops answering as a node. It fails if the node answers again after a reboot.
func (o *Operations) waitUntilNodeGone(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	downtime, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	boot, bootErr := o.BootID(ctx, s)
	switch {
	case bootErr != nil:
		return nil
	case boot == downtime.BootID:
		return o.wipePause(run, s, "to stop its services", bootPollInterval)
	}

	fingerprints, err := volumeFingerprintsKey.Get(run)
	if err != nil {
		return err
	}
	all, err := o.fetchVolumes(ctx, s)
	if state, _ := talos.FindVolume(all, stateVolume); err == nil && state.RecreatedSince(fingerprints[stateVolume]) {
		return rejoinedAfterWipeError(s, run)
	}
	return notWipedError(s, "it rebooted and is running as the same node", run)
}

// waitForOffAfterWipe waits until the server is off, as Talos leaves it after wiping its own disk. A failed wipe reboots it
// instead. If the provider cannot report the power state, the next step watches for that reboot.
func (o *Operations) waitForOffAfterWipe(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	power, err := operation.QueryPower(ctx, o.Runner, s)
	switch {
	case err != nil || power == fleet.PowerOn:
		return o.wipePause(run, s, "to power off the server", bootPollInterval)
	case power == fleet.PowerOff:
		run.Log(ctx, "%s is wiped and powered off", s.Name)
		return o.RecordPower(ctx, s, power)
	default:
		run.Log(ctx, "%s is unreachable, and its power state is unknown. After a failed reset it would be back within %s. If you know that it is off, skip the wait: %s",
			s.Name, fleet.FormatDuration(maxBootTime), fleet.Command("operation skip", run.ID(), "--step", strconv.Quote(verifyOffStep)))
	}
	return nil
}

// verifyStaysOff waits for longer than a boot takes, unless the provider reports the server as off.
func (o *Operations) verifyStaysOff(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if err := o.waitUntilNodeGone(ctx, run, s); err != nil {
		return err
	}
	if power, err := operation.QueryPower(ctx, o.Runner, s); err == nil && power == fleet.PowerOff {
		return nil
	}
	if o.Now().Sub(run.StepStarted()) < o.Paced(maxBootTime) {
		return o.Wait(s.Name+" to stay off for "+fleet.FormatDuration(maxBootTime)+": after a failed reset it would boot again",
			bootPollInterval)
	}
	run.Log(ctx, "%s is wiped: it has been unreachable for %s", s.Name, fleet.FormatDuration(maxBootTime))
	return nil
}

const (
	maxBootTime = 10 * time.Minute
	// wipeTimeout allows five minutes each for the node's pods and its etcd to stop, and then a boot.
	wipeTimeout = 25 * time.Minute
)

func (o *Operations) wipePause(run *workflow.Run, s fleet.Server, waitingFor string, interval time.Duration) error {
	return o.WaitAtMost("Talos on "+s.Name+" "+waitingFor, interval, wipeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("the wipe is not verified: check the server's screen. Then: %s", operation.RetryCommand(run))
}

// notWipedError returns the error for a server that rebooted with its data intact.
func notWipedError(s fleet.Server, reason string, run *workflow.Run) error {
	return fleet.Errorf(fleet.Refused, "server %s is not wiped: %s", s.Name, reason).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
		WithHint("it may have lost power; otherwise check its log: %s. To wipe it again: %s", fleet.ExternalCommand("talosctl -n %s dmesg", s.Address()), operation.RetryCommand(run))
}

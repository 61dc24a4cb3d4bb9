package talosnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func (ms *machineServer) Reset(ctx context.Context, in *machine.ResetRequest) (*machine.ResetResponse, error) {
	n := ms.node
	if err := n.checkReset(in); err != nil {
		return nil, err
	}
	labels, err := n.volumesToWipe(ctx, in.GetSystemPartitionsToWipe())
	if err != nil {
		return nil, err
	}
	id := ms.startAsActor(func(ctx context.Context) {
		_ = n.sequencer.run(ctx, "reset", false, func() []phase { return n.beginReset(in, labels) })
	})
	return &machine.ResetResponse{Messages: []*machine.Reset{{ActorId: id}}}, nil
}

func (n *node) checkReset(in *machine.ResetRequest) error {
	if len(in.GetUserDisksToWipe()) > 0 && in.GetMode() == machine.ResetRequest_SYSTEM_DISK {
		return fmt.Errorf("reset failed: invalid input, wipe mode SYSTEM_DISK doesn't support UserDisksToWipe parameter")
	}
	if len(in.GetSystemPartitionsToWipe()) > 0 && in.GetMode() == machine.ResetRequest_USER_DISKS {
		return fmt.Errorf("reset failed: invalid input, wipe mode USER_DISKS doesn't support SystemPartitionsToWipe parameter")
	}
	system := n.installDisk()
	for _, path := range in.GetUserDisksToWipe() {
		d := n.machine.Disk(trimDevPrefix(path))
		switch {
		case d == nil:
			return fmt.Errorf("reset user disk failed: device %s wasn't found", path)
		case d == system:
			return fmt.Errorf("reset user disk failed: device %s is the system disk", path)
		}
	}
	return nil
}

// volumesToWipe returns the named volumes that have wipe set. Naming a volume without wipe keeps it, and does not cause any
// other to be wiped.
func (n *node) volumesToWipe(ctx context.Context, named []*machine.ResetPartitionSpec) (labels []string, err error) {
	for _, p := range named {
		v, err := safe.StateGetByID[*block.VolumeStatus](ctx, n.cosiState(), p.GetLabel())
		if err != nil {
			return nil, fmt.Errorf("failed to get volume status with label %q: %w", p.GetLabel(), err)
		}
		if v.TypedSpec().Location == "" && minorVersion(n.bootInfo.Version) >= 14 { // a directory on EPHEMERAL
			if !slices.ContainsFunc(named, func(o *machine.ResetPartitionSpec) bool { return o.GetLabel() == ephemeralLabel && o.GetWipe() }) {
				return nil, fmt.Errorf("failed to reset: volume %[1]q resides on volume %[2]q, and therefore %[1]q cannot be wiped without wiping %[2]q",
					p.GetLabel(), ephemeralLabel)
			}
			continue
		}
		if p.GetWipe() {
			labels = append(labels, p.GetLabel())
		}
	}
	return labels, nil
}

// beginReset notifies Kubernetes of the shutdown and returns the phases that wipe the system disk or some of its partitions.
func (n *node) beginReset(r *machine.ResetRequest, labels []string) []phase {
	n.notifyShutdown(true)
	var list []phase
	if r.GetGraceful() {
		list = append(list, singleTaskPhase("drain", "cordonAndDrainNode", ignoreTaskError(n.drain)), singleTaskPhase("cleanup", "removeAllPods", ignoreTaskError(n.stopAllPods)))
	} else {
		list = append(list, singleTaskPhase("cleanup", "stopAllPods", ignoreTaskError(n.stopAllPods)))
	}

	list = append(list, singleTaskPhase("dbus", "stopDBus", noopTask))
	if r.GetGraceful() && n.isControlPlane() {
		list = append(list, singleTaskPhase("leave", "leaveEtcd", n.etcd.leaveAndWipe))
	}
	list = append(list, singleTaskPhase("preReset", "sendResetSignal", noopTask))
	kexec := len(labels) > 0
	list = append(list, n.stopPhases(kexec)...)
	list = append(list, singleTaskPhase("forceCleanup", "forceCleanup", n.briefDelayTask))

	if r.GetMode() != machine.ResetRequest_USER_DISKS {
		wipe := singleTaskPhase("reset", "resetSystemDisk", n.wipeSystemDiskTask(len(r.GetSystemPartitionsToWipe()) == 0))
		if len(labels) > 0 {
			wipe = singleTaskPhase("resetSpec", "resetSystemDiskSpec", n.wipePartitionsTask(labels))
		}
		list = append(list, wipe)
	}

	if len(r.GetUserDisksToWipe()) > 0 && r.GetMode() != machine.ResetRequest_SYSTEM_DISK {
		list = append(list, singleTaskPhase("resetUserDisks", "resetUserDisks", n.wipeUserDisksTask(r.GetUserDisksToWipe())))
	}
	if r.GetReboot() {
		return append(list, singleTaskPhase("reboot", "reboot", n.haltTask(rebootKind(kexec))))
	}
	return append(list, singleTaskPhase("shutdown", "shutdown", n.haltTask(haltPowerOff)))
}

// beginWipe waits for the wipe time and applies the ResetFails fault. After that error the node reboots with all its data.
func (n *node) beginWipe(ctx context.Context) error {
	if err := n.sleepOrErr(ctx, wipeTime); err != nil {
		return err
	}
	if n.machine.TakeFault(func(f *world.Faults) *int { return &f.ResetFails }) {
		return errors.New("failed to lock device: device or resource busy")
	}
	return nil
}

// wipeSystemDiskTask returns a task that wipes the system disks if wipeAll is set.
func (n *node) wipeSystemDiskTask(wipeAll bool) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := n.beginWipe(ctx); err != nil || n.installDisk() == nil || !wipeAll {
			return err
		}
		for _, d := range n.systemDisks() {
			d.Discard(0, d.SizeBytes)
		}
		n.etcd.handleDataLoss()
		return nil
	}
}

// wipePartitionsTask returns a task that wipes partitions. META stays, except for the encryption settings of a wiped STATE.
func (n *node) wipePartitionsTask(labels []string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := n.beginWipe(ctx); err != nil {
			return err
		}
		etcd := n.etcdVolumeLabel()
		for _, id := range labels {
			if err := n.wipeVolume(id); err != nil {
				return err
			}
		}
		if slices.Contains(labels, etcd) {
			n.etcd.handleDataLoss()
		}
		if slices.Contains(labels, stateLabel) && !slices.Contains(labels, "META") && n.metaValue(metaStateEncryption) != "" {
			return n.setMeta(metaStateEncryption, nil)
		}
		return nil
	}
}

func (n *node) wipeUserDisksTask(paths []string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, p := range paths {
			d := n.machine.Disk(strings.TrimPrefix(p, "/dev/"))
			if d == nil {
				return fmt.Errorf("reset user disk failed: device %s wasn't found", p)
			}
			d.Discard(0, d.SizeBytes)
		}
		return n.sleepOrErr(ctx, wipeTime)
	}
}

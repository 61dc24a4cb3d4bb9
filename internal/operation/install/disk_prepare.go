package install

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// What a previous owner left on a machine is cleared in two steps. Arrays, volumes and mounts release the disk before it is
// written; until then they can be started again. Systems on other disks that would boot first are hidden only after the new disk
// is written and verified, so an install that ends earlier leaves the other disks unchanged.

// releaseDisk stops the arrays, volumes and mounts that use the chosen disk.
func (o *Operations) releaseDisk(ctx context.Context, run *workflow.Run) error {
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}

	_, session, disk, err := o.connectAndFindDisk(ctx, run, s, state)
	if err != nil {
		return err
	}
	defer session.Close()

	// A question may have been open for days, so the disk may have changed. An earlier attempt's writer may also still be running.
	if change := verdict.DescribeDiskChange(state.Disk, disk); change != "" && !state.WriteStarted {
		return fleet.Errorf(fleet.Refused, "disk %s of server %s changed after it was selected: %s; nothing was written", disk.ID(), s.Name, change).
			WithCause(fleet.Cause{Code: fleet.CodeDiskHeld}).WithHint("something else is using it. To install on it anyway: %s", operation.RetryCommand(run))
	}

	stopped, err := session.ReleaseDisk(ctx, disk)
	if err != nil {
		return err
	}
	if len(stopped) > 0 {
		run.Log(ctx, "disk %s released: %s", disk.ID(), strings.Join(stopped, "; "))
	}
	return nil
}

// connectAndFindDisk connects to the rescue system and finds the chosen disk in fresh facts, because device names can change.
func (o *Operations) connectAndFindDisk(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) (facts fleet.Facts, session *rescue.Session, disk fleet.Disk, err error) {
	session, err = o.openPinnedRescue(ctx, run, s)
	if err != nil {
		return facts, nil, disk, err
	}
	facts, err = session.Facts(ctx)
	if err == nil {
		disk, err = o.findChosenDisk(run, s, state, facts)
	}
	if err != nil {
		session.Close()
		return facts, nil, disk, err
	}
	return facts, session, disk, nil
}

// findChosenDisk finds the chosen disk in facts. It refuses another machine, and a disk that has moved.
func (o *Operations) findChosenDisk(run *workflow.Run, s fleet.Server, state installState, facts fleet.Facts) (fleet.Disk, error) {
	if s.Facts.UUID != facts.UUID {
		return fleet.Disk{}, fleet.Errorf(fleet.Refused, "the machine at %s has UUID %s, but server %s has %s", s.Address(), facts.UUID, s.Name, s.Facts.UUID).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.RescueAddress()}).WithHint("check at Hetzner which server has this address, then boot the rescue system again: %s", operation.RetryCommand(run))
	}
	for _, d := range facts.Disks {
		if d.Name == state.Disk.Name && d.ID() == state.Disk.ID() && d.SizeBytes == state.Disk.SizeBytes {
			return d, nil
		}
	}
	return fleet.Disk{}, fleet.Errorf(fleet.Refused, "the selected disk %s is no longer at /dev/%s", state.Disk.ID(), state.Disk.Name).
		WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: facts.Disks}).WithHint("select it again: %s", operation.RetryCommand(run))
}

// resolveBootConflicts hides the systems that would boot instead of Talos, and fixes the firmware's boot order.
func (o *Operations) resolveBootConflicts(ctx context.Context, run *workflow.Run) error {
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	if len(state.BootConflicts) == 0 && state.Firmware != "uefi" {
		return nil
	}

	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	facts, session, disk, err := o.connectAndFindDisk(ctx, run, s, state)
	if err != nil {
		return err
	}
	defer session.Close()

	if err := hideBootConflicts(ctx, run, session, facts, disk, state.BootConflicts); err != nil {
		return err
	}
	order := rescue.PlanBootOrder(facts.UEFI, disk, s.Provider != fleet.Manual)
	if order == nil {
		return nil
	}

	// Some firmware refuses changes and uses its own order. That is no reason to stop.
	if err := session.SetBootOrder(ctx, order); err != nil {
		run.Warn(ctx, "%v", err)
		return nil
	}
	run.Warn(ctx, "changed the firmware boot order from %s to %s; to revert, run efibootmgr -o in the rescue system", strings.Join(facts.UEFI.Order, ","), strings.Join(order, ","))
	return nil
}

// hideBootConflicts hides the systems on other disks that would boot instead of Talos. It never touches the chosen disk, even if
// two disks look alike: an image's partitions have the same UUIDs wherever it is written.
func hideBootConflicts(ctx context.Context, run *workflow.Run, session *rescue.Session, facts fleet.Facts, chosen fleet.Disk, conflicts []verdict.BootConflict) error {
	facts.Disks = slices.DeleteFunc(slices.Clone(facts.Disks), func(d fleet.Disk) bool { return d.Name == chosen.Name })
	for _, conflict := range conflicts {
		done, err := session.HideBootConflict(ctx, facts, conflict)
		switch {
		case err != nil && conflict.Unreadable: // the firmware is unlikely to read it either
			run.Warn(ctx, "%v", err)
		case err != nil:
			return err
		case done != "":
			run.Warn(ctx, "%s: %s", conflict.Text, done)
		}
	}
	return nil
}

// recordInstalled records what was written to which disk, which the wipe-ours policy relies on. For a Talos that installs itself
// (BootKexec), the config names that disk from now on.
func (o *Operations) recordInstalled(ctx context.Context, s fleet.Server, disk fleet.Disk, boot fleet.BootMethod) error {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	return o.Store.SetInstalled(ctx, s.ID, fleet.InstallRecord{
		Disk: disk.ID(), Serial: disk.Serial, ClusterID: c.ID, Cluster: c.Name, At: o.Now(), Boot: boot,
		Selector: s.Facts.DiskSelector(s.InstallDisk()),
	})
}

// reportHardwareChanges audits and logs how the machine differs from its last facts, and warns about a wrong clock.
func (o *Operations) reportHardwareChanges(ctx context.Context, run *workflow.Run, s fleet.Server, facts fleet.Facts) error {
	changes, err := o.auditHardwareChanges(ctx, run.Operation().Actor, s, facts)
	for _, c := range changes {
		run.Warn(ctx, "%s", c.Text)
	}
	if err != nil {
		return err
	}
	if off := facts.ClockOffset; off.Abs() > maxClockOffset {
		run.Warn(ctx, "its clock is off by %s: certificates may appear expired or not yet valid", off.Round(time.Second))
	}
	return nil
}

// auditHardwareChanges writes an event for each difference from the machine's last facts.
func (o *Operations) auditHardwareChanges(ctx context.Context, actor string, s fleet.Server, facts fleet.Facts) ([]fleet.HardwareChange, error) {
	changes := fleet.CompareFacts(s.Facts, facts)
	for _, c := range changes {
		if err := o.Audit(ctx, actor, "server.changed", "server", s.ID, c.Component+": "+c.Text); err != nil {
			return changes, err
		}
	}
	return changes, nil
}

// maxClockOffset is how far a machine's clock may be off without a warning.
const maxClockOffset = 30 * time.Second

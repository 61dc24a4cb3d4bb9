package install

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// rescueStepTimeout limits a step that reads a machine's facts, which a failing disk can delay.
const rescueStepTimeout = 5 * time.Minute

// readFacts reads the machine's hardware facts from the rescue system and stores them.
func (o *Operations) readFacts(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}

	if boot.MaintenanceFingerprint != "" {
		return o.readMaintenanceFacts(ctx, run, s, boot.MaintenanceFingerprint)
	}
	session, err := o.openPinnedRescue(ctx, run, s)
	if err != nil {
		return err
	}
	defer session.Close()

	if err := o.waitForEarlierWrite(ctx, session, s); err != nil {
		return err
	}
	facts, err := session.Facts(ctx)
	if err != nil {
		return err
	}

	if err := o.waitForDiskIDs(run, s, facts); err != nil {
		return err
	}
	facts.At = o.Now()
	if facts.Image, err = providerImageName(ctx, s, driver, facts); err != nil {
		return err
	}

	if err := o.reportHardwareChanges(ctx, run, s, facts); err != nil {
		return err
	}
	o.warnIfBoardChanged(ctx, run, s, facts)
	for _, d := range facts.Disks {
		if d.Unresponsive {
			run.Warn(ctx, "disk %s does not respond: ask Hetzner to replace it (serial number %s)", fleet.DescribeDisks([]fleet.Disk{d}), d.Serial)
		}
	}
	run.Log(ctx, "%s %s, %s, %d cores, %d GB memory, UUID %s", facts.Manufacturer, facts.Product, facts.Firmware, facts.Cores, fleet.RoundToGiB(facts.MemoryBytes), facts.UUID)
	run.Log(ctx, "disks: %s", fleet.DescribeDisks(facts.Disks))
	return o.Store.SetFacts(ctx, s.ID, facts)
}

// providerImageName asks the provider which image it installed on the server, if a disk has an unused system. If the provider
// cannot say, a person is asked about the disk later.
func providerImageName(ctx context.Context, s fleet.Server, driver provider.Driver, facts fleet.Facts) (string, error) {
	unused := func(p fleet.Partition) bool { return p.System != nil && p.System.SignOfUse == "" }
	if !slices.ContainsFunc(facts.Disks, func(d fleet.Disk) bool { return slices.ContainsFunc(d.Partitions, unused) }) {
		return "", nil
	}
	listed, err := driver.Server(ctx, s.ProviderID)
	switch fleet.KindOf(err) {
	case fleet.NotFound, fleet.Forbidden, fleet.Unauthorized, fleet.Invalid, fleet.Refused:
		return "", nil
	}
	return listed.Image, err
}

// waitForEarlierWrite waits for a write that an earlier attempt started in the same rescue system. Facts read during a write
// would be outdated at once.
func (o *Operations) waitForEarlierWrite(ctx context.Context, session *rescue.Session, s fleet.Server) error {
	status, err := session.WriteStatus(ctx)
	if err != nil || !status.Running {
		return err
	}
	return o.WaitAtMost("an earlier attempt to finish writing ("+status.String()+")", writePollInterval, writeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeDiskHeld}).
		WithHint("log in to the rescue system (%s) and check /run/talos-manager/log", fleet.Command("server ssh", s.Ref()))
}

// diskDiscoveryTimeout is how long disks may take to identify themselves. Some show their WWN only a while after the boot (seen
// by the Cluster API provider, which waits 30 s).
const diskDiscoveryTimeout = time.Minute

// waitForDiskIDs waits while a disk has no ID yet or the install disk is missing.
func (o *Operations) waitForDiskIDs(run *workflow.Run, s fleet.Server, facts fleet.Facts) error {
	if o.Now().Sub(run.StepStarted()) > o.Paced(diskDiscoveryTimeout) {
		return nil
	}
	_, err := fleet.ChooseDisk(s.Ref(), s.Assignment.InstallDisk, facts.Disks)
	missing := s.Assignment.InstallDisk != "" && err != nil
	for _, d := range facts.Disks {
		missing = missing || d.ID() == ""
	}
	if missing {
		return o.Wait("the disks to be identified", 3*time.Second)
	}
	return nil
}

package install

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// longFacts is how long a machine may take to say what it is: a disk that fails keeps it waiting.
const longFacts = 5 * time.Minute

// readFacts asks the rescue system what the machine is.
func (o *Operations) readFacts(ctx context.Context, run *workflow.Run) error {
	s, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return err
	}

	if b.Maintenance != "" {
		return o.readMaintenance(ctx, run, s, b.Maintenance)
	}
	session, err := o.session(ctx, run, s)
	if err != nil {
		return err
	}
	defer session.Close()

	if err := o.undisturbed(ctx, session, s); err != nil {
		return err
	}
	facts, err := session.Facts(ctx)
	if err != nil {
		return err
	}

	if err := o.knowDisks(run, s, facts); err != nil {
		return err
	}
	facts.At = o.Now()
	if facts.Image, err = providedImage(ctx, s, driver, facts); err != nil {
		return err
	}

	if err := o.tellChanges(ctx, run, s, facts); err != nil {
		return err
	}
	o.tellBoard(ctx, run, s, facts)
	for _, d := range facts.Disks {
		if d.Unresponsive {
			run.Warn(ctx, "disk %s does not answer: ask Hetzner to exchange it (serial number %s)", fleet.DescribeDisks([]fleet.Disk{d}), d.Serial)
		}
	}
	run.Log(ctx, "%s %s, %s, %d cores, %d GB memory, UUID %s", facts.Manufacturer, facts.Product, facts.Firmware, facts.Cores, fleet.RoundToGiB(facts.MemoryBytes), facts.UUID)
	run.Log(ctx, "disks: %s", fleet.DescribeDisks(facts.Disks))
	return o.Store.SetFacts(ctx, s.ID, facts)
}

// providedImage asks the provider which image it put on a server, if it matters: if a disk has a system that nobody has
// worked with. Where it cannot say, a person is asked about the disk.
func providedImage(ctx context.Context, s fleet.Server, driver provider.Driver, facts fleet.Facts) (string, error) {
	unused := func(p fleet.Partition) bool { return p.System != nil && p.System.SignOfUse == "" }
	if !slices.ContainsFunc(facts.Disks, func(d fleet.Disk) bool { return slices.ContainsFunc(d.Partitions, unused) }) {
		return "", nil
	}
	at, err := driver.Server(ctx, s.ProviderID)
	switch fleet.KindOf(err) {
	case fleet.NotFound, fleet.Forbidden, fleet.Unauthorized, fleet.Invalid, fleet.Refused:
		return "", nil
	}
	return at.Image, err
}

// undisturbed waits for the end of what an earlier attempt started in the same rescue system: what a disk holds while it is
// written is not what it will hold.
func (o *Operations) undisturbed(ctx context.Context, session *rescue.Session, s fleet.Server) error {
	status, err := session.WriteStatus(ctx)
	if err != nil || !status.Running {
		return err
	}
	return workflow.Wait("the write of an earlier attempt to end ("+status.String()+")", o.Paced(writeLook)).Within(o.Paced(writeGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeDiskHeld}).
		WithHint("log in to the rescue system (%s) and look at /run/talos-manager/log", fleet.Command("server ssh", s.Name))
}

// lateNames is how long disks have to say what they are: some show their WWN only a while after the boot (seen by the
// Cluster API provider, which waits for 30 s).
const lateNames = time.Minute

// knowDisks waits for a disk that has no name yet, or for the one that is to be installed on.
func (o *Operations) knowDisks(run *workflow.Run, s fleet.Server, facts fleet.Facts) error {
	if o.Now().Sub(run.StepStarted()) > o.Paced(lateNames) {
		return nil
	}
	_, err := fleet.ChooseDisk(s.Name, s.Assignment.InstallDisk, facts.Disks)
	missing := s.Assignment.InstallDisk != "" && err != nil
	for _, d := range facts.Disks {
		missing = missing || d.ID() == ""
	}
	if missing {
		return workflow.Wait("the disks to say what they are", o.Paced(3*time.Second))
	}
	return nil
}

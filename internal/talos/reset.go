package talos

import (
	"context"
	"slices"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// OtherDisks lists the disks of a node but for the one that it is on.
func (n *Node) OtherDisks(ctx context.Context) ([]fleet.Disk, error) {
	system, err := safe.StateGetByID[*block.SystemDisk](ctx, n.c.COSI, block.SystemDiskID)
	if err != nil {
		return nil, n.fail("find the system disk", err)
	}
	facts, err := n.Facts(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(facts.Disks, func(d fleet.Disk) bool { return d.Name == system.TypedSpec().DiskID }), nil
}

// Wipe is what a reset deletes.
type Wipe struct {
	Volumes []string // by name
	Whole   bool     // the whole system disk instead: Talos switches the server off, which does not boot from it any more
	Disks   []string // other disks, by their names in this boot: /dev/sdb
	// Leaves has a control plane leave etcd first. If it cannot, Talos reboots without having deleted anything.
	Leaves bool
}

// WholeDisks returns the disks that are wiped as a whole. With its system disk, Talos wipes every disk that has one of its own volumes.
// Source: talos pkg/machinery/resources/block/block.go, GetSystemDiskPaths.
func (w Wipe) WholeDisks(all []Volume) []string {
	disks := slices.Clone(w.Disks)
	for _, v := range all {
		if w.Whole && IsSystemVolume(v.Name) && !slices.Contains(disks, v.Disk) {
			disks = append(disks, v.Disk)
		}
	}
	return disks
}

// Deleted returns the names of the volumes that are deleted, by name or with their disk.
func (w Wipe) Deleted(all []Volume) (names []string) {
	disks := w.WholeDisks(all)
	for _, v := range all {
		if slices.Contains(w.Volumes, v.Name) || slices.Contains(disks, v.Disk) {
			names = append(names, v.Name)
		}
	}
	return names
}

// Reset deletes data of a node, and reboots it. It answers before anything is done.
func (n *Node) Reset(ctx context.Context, w Wipe) error {
	in := &machine.ResetRequest{Graceful: w.Leaves, Reboot: !w.Whole, UserDisksToWipe: w.Disks, Mode: machine.ResetRequest_ALL}
	if !w.Whole && len(w.Volumes) == 0 {
		in.Mode = machine.ResetRequest_USER_DISKS // no volume would be all of them
	}

	// Talos wipes them in this order. With STATE last, a node that has lost its machine config was not cut off before the others.
	names := slices.Clone(w.Volumes)
	if i := slices.Index(names, constants.StatePartitionLabel); i >= 0 {
		names = append(slices.Delete(names, i, i+1), constants.StatePartitionLabel)
	}
	for _, name := range names {
		in.SystemPartitionsToWipe = append(in.SystemPartitionsToWipe, &machine.ResetPartitionSpec{Label: name, Wipe: true})
	}
	return n.reset(ctx, "reset", in)
}

func (n *Node) reset(ctx context.Context, what string, in *machine.ResetRequest) error {
	err := n.c.ResetGeneric(ctx, in)
	if Answered(err) { // it has looked at its volumes, and will say the same next time
		return fleet.Errorf(fleet.Refused, "%w", &failed{what, n.Address, err})
	}
	return n.fail(what, err)
}

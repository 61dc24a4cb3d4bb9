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

// NonSystemDisks lists all disks of the node except the system disk.
func (n *Node) NonSystemDisks(ctx context.Context) ([]fleet.Disk, error) {
	system, err := safe.StateGetByID[*block.SystemDisk](ctx, n.c.COSI, block.SystemDiskID)
	if err != nil {
		return nil, n.wrapError("find the system disk", err)
	}
	facts, err := n.Facts(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(facts.Disks, func(d fleet.Disk) bool { return d.Name == system.TypedSpec().DiskID }), nil
}

// ResetOptions selects what Reset deletes.
type ResetOptions struct {
	Volumes    []string // by name
	SystemDisk bool     // wipe the whole system disk instead; Talos then powers the server off
	Disks      []string // other disks, by their names in this boot: /dev/sdb
	// LeaveEtcd makes a control plane leave etcd first. If that fails, Talos reboots without deleting anything.
	LeaveEtcd bool
}

// WipedDisks returns the disks that are wiped as a whole. With its system disk, Talos wipes every disk that has one of its own
// volumes. Source: talos pkg/machinery/resources/block/block.go, GetSystemDiskPaths.
func (o ResetOptions) WipedDisks(all []Volume) []string {
	disks := slices.Clone(o.Disks)
	for _, v := range all {
		if o.SystemDisk && IsSystemVolume(v.Name) && !slices.Contains(disks, v.Disk) {
			disks = append(disks, v.Disk)
		}
	}
	return disks
}

// DeletedVolumes returns the names of the volumes that are deleted, by name or with their disk.
func (o ResetOptions) DeletedVolumes(all []Volume) (names []string) {
	disks := o.WipedDisks(all)
	for _, v := range all {
		if slices.Contains(o.Volumes, v.Name) || slices.Contains(disks, v.Disk) {
			names = append(names, v.Name)
		}
	}
	return names
}

// Reset deletes the selected data and reboots the node. It returns before anything has been deleted.
func (n *Node) Reset(ctx context.Context, opts ResetOptions) error {
	req := &machine.ResetRequest{Graceful: opts.LeaveEtcd, Reboot: !opts.SystemDisk, UserDisksToWipe: opts.Disks, Mode: machine.ResetRequest_ALL}
	if !opts.SystemDisk && len(opts.Volumes) == 0 {
		req.Mode = machine.ResetRequest_USER_DISKS // an empty volume list would mean all volumes
	}

	// Talos wipes volumes in this order. With STATE last, a missing machine config proves that the other volumes were wiped too.
	names := slices.Clone(opts.Volumes)
	if i := slices.Index(names, constants.StatePartitionLabel); i >= 0 {
		names = append(slices.Delete(names, i, i+1), constants.StatePartitionLabel)
	}
	for _, name := range names {
		req.SystemPartitionsToWipe = append(req.SystemPartitionsToWipe, &machine.ResetPartitionSpec{Label: name, Wipe: true})
	}
	return n.sendReset(ctx, "reset", req)
}

func (n *Node) sendReset(ctx context.Context, action string, req *machine.ResetRequest) error {
	err := n.c.ResetGeneric(ctx, req)
	if IsRejectedByNode(err) { // it has checked its volumes, so a retry would fail too
		return fleet.Errorf(fleet.Refused, "%w", &callError{action, n.Address, err})
	}
	return n.wrapError(action, err)
}

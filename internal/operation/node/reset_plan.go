package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// wipePlan lists a node's volumes and disks, and which of them a reset, leave or replacement deletes.
type wipePlan struct {
	talos.ResetOptions
	volumes    []talos.Volume
	otherDisks []fleet.Disk // besides the system disk; read only if one of them is wiped
}

// planWipe reads a node's volumes and selects the ones to delete. The default is the system volumes.
func (o *Operations) planWipe(ctx context.Context, req operation.Request) (p wipePlan, err error) {
	options, _ := req.Options.(verb.ResetOptions)
	p.SystemDisk = options.WholeDisk
	err = o.WithNode(ctx, req.Server, func(ctx context.Context, node *talos.Node) (err error) {
		if p.volumes, err = node.Volumes(ctx); err == nil && (options.Disks != "" || len(p.WipedDisks(p.volumes)) > 1) {
			p.otherDisks, err = node.NonSystemDisks(ctx)
		}
		return err
	})
	if err != nil {
		return p, err
	}

	if p.Disks, err = resolveDisks(req.Server, options.DiskNames(), p.otherDisks); err != nil {
		return p, err
	}
	if !p.SystemDisk {
		if p.Volumes, err = resolveVolumes(req.Server, options.VolumeNames(), p.volumes); err != nil {
			return p, err
		}
	}
	return p, p.check(req)
}

// resolveVolumes checks the named volumes against all. If none is named, it returns the system volumes.
func resolveVolumes(s fleet.Server, named []string, all []talos.Volume) ([]string, error) {
	available := lists.Map(all, func(v talos.Volume) string { return v.Name })
	switch {
	case len(named) == 0:
		return slices.DeleteFunc(available, func(name string) bool { return !talos.IsSystemVolume(name) }), nil
	case len(named) == 1 && named[0] == "none":
		return nil, nil
	}

	for _, name := range named {
		if !slices.Contains(available, name) {
			return nil, fleet.Errorf(fleet.Invalid, "node %s has no separate volume %q", s.Hostname(), name).WithHint("it has %s", strings.Join(available, ", "))
		}
	}
	return named, nil
}

// resolveDisks maps stable disk IDs to the device paths of the current boot.
func resolveDisks(s fleet.Server, named []string, all []fleet.Disk) (paths []string, err error) {
	for _, id := range named {
		found := slices.DeleteFunc(slices.Clone(all), func(d fleet.Disk) bool { return !d.MatchesID(id) })
		if len(found) == 0 {
			ids := lists.Map(all, fleet.Disk.ID)
			return nil, fleet.Errorf(fleet.Invalid, "server %s has no other disk %q", s.Name, id).WithHint("besides its system disk, it has: %s", strings.Join(ids, ", "))
		}
		if len(found) > 1 {
			return nil, fleet.Errorf(fleet.Refused, "server %s has %d disks with the same name %s: the name is ambiguous", s.Name, len(found), id).
				WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: found}).
				WithHint("they are %s. Wipe one of them from the rescue system: %s", fleet.DescribeDisks(found), fleet.Command("server rescue", s.Ref()))
		}
		paths = append(paths, "/dev/"+found[0].Name)
	}
	return paths, nil
}

// check refuses a plan that deletes nothing, or that would lose data which the request does not name.
func (p wipePlan) check(req operation.Request) error {
	s := req.Server
	if !p.SystemDisk && len(p.Volumes)+len(p.Disks) == 0 {
		return fleet.Errorf(fleet.Invalid, "nothing is selected for deletion on %s", s.Name).WithHint("specify volumes or a disk: --volumes EPHEMERAL, --disks serial:NUMBER")
	}

	for _, d := range p.wipedOtherDisks() {
		i := slices.IndexFunc(d.Partitions, func(partition fleet.Partition) bool { return !talos.IsSystemVolume(partition.Label) })
		if i >= 0 && !slices.Contains(p.Disks, "/dev/"+d.Name) {
			return fleet.Errorf(fleet.Refused, "Talos on %s would also wipe disk %s, which holds a system volume as well as %s", s.Name, d.Name, d.Partitions[i].Name).
				WithHint("to keep that partition, omit --whole-disk. To wipe it, specify its disk: --disks %s", d.ID())
		}
	}

	deleted := p.DeletedVolumes(p.volumes)
	locked := lockedOutVolumes(deleted, p.volumes)
	if len(locked) == 0 {
		return nil
	}
	refused := fleet.Errorf(fleet.Refused, "volume %s of node %s cannot be unlocked without STATE, which holds its key", locked[0], s.Hostname())
	reset := fleet.Command("server reset", s.Ref(), "--volumes="+strings.Join(append(deleted, locked...), ","))
	if req.Kind == verb.Reset.Kind {
		return refused.WithHint("copy what you need from it, and delete both: %s", reset)
	}
	return refused.WithHint("copy what you need from it, and delete both: %s. Then: %s", reset, fleet.UnassignCommand(s.Ref()))
}

// lockedOutVolumes returns the volumes that are not in deleted but can never be opened again, because their key is on a deleted STATE.
func lockedOutVolumes(deleted []string, all []talos.Volume) (names []string) {
	for _, v := range all {
		if v.LockedToState && slices.Contains(deleted, stateVolume) && !slices.Contains(deleted, v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}

// wipedOtherDisks returns the disks that are wiped besides the system disk.
func (p wipePlan) wipedOtherDisks() []fleet.Disk {
	wiped := p.WipedDisks(p.volumes)
	return slices.DeleteFunc(slices.Clone(p.otherDisks), func(d fleet.Disk) bool { return !slices.Contains(wiped, "/dev/"+d.Name) })
}

// String describes in sentences what is deleted and what stays.
func (p wipePlan) String() string {
	var deletedNames, keptNames, disks []string
	deleted := p.DeletedVolumes(p.volumes)
	for _, v := range p.volumes {
		name := v.Name
		if v.Size != "" {
			name += " (" + v.Size + ")"
		}
		if slices.Contains(deleted, v.Name) {
			deletedNames = append(deletedNames, name)
		} else {
			keptNames = append(keptNames, name)
		}
	}
	for _, d := range p.wipedOtherDisks() {
		disks = append(disks, "/dev/"+d.Name)
	}

	var text []string
	switch {
	case p.SystemDisk:
		text = append(text, fmt.Sprintf("Talos wipes its whole disk, including itself: %s. The server can no longer boot from it.", strings.Join(deletedNames, ", ")))
	case len(deletedNames) > 0:
		text = append(text, "Talos deletes "+strings.Join(deletedNames, ", ")+".")
	}
	if len(disks) > 0 {
		text = append(text, "It wipes the disks "+strings.Join(disks, ", ")+".")
	}
	if len(keptNames) > 0 {
		text = append(text, "These volumes are kept: "+strings.Join(keptNames, ", ")+".")
	}
	return strings.Join(text, " ")
}

// willLeaveEtcd reports whether the request's server gives up its etcd membership. If the node keeps its machine config, that
// depends on which volume holds the etcd data.
func (o *Operations) willLeaveEtcd(ctx context.Context, req operation.Request) (bool, error) {
	if options, ok := req.Options.(verb.ResetOptions); ok && !options.DeletesConfig() && operation.HasVote(req) {
		p, err := o.planWipe(ctx, req)
		return err == nil && includesEtcdVolume(p.DeletedVolumes(p.volumes), p.volumes), err
	}
	leaver, ok := req.Options.(interface{ LeavesEtcd() bool })
	return ok && leaver.LeavesEtcd(), nil
}

// CheckWipeable returns why a node's default wipe is known to fail.
func (o *Operations) CheckWipeable(ctx context.Context, c fleet.Cluster, s fleet.Server) error {
	_, err := o.planWipe(ctx, operation.Request{Server: s, Cluster: c})
	return err
}

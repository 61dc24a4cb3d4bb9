package talosnode

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config/config"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// provisionDeclared makes the partitions that the config declares beside STATE and EPHEMERAL. As in Talos, a volume that finds no disk
// or no room is missing, and the node boots without it.
func (n *node) provisionDeclared(system *world.Disk) {
	for _, v := range resources.Declared(n.config()) {
		d := n.machine.Disk(trimDev(v.Device))
		if v.Device == "" {
			d = n.selectDisk(v.Provisioning, system)
		}
		if d == nil {
			continue
		}
		made, err := world.EnsurePartition(d, v.Label, v.Size)
		if made && err == nil {
			err = world.WriteFile(d, v.Label, plainFile, []byte("xfs"))
		}
		if err != nil {
			n.kernel("volume %s: %v", v.ID, err)
		}
	}
}

// selectDisk returns the first disk that a volume's selector matches, or else the system disk.
func (n *node) selectDisk(p config.VolumeProvisioningConfig, system *world.Disk) *world.Disk {
	match, ok := p.DiskSelector().Get()
	if !ok || match.IsZero() {
		return system
	}
	for _, d := range n.machine.Disks {
		yes, err := match.EvalBool(celenv.DiskLocator(), map[string]any{"disk": diskSpec(d), "system_disk": d == system})
		if err == nil && yes {
			return d
		}
	}
	return system
}

// etcdVolume returns the label of the partition that has the data of etcd.
func (n *node) etcdVolume() string {
	if n.holder(etcdLabel) != nil {
		return etcdLabel
	}
	return ephemeral
}

// locate returns the disk and the partition label of a volume. Only partitions of machine.disks have another label than their id.
func (n *node) locate(id string) (*world.Disk, string) {
	for _, v := range resources.Declared(n.config()) {
		if v.ID == id && v.Device != "" {
			return n.machine.Disk(trimDev(v.Device)), v.Label
		}
	}
	return n.holder(id), id
}

// systemDisks returns the disks that a reset without volumes wipes: each one that holds a volume of Talos itself. Source: talos
// pkg/machinery/resources/block/block.go, GetSystemDiskPaths.
func (n *node) systemDisks() []*world.Disk {
	all := []*world.Disk{n.disk(), n.holder(ephemeral), n.holder(etcdLabel)}
	return slices.DeleteFunc(all, func(d *world.Disk) bool { return d == nil })
}

package emulated

import (
	"context"
	"embed"
	"fmt"
)

// Layout is a kind of existing data to put on disks before a test. The script of the same name in furnish/ defines it.
type Layout string

// RAID1 and LVM span several disks; the other layouts take one.
const (
	Ext4  Layout = "ext4"  // a partition with a file system "family"
	RAID1 Layout = "raid1" // arrays md0 (swap) and md1 (ext4 "root"), running
	LVM   Layout = "lvm"   // volume group vg0, its volume root active
	LUKS  Layout = "luks"  // an encrypted partition "vault", open as "secret"
	ZFS   Layout = "zfs"   // a member of the pool "tank"
	Ceph  Layout = "ceph"  // an OSD
	Talos Layout = "talos" // node "old-1" of cluster "old"
	ESP   Layout = "esp"   // a dummy boot loader; with UEFI also a first boot entry "debian" for it
)

//go:embed furnish/*.sh
var layoutScripts embed.FS

// PrepareDisks puts a layout on the disks with the given indexes in Options.Disks. It needs a running rescue system and takes a
// second or two.
func (m *Machine) PrepareDisks(ctx context.Context, layout Layout, disks ...int) error {
	script, err := layoutScripts.ReadFile("furnish/" + string(layout) + ".sh")
	if err != nil {
		return err
	}
	// Find disks by serial number, because the kernel chooses their names.
	prologue := "set -e\ndevices=()\nfor serial; do device=$(lsblk -ndpro NAME,SERIAL | sed -n \"s/ $serial\\$//p\"); [ -b \"$device\" ]; devices+=(\"$device\"); done\nset -- \"${devices[@]}\"\n"
	// udev learns of a write when the device is closed, and may probe a disk long after a tool has exited. lsblk reports udev's
	// view, so wait for udev.
	epilogue := "\nlsblk -nrpo NAME \"${devices[@]}\" | sort -u | xargs udevadm trigger --action=change --settle\n"
	var serials []string
	for _, i := range disks {
		serials = append(serials, m.options.Disks[i].Serial)
	}
	if out, err := m.Run(ctx, prologue+string(script)+epilogue, serials...); err != nil {
		return fmt.Errorf("furnish disks %v as %s: %w: %s", disks, layout, err, out)
	}
	return nil
}

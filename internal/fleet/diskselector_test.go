package fleet

import "testing"

func TestDisksGetASelectorThatTalosCanEvaluate(t *testing.T) {
	const link = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_1"
	facts := Facts{Disks: []Disk{
		{Name: "sda", Serial: "1", Link: SerialLink([]string{"/dev/disk/by-id/scsi-SQEMU_QEMU_HARDDISK_1", link})},
		{Name: "sdb", Serial: "sata", WWID: "naa.1"},
		{Name: "sdc", Serial: "twin", WWID: "naa.0", Link: "/dev/disk/by-id/ata-twin"},
		{Name: "sdd", Serial: "no-udev", WWID: "naa.0"},
		{Name: "vda", Serial: "virtio-blk"},
	}}
	for id, want := range map[string]string{
		"serial:1": link, "serial:sata": "naa.1", "serial:twin": "/dev/disk/by-id/ata-twin", "serial:no-udev": "/dev/sdd",
		"naa.1": "", "serial:virtio-blk": "", "": "",
	} {
		if got := facts.DiskSelector(id); got != want {
			t.Errorf("%s: %q, want %q", id, got, want)
		}
	}
}

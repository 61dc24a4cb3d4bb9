package machineconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func volumePatch(kind, name, match, sizes string) string {
	return fmt.Sprintf("---\napiVersion: v1alpha1\nkind: %sVolumeConfig\nname: %s\nprovisioning: {diskSelector: {match: '%s'}, %s}\n", kind, name, match, sizes)
}

func wholeDiskPatch(name, match string) string {
	return volumePatch("User", name, match, "") + "volumeType: disk\n"
}

func machineDiskPatch(device string) string {
	return "---\nmachine: {disks: [{device: " + device + ", partitions: [{mountpoint: /var/mnt/a}]}]}\n"
}

// runningNode returns a running node with the given partitions. "0:EPHEMERAL:70" is a partition of 70 GiB on the first disk.
func runningNode(n Node, partitions ...string) Node {
	disks := append([]fleet.Disk(nil), n.Disks...)
	for _, text := range append([]string{"0:META:2"}, partitions...) {
		var i int
		var p fleet.Partition
		_, _ = fmt.Sscan(strings.ReplaceAll(text, ":", " "), &i, &p.Label, &p.SizeBytes)
		p.Number, p.SizeBytes = len(disks[i].Partitions)+1, p.SizeBytes*gib
		disks[i].Partitions, disks[i].Signatures = append(disks[i].Partitions, p), []string{"gpt"}
	}
	n.Joined, n.Observed = true, &fleet.Observed{Disks: disks}
	return n
}

func TestVolumesAreJudgedByTheDisksOfTheirServer(t *testing.T) {
	nvme := func(name, wwid string) fleet.Disk {
		return fleet.Disk{Name: name, WWID: wwid, Model: "SAMSUNG", Transport: "nvme", SizeBytes: 480 * gib}
	}
	var (
		unknown = Node{}
		cloud   = Node{Disks: []fleet.Disk{{Name: "sda", Transport: "scsi", SizeBytes: 76 * gib}}}
		metal   = Node{Disks: []fleet.Disk{nvme("nvme0n1", "eui.002538b321c5527c"), nvme("nvme1n1", "eui.2")}}
		open    = Node{Disks: []fleet.Disk{nvme("nvme0n1", "eui.1"), nvme("nvme1n1", "eui.2")}} // no install disk chosen

		small  = volumePatch("", "EPHEMERAL", "system_disk", "maxSize: 40GiB")
		data   = volumePatch("User", "data", "system_disk", "minSize: 20GiB, maxSize: 20GiB")
		second = `disk.wwid == "eui.2"`
		raid   = "---\napiVersion: v1alpha1\nkind: RAIDArrayConfig\nname: a\nlevel: raid1\nprovisioning: {volumeSelector: {match: '" + second + "'}}\n"
	)
	const full = "warning: UserVolumeConfig data is never created: EPHEMERAL is created first and fills the system disk"
	for _, c := range []struct {
		why   string
		node  Node
		patch string
		want  string // a substring of each finding, in order, separated by |
	}{
		{"EPHEMERAL has all room", unknown, data, full},
		{"on a node, too", runningNode(cloud, "0:EPHEMERAL:74"), data, full},
		{"the selector implies the system disk", unknown, volumePatch("Swap", "a", "system_disk && !disk.rotational", "maxSize: 1GiB"), "and fills"},
		{"EPHEMERAL has a size", cloud, small + data, ""},
		{"EPHEMERAL leaves a share", cloud, volumePatch("", "EPHEMERAL", "system_disk", "maxSize: 50%") + data, ""},
		{"EPHEMERAL leaves too little", cloud, volumePatch("", "EPHEMERAL", "system_disk", "maxSize: -10GiB") + data, "the other volumes on the system disk leave less"},
		{"its size is beyond the disk", cloud, volumePatch("", "EPHEMERAL", "system_disk", "maxSize: 100GiB") + data, "smaller than its maxSize"},
		{"EPHEMERAL is elsewhere", metal, volumePatch("", "EPHEMERAL", second, "") + data, ""},
		{"EPHEMERAL may be elsewhere", unknown, volumePatch("", "EPHEMERAL", second, "") + data, ""},
		{"the size came after the partition", runningNode(cloud, "0:EPHEMERAL:74"), small + data, "EPHEMERAL was created without its maxSize"},
		{"the node was reset since", runningNode(cloud, "0:EPHEMERAL:40"), small + data, ""},
		{"the volume exists", runningNode(cloud, "0:EPHEMERAL:54", "0:u-data:20"), data, ""},
		{"the disk is too small, and full", cloud, volumePatch("Raw", "a", "system_disk", "minSize: 96GiB"), "it needs 96 GiB (minSize), and no matching disk|and fills"},
		{"two do not fit together", cloud, small + data + volumePatch("Raw", "b", "system_disk", "minSize: 21GiB"), "RawVolumeConfig b is never created: it needs 21 GiB"},
		{"the first takes all", metal, volumePatch("User", "a", second, "minSize: 1GiB") + volumePatch("User", "b", second, "minSize: 1GiB"), "UserVolumeConfig a is created first"},
		{"no second disk", cloud, volumePatch("User", "a", "!system_disk", "minSize: 1GiB"), "warning: UserVolumeConfig a is never created: no disk on the server matches"},
		{"no facts", unknown, volumePatch("User", "a", "!system_disk", "minSize: 9TiB"), ""},
		{"a field that we do not know", metal, volumePatch("User", "a", `disk.bus_path == "x"`, "minSize: 1GiB"), ""},
		{"a field that Talos reads differently", cloud, small + volumePatch("User", "a", `disk.transport == "virtio"`, "minSize: 1GiB"), ""},
		{"a known field decides", metal, volumePatch("User", "a", `disk.bus_path == "x" && disk.rotational`, "minSize: 1GiB"), "no disk on the server matches"},
		{"the selector fails", metal, volumePatch("User", "a", "int(disk.model) > 1", "minSize: 1GiB"), "its disk selector fails"},
		{"a failed volume holds back the next", metal, data + volumePatch("Raw", "b", second, "minSize: 1GiB"), full + "|Talos creates it after UserVolumeConfig data"},
		{"any install disk leaves the other", open, volumePatch("User", "a", "!system_disk", "minSize: 400GiB"), ""},
		{"no install disk leaves that much", open, volumePatch("User", "a", "!system_disk", "minSize: 500GiB"), "it needs 500 GiB"},

		{"a whole disk", metal, wholeDiskPatch("a", second), ""},
		{"a whole disk by system_disk", unknown, wholeDiskPatch("a", "!system_disk"), "cannot evaluate system_disk"},
		{"the whole system disk", cloud, wholeDiskPatch("a", "disk.size > 1u"), "matches the system disk"},
		{"several whole disks", metal, wholeDiskPatch("a", `disk.transport == "nvme"`), "several disks match"},
		{"a whole disk twice", metal, wholeDiskPatch("a", second) + wholeDiskPatch("b", second), "UserVolumeConfig a selects the same one"},
		{"a whole disk with a partition", metal, wholeDiskPatch("a", second) + volumePatch("Raw", "b", second, "maxSize: 1GiB"), "RawVolumeConfig b selects the same one"},

		{"EPHEMERAL has no disk", cloud, volumePatch("", "EPHEMERAL", second, ""), "refused: EPHEMERAL cannot be created"},
		{"EPHEMERAL is too large", cloud, volumePatch("", "EPHEMERAL", "system_disk", "minSize: 100GiB"), "refused: EPHEMERAL cannot be created"},
		{"a node has it until a reset", runningNode(cloud, "0:EPHEMERAL:74"), volumePatch("", "EPHEMERAL", second, ""), "warning: EPHEMERAL cannot be created"},
		{"EPHEMERAL on an array", cloud, volumePatch("", "EPHEMERAL", `disk.dev_path == "/dev/md0"`, ""), ""},
		{"ETCD takes all", unknown, volumePatch("", "ETCD", "system_disk", "minSize: 8GiB"), "refused: EPHEMERAL cannot be created, so a new or reset node does not start: ETCD is created first"},
		{"ETCD has a size", cloud, volumePatch("", "ETCD", "system_disk", "maxSize: 8GiB"), ""},
		{"an array lacks a member", metal, raid, "RAIDArrayConfig a is never created"},

		{"machine.disks", metal, machineDiskPatch("/dev/nvme1n1"), ""},
		{"machine.disks that exist", runningNode(metal, "0:EPHEMERAL:478", "1:x:480"), machineDiskPatch("/dev/disk/by-id/nvme-eui.2"), ""},
		{"machine.disks without the disk", runningNode(cloud, "0:EPHEMERAL:74"), machineDiskPatch("/dev/sdb"), "refused: /dev/sdb of machine.disks cannot be used"},
		{"machine.disks on the system disk", cloud, machineDiskPatch("/dev/sda"), "refused: /dev/sda of machine.disks cannot be used"},
		{"names may be swapped", metal, machineDiskPatch("/dev/nvme0n1"), "warning: /dev/nvme0n1 of machine.disks"},
		{"machine.disks behind a failed volume", runningNode(metal, "0:EPHEMERAL:478"), data + machineDiskPatch("/dev/nvme1n1"), "refused: /dev/nvme1n1 of machine.disks|" + full},
	} {
		in := newInput(t, "v1.14.1", "v1.36.3", fleet.Worker, Patch{"volumes", c.patch})
		config, err := newRenderer().buildProvider(&in)
		if err != nil {
			t.Fatalf("%s: %v", c.why, err)
		}
		var got []string
		j := c.node.checkVolumes(config, &in)
		for _, p := range j.refusals {
			got = append(got, "refused: "+p.text.String())
		}
		for _, p := range j.warnings {
			got = append(got, "warning: "+p.text.String())
		}

		want := strings.FieldsFunc(c.want, func(r rune) bool { return r == '|' })
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || !strings.Contains(got[i], want[i]) {
				t.Errorf("%s: got %q, want %q", c.why, got, want)
				break
			}
		}
	}
}

func TestOnlyANewerTalosShrinksEphemeralInAReset(t *testing.T) {
	for version, want := range map[string]string{"v1.11.6": "must be reinstalled", "v1.12.4": "server reset NAME --volumes EPHEMERAL"} {
		found := Lint([]byte(volumePatch("Swap", "a", "system_disk", "maxSize: 1GiB")), version)
		if len(found) != 1 || !strings.Contains(found[0].Hint, want) {
			t.Errorf("%s: %v", version, found)
		}
	}
}

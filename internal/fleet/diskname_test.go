package fleet

import "testing"

func TestTypedDiskNamesResolveToIDs(t *testing.T) {
	f := Facts{Disks: []Disk{
		{WWID: "eui.002538b300000008", Serial: "S675NX0T123456", Model: "SAMSUNG MZVL2512"},
		{WWID: "naa.5002538e40000001", Serial: "Z1D 77"},
		{Serial: "TWIN"},
		{Serial: "TWIN"},
	}}
	for _, tc := range []struct{ name, want string }{
		{"/dev/disk/by-id/nvme-eui.002538b300000008", "eui.002538b300000008"},
		{"/dev/disk/by-id/wwn-0x5002538e40000001", "naa.5002538e40000001"},
		{"/dev/disk/by-id/nvme-SAMSUNG_MZVL2512_S675NX0T123456", "serial:S675NX0T123456"},
		{"/dev/disk/by-id/nvme-SAMSUNG_MZVL2512_S675NX0T123456_1", "serial:S675NX0T123456"},
		{"EUI.002538B300000008", "eui.002538b300000008"},
		{"S675NX0T123456", "serial:S675NX0T123456"},
		{"serial:s675nx0t123456", "serial:S675NX0T123456"},
		{"/dev/disk/by-id/ata-ST4000_Z1D_77", "serial:Z1D 77"},
		{"/dev/disk/by-id/nvme-eui.00aa", "eui.00aa"},
		{"TWIN", "TWIN"},
		{"/dev/nvme0n1", "/dev/nvme0n1"},
		{"nvme0n1", "nvme0n1"},
		{"", ""},
	} {
		if got := f.ResolveDiskID(tc.name); got != tc.want {
			t.Errorf("%s is %s, want %s", tc.name, got, tc.want)
		}
	}
}

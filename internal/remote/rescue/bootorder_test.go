package rescue

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTheNetworkStaysFirstInTheBootOrder(t *testing.T) {
	chosen := fleet.Disk{Name: "nvme0n1", Partitions: []fleet.Partition{{UUID: "ours"}}}
	entries := []fleet.BootEntry{
		{Number: "0001", Label: "UEFI: PXE IP4", Network: true, Active: true},
		{Number: "0002", Label: "Talos", PartUUID: "ours"},
		{Number: "0003", Label: "debian", PartUUID: "theirs"},
		{Number: "0004", Label: "UEFI OS"},
		{Number: "0005", Label: "UEFI: PXE IP6", Network: true, Active: true},
	}
	for _, tc := range []struct {
		why         string
		order, next string
		first       bool
		want        string
	}{
		{"somebody's system put itself first", "0003,0001,0004,0005", "", true, "0001,0005,0004"},
		{"ours comes behind the network", "0004,0003,0002,0001", "", true, "0001,0002,0004"},
		{"as it should be", "0001,0002,0004", "", true, ""},
		{"as it should be, but for the next boot", "0001,0002,0004", "0003", true, "0001,0002,0004"},
		{"somebody took the network out", "0003,0004", "", true, "0001,0005,0004"},
		{"an entry that is gone", "0001,0009,0004", "", true, "0001,0004"},
		{"a server of another make: the network stays where it is", "0003,0002,0001,0004", "", false, "0002,0001,0004"},
		{"nothing is known of it", "", "", false, ""},
	} {
		u := fleet.UEFI{Entries: entries, Next: tc.next}
		if tc.order != "" {
			u.Order = strings.Split(tc.order, ",")
		}
		if got := strings.Join(PlanBootOrder(u, chosen, tc.first), ","); got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.why, got, tc.want)
		}
	}
}

func TestEfibootmgrOfEveryVersionIsRead(t *testing.T) {
	for _, text := range []string{ // Debian 12 has version 17, Debian 13 version 18; older ones print no more than a line
		"BootCurrent: 0001\nTimeout: 1 seconds\nBootOrder: 0002,0001\n" +
			"Boot0001* UEFI: PXE IP4 Intel(R) I219-LM\tPciRoot(0x0)/Pci(0x1f,0x6)/MAC(901b0e000001,0)/IPv4(0.0.0.00.0.0.0,0,0)..BO\n" +
			"Boot0002  debian\tHD(1,GPT,FE0B6C5E-0102-4304-8506-0708090a0b0c,0x800,0x100000)/File(\\EFI\\debian\\shimx64.efi)\n",
		"BootNext: 0002\nBootCurrent: 0001\nTimeout: 1 seconds\nBootOrder: 0002,0001\n" +
			"Boot0001* UEFI: PXE IP4 Intel(R) I219-LM\tPciRoot(0x0)/Pci(0x1f,0x6)/MAC(901b0e000001,0)/IPv4(0.0.0.0,0,DHCP,0.0.0.0,0.0.0.0,0.0.0.0){auto_created_boot_option}\n" +
			"      dp: 02 01 0c 00 d0 41 03 0a 00 00 00 00 / 7f ff 04 00\n    data: 4e ac 08 81 11 9f 59 4d 85 0e e2 1a 52 2c 59 b2\n" +
			"Boot0002  debian\tHD(1,GPT,fe0b6c5e-0102-4304-8506-0708090a0b0c,0x800,0x100000)/\\EFI\\debian\\shimx64.efi\n" +
			"      dp: 04 01 2a 00 / 7f ff 04 00\n",
	} {
		u := parseUEFI(text)
		if u.Current != "0001" || !slices.Equal(u.Order, []string{"0002", "0001"}) || len(u.Entries) != 2 {
			t.Fatalf("got %+v", u)
		}
		net, disk := u.Entries[0], u.Entries[1]
		if !net.Network || !net.Active || net.PartUUID != "" || net.Label != "UEFI: PXE IP4 Intel(R) I219-LM" {
			t.Errorf("the network's entry is %+v", net)
		}
		if disk.Network || disk.Active || disk.PartUUID != "fe0b6c5e-0102-4304-8506-0708090a0b0c" || disk.Loader != `\EFI\debian\shimx64.efi` {
			t.Errorf("the disk's entry is %+v", disk)
		}
	}
}

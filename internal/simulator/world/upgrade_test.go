package world

import (
	"strings"
	"testing"
)

func TestADiskHasRoomForTwoSystems(t *testing.T) {
	for _, c := range []struct {
		why                  string
		uefi                 bool
		first, second, third string // loader entries
	}{
		{"GRUB", false, "A", "B", "A"},
		{"systemd-boot", true, "Talos-v1.14.1.efi", "Talos-v1.14.2.efi", "Talos-v1.14.2~1.efi"},
	} {
		t.Run(c.why, func(t *testing.T) {
			d := newTestMachine(t, func(s *Spec) { s.UEFI = c.uefi }).Disks[0]
			if err := InstallImage(d, testImageSpec()); err != nil {
				t.Fatal(err)
			}
			boots := func(entry, version string) {
				t.Helper()
				info, err := ReadBoot(d)
				if err != nil || info.Entry != entry || info.Version != version {
					t.Errorf("boots %s of %s, want %s of %s: %v", info.Version, info.Entry, version, entry, err)
				}
			}
			boots(c.first, "v1.14.1")
			if err := RevertImage(d); err == nil {
				t.Error("there is no other system to go back to")
			}

			next := testImageSpec()
			next.Version, next.KernelArgs = "v1.14.2", []string{"quiet"}
			if previous, err := UpgradeImage(d, next, ""); err != nil || previous != c.first {
				t.Fatal(previous, err)
			}
			boots(c.second, "v1.14.2")
			if err := RevertImage(d); err != nil {
				t.Fatal(err)
			}
			boots(c.first, "v1.14.1")
			if info, _ := ReadBoot(d); !strings.Contains(info.Cmdline, "u=${uuid}&m=${mac}") {
				t.Errorf("its command line became %q", info.Cmdline)
			}

			if err := RevertImage(d); err != nil {
				t.Fatal(err)
			}
			if previous, err := UpgradeImage(d, next, ""); err != nil || previous != c.second {
				t.Fatal(previous, err)
			}
			boots(c.third, "v1.14.2")
			if err := RevertImage(d); err != nil {
				t.Fatal(err)
			}
			boots(c.second, "v1.14.2") // the first was overwritten
		})
	}
}

func TestGRUBUpgradeCanOverrideCmdline(t *testing.T) {
	d := newTestMachine(t, nil).Disks[0]
	if err := InstallImage(d, testImageSpec()); err != nil {
		t.Fatal(err)
	}
	if _, err := UpgradeImage(d, testImageSpec(), "talos.platform=metal a=${b}"); err != nil {
		t.Fatal(err)
	}
	if info, err := ReadBoot(d); err != nil || info.Cmdline != "talos.platform=metal a=${b}" {
		t.Errorf("%q, %v", info.Cmdline, err)
	}
}

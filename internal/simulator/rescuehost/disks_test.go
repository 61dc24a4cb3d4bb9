package rescuehost

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestLsblkPrintsWhatRescueSystemsPrint(t *testing.T) {
	c := newRig(t, Options{}, nil).dial()
	var got, sample any
	if err := json.Unmarshal([]byte(script(t, c, "lsblk -J -b -o NAME,TYPE,SIZE,MODEL,SERIAL,WWN,ROTA,TRAN")), &got); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(`{"blockdevices":[
 {"name":"loop0","type":"loop","size":3068773888,"model":null,"serial":null,"wwn":null,"rota":false,"tran":null},
 {"name":"nvme0n1","type":"disk","size":512110190592,"model":"SAMSUNG MZVL2512HCJQ-00B00","serial":"S675NX1T364492",
  "wwn":"eui.002538b321c5527c","rota":false,"tran":"nvme"},
 {"name":"sda","type":"disk","size":4000787030016,"model":"ST4000NM0245-1Z2107","serial":"ZC11ABCD","wwn":"0x5000c500a1b2c3d4",
  "rota":true,"tran":"sata"}]}`), &sample); err != nil {
		t.Fatal(err)
	}

	a, _ := json.Marshal(got)
	b, _ := json.Marshal(sample)
	if !bytes.Equal(a, b) {
		t.Errorf("-J prints\n%s\nwant\n%s", a, b)
	}
}

// rigWithImage returns a rig whose first disk holds a Talos image.
func rigWithImage(t *testing.T) *rig {
	t.Helper()
	return newRig(t, Options{}, func(s *world.Spec) {
		if err := world.InstallImage(s.Disks[0], imageSpec()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestGrubCfgIsEditedThroughAMount(t *testing.T) {
	r := rigWithImage(t)
	script(t, r.dial(), `set -e
mount -t xfs /dev/nvme0n1p3 /mnt
mountpoint -q /mnt
ls /mnt/grub | grep -qx grub.cfg
sed -i 's|talos.platform=metal|& talos.config=http://h/c|' /mnt/grub/grub.cfg
if blockdev --rereadpt /dev/nvme0n1; then exit 1; fi
sync; umount /mnt
! mountpoint -q /mnt; [ -z "$(ls /mnt)" ]`)
	info, err := world.ReadBoot(r.m.Disks[0])
	if url, _ := info.KernelArg("talos.config"); err != nil || url != "http://h/c" {
		t.Errorf("boots %+v, %v", info, err)
	}
}

// The expected output is from Linux 6 and util-linux 2.38.
func TestADeviceIsMountedSeveralTimes(t *testing.T) {
	c := rigWithImage(t).dial()
	for _, x := range []struct{ why, script, out string }{
		{"read-only, and the last one goes first", `mount -o ro $d a; mount -o ro $d b; lsblk -nro MOUNTPOINT $d; umount $d; lsblk -nro MOUNTPOINT $d; ls a | grep grub; umount $d`, "/mnt/b\n/mnt/a\ngrub\n"},
		{"writable, with the same files", `mount $d a; mount $d b; echo hi >a/x; cat b/x; umount a; cat b/x; umount b; mount $d a; cat a/x; rm -f a/x; umount a`, "hi\nhi\nhi\n"},
		{"no writing where others only read", `mount -o ro $d a; mount $d b 2>&1; grep -c "^$d .* ro," /proc/mounts; umount a; umount b`, "mount: /mnt/b: WARNING: source write-protected, mounted read-only.\n2\n"},
		{"not read-only where others write", `mount $d a; mount -o ro $d b 2>&1 || echo $?; umount a`, "mount: /mnt/b: /dev/nvme0n1p3 already mounted on /mnt/a.\n32\n"},
		{"not twice in one place", `mount $d a; mount $d a 2>&1 || echo $?; umount a`, "mount: /mnt/a: /dev/nvme0n1p3 already mounted on /mnt/a.\n32\n"},
	} {
		t.Run(x.why, func(t *testing.T) {
			if got := script(t, c, "cd /mnt; mkdir -p a; mkdir -p b; d=/dev/nvme0n1p3\n"+x.script); got != x.out {
				t.Errorf("got\n%s\nwant\n%s", got, x.out)
			}
		})
	}
}

func TestMetaIsWrittenWithDd(t *testing.T) {
	r := rigWithImage(t)
	raw, err := world.EncodeMeta(map[uint8]string{world.MetaDownloadURLCode: "one-time"})
	if err != nil {
		t.Fatal(err)
	}
	_, eout, status := run(t, r.dial(), `s=$(sfdisk -J /dev/nvme0n1 | sed -n '/"META"/,/}/s/.*"start": \([0-9]*\),/\1/p')
dd of=/dev/nvme0n1 bs=512 seek=$s conv=notrunc,fsync status=none`, bytes.NewReader(raw))
	if status != 0 {
		t.Fatalf("%d %s", status, eout)
	}
	info, err := world.ReadBoot(r.m.Disks[0])
	if err != nil || info.Meta[world.MetaDownloadURLCode] != "one-time" {
		t.Errorf("boots %+v, %v", info, err)
	}
}

func TestDisksAreWipedByTheUsualTools(t *testing.T) {
	for _, c := range []struct {
		why, script string
		want        error
	}{
		{"wipefs erases the table", "wipefs -a -f /dev/nvme0n1 | grep -q 'bytes were erased at offset 0x00000200 (gpt)'; ! ls /dev/nvme0n1p1 2>/dev/null", world.ErrNoTalos},
		{"sgdisk zaps it", "sgdisk --zap-all /dev/nvme0n1; ! test -b /dev/nvme0n1p1", world.ErrNoTalos},
		{"zeroes over the kernel corrupt it", "dd if=/dev/zero of=/dev/nvme0n1 bs=1M seek=9 count=1 conv=notrunc status=none", world.ErrCorrupt},
		{"a new label hides a partition", `sgdisk -c 2:OLD /dev/nvme0n1; sgdisk -i 2 /dev/nvme0n1 | grep -qF "Partition name: 'OLD'"`, world.ErrCorrupt},
	} {
		t.Run(c.why, func(t *testing.T) {
			r := rigWithImage(t)
			script(t, r.dial(), "set -e\n"+c.script)
			if _, err := world.ReadBoot(r.m.Disks[0]); !errors.Is(err, c.want) {
				t.Errorf("the disk then is: %v, want %v", err, c.want)
			}
		})
	}
}

func TestArraysAreAssembledAndStopped(t *testing.T) {
	r := newRig(t, Options{}, func(s *world.Spec) {
		for _, d := range s.Disks {
			if err := WriteRAIDMember(d, 0, 100<<30, "rescue:0", 1, 2); err != nil {
				t.Fatal(err)
			}
		}
	})
	script(t, r.dial(), `set -e
lsblk -nro NAME,TYPE,FSTYPE /dev/sda | grep -q linux_raid_member
grep -q 'md0 : active raid1' /proc/mdstat
mdadm --stop /dev/md0 2>&1 | grep -q 'stopped /dev/md0'
[ ! -b /dev/md0 ]
mdadm --assemble --scan
mdadm --assemble --scan
[ "$(grep -c active /proc/mdstat)" = 1 ]
mdadm --stop /dev/md0
wipefs -a -f /dev/sda
[ -z "$(wipefs -n -J /dev/sda)" ]`)
}

func TestDdCountsAndFailsLikeGNU(t *testing.T) {
	c := newRig(t, Options{}, nil).dial()
	for _, x := range []struct{ why, script, out string }{
		{"skip, seek, notrunc", "cd /tmp; printf 0123456789 >f; printf AB | dd of=f bs=1 seek=3 conv=notrunc status=none; dd if=f bs=1 skip=2 count=4 status=none; echo; cat f", "2AB5\n012AB56789"},
		{"bytes instead of blocks", "cd /tmp; printf 0123456789 >f; dd if=f bs=4 skip=1 count=5 iflag=count_bytes status=none", "45678"},
		{"a sparse copy leaves zeroes out", "printf x | dd of=/dev/sda status=none; dd if=/dev/zero of=/dev/sda count=1 conv=sparse status=none; head -c 1 /dev/sda", "x"},
		{"nocreat needs the file", "dd if=/dev/zero of=/dev/sdz count=1 conv=nocreat 2>&1", "dd: failed to open '/dev/sdz': No such file or directory\n"},
		{"the end of a device", "dd if=/dev/zero of=/dev/sda bs=1M seek=3815447 2>&1 | grep -c 'No space left on device'", "1\n"},
		{"a truncated download is noticed", "printf talos | zstd -c | head -c 8 | zstd -dc >/dev/null 2>/tmp/e || grep -c 'premature end' /tmp/e", "1\n"},
		{"comparisons", "cd /tmp; echo a >a; echo b | cmp -s - a || echo other; echo a | cmp -s - a && echo same", "other\nsame\n"},
	} {
		t.Run(x.why, func(t *testing.T) {
			out, eout, _ := run(t, c, x.script, nil)
			if out != x.out {
				t.Errorf("got %q (%s), want %q", out, eout, x.out)
			}
		})
	}
}

func TestFirmwareIsVisible(t *testing.T) {
	bios := newRig(t, Options{}, nil).dial()
	if out, eout, status := run(t, bios, "[ -d /sys/firmware/efi ]; echo $?; efibootmgr", nil); out != "1\n" || status != 2 || eout != "efibootmgr: EFI variables are not supported on this system.\n" {
		t.Errorf("BIOS: %q %q %d", out, eout, status)
	}
	uefi := newRig(t, Options{}, func(s *world.Spec) { s.UEFI = true }).dial()
	script(t, uefi, `set -e
efibootmgr | grep -q '^BootOrder: 0001,'
if efibootmgr -o 0002,0001; then exit 1; fi
mount -o remount,rw /sys/firmware/efi/efivars
efibootmgr -q -o 0002,0001
efibootmgr | grep -qx 'BootOrder: 0002,0001'`)
}

func TestCloudServers(t *testing.T) {
	r := newRig(t, Options{}, func(s *world.Spec) {
		s.Kind, s.Number = world.Cloud, 43607703
		s.Disks = []*world.Disk{{Name: "sda", Model: "QEMU HARDDISK", Serial: "52685044", SizeBytes: 40961572864, Transport: "scsi"}}
	})
	c := r.dial()
	script(t, c, `set -e
[ "$(cat /sys/class/dmi/id/product_serial)" = 43607703 ]
[ "$(cat /sys/class/dmi/id/sys_vendor)" = Hetzner ]
ip -j route | grep -q '"dst":"default","gateway":"172.31.1.1"'
lsblk -J -b -o NAME,WWN /dev/sda | grep -q '"wwn": null'`)
	_, eout, status := run(t, c, "echo x | dd of=/tmp/image bs=1M seek=1200", nil)
	if status == 0 || !strings.Contains(strings.ToLower(eout), "no space left on device") {
		t.Errorf("1.2 GB fit into the root of 960 MB: %d %s", status, eout)
	}
}

func TestDisksSwapTheirNames(t *testing.T) {
	r := newRig(t, Options{SwapDiskNames: true}, func(s *world.Spec) {
		s.Disks = []*world.Disk{{Name: "sda", Serial: "A", SizeBytes: 1 << 30}, {Name: "sdb", Serial: "B", SizeBytes: 2 << 30}, {Name: "nvme0n1", Serial: "N", SizeBytes: 3 << 30}}
	})
	if out := script(t, r.dial(), "lsblk -nro NAME,SERIAL | grep -v loop"); out != "nvme0n1 N\nsda B\nsdb A\n" {
		t.Errorf("lsblk says %q", out)
	}
}

func TestIPv6OnlyServersAnswer(t *testing.T) {
	r := newRig(t, Options{}, nil)
	r.dial()
	c, err := r.w.Net.DialContext(t.Context(), "tcp", netip.AddrPortFrom(netip.MustParseAddr("2001:db8:10:20::2"), 22).String())
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

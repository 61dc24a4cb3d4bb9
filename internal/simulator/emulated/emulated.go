// Package emulated provides a fully emulated server. QEMU emulates its processor, firmware, disks and network card, and its
// rescue system is a Debian userland with OpenSSH and the same tools as Hetzner's. Tests use it where a simulation proves too
// little: partition tables, md, LVM, LUKS, file systems, firmware, boot loaders, kexec. It never uses hardware acceleration, so
// it behaves the same everywhere and needs no privileges.
//
// It boots like a rented server:
//
//	PowerOn, Reset, the guest's own reboot
//	   |
//	   v
//	is the rescue system armed? --yes--> rescue (now disarmed), sshd with new host keys
//	   | no
//	   v
//	firmware (SeaBIOS or OVMF) -> boot loader of a disk
//
// A kexec in the guest is not a boot and skips this decision. A guest that powers off stays off.
//
// Usage:
//
//	m := emulated.New(t, emulated.Options{Firmware: emulated.UEFI, Disks: []emulated.Disk{{Bus: emulated.NVMe, Size: 12 << 30}}})
//	m.ArmRescue(ourKey.PublicKey()) // as Robot's POST /boot/N/rescue
//	m.PowerOn()
//	session, err := rescue.Open(ctx, rescue.Options{Address: "203.0.113.10", Dial: m.Dial, Key: ourKey, Pins: m.Fingerprints()})
//
// m.Dial reaches the machine regardless of the address. The guest has 10.0.2.15 and reaches the host's loopback at 10.0.2.2.
// m.Run executes commands in the rescue system with the test's own key, m.PrepareDisks puts existing data on disks, and
// m.Console().Await waits for serial output.
//
// scripts/emulated-build.sh builds the parts into bin/emulated. Without them, New skips the test with a message, or fails it in
// CI. The package imports none of our code.
package emulated

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// Firmware is the kind of firmware that starts the boot loader.
type Firmware string

const (
	BIOS Firmware = "bios" // SeaBIOS
	UEFI Firmware = "uefi" // OVMF; its variables last as long as the machine
)

// Bus is the interface through which a disk is attached.
type Bus string

const (
	Virtio Bus = "virtio" // has a serial number and no WWID
	SATA   Bus = "sata"   // naa. WWID; six at most
	NVMe   Bus = "nvme"   // eui. WWID
	SCSI   Bus = "scsi"   // virtio-scsi, as in Hetzner Cloud
)

// Disk is one disk of a machine.
type Disk struct {
	Bus    Bus
	Size   int64  // bytes; 0 means 12 GiB. The image file is sparse
	Serial string // at most 20 characters; "": generated, unique in its machine
	WWN    string // 16 hex digits: NAA for SATA and SCSI, EUI-64 for NVMe; "": none set
	Model  string // SATA and SCSI only
	File   string // disk image to use; "": a new sparse file
}

// Options configures a machine. The zero value has BIOS, one NIC and no disk.
type Options struct {
	Name                     string // for the test's log
	Firmware                 Firmware
	UUID, Serial             string // as reported by SMBIOS
	Manufacturer, Product    string
	BoardManufacturer, Board string
	BoardSerial              string
	MAC                      string
	MemoryMB                 int // 0 means 1024
	Disks                    []Disk
	Ports                    []int  // guest ports that Dial can reach; nil means 22 and 50000
	RTCBase                  string // RTC at power-on, "2020-01-31T00:00:00"; "": the current time
}

func (o Options) withDefaults() Options {
	o.Name = cmp.Or(o.Name, "machine")
	o.Firmware = cmp.Or(o.Firmware, BIOS)
	o.UUID = cmp.Or(o.UUID, "4c4c4544-0042-3510-8050-b4c04f384833")
	o.Serial = cmp.Or(o.Serial, "SYS0001")
	o.Manufacturer = cmp.Or(o.Manufacturer, "ASUS")
	o.Product = cmp.Or(o.Product, "System Product Name")
	o.BoardManufacturer = cmp.Or(o.BoardManufacturer, "ASUSTeK COMPUTER INC.")
	o.Board = cmp.Or(o.Board, "Pro WS 565-ACE")
	o.BoardSerial = cmp.Or(o.BoardSerial, "BRD0001")
	o.MAC = cmp.Or(o.MAC, "90:1b:0e:00:00:01")
	o.MemoryMB = cmp.Or(o.MemoryMB, 1024)
	if o.Ports == nil {
		o.Ports = []int{22, 50000}
	}
	disks := make([]Disk, len(o.Disks))
	for i, d := range o.Disks {
		d.Size = cmp.Or(d.Size, 12<<30)
		d.Serial = cmp.Or(d.Serial, fmt.Sprintf("DISK%04d", i))
		disks[i] = d
	}
	o.Disks = disks
	return o
}

// PartsDir returns the directory with the kernel and rescue system: $TALOS_MANAGER_EMULATED, or bin/emulated in the repository.
func PartsDir() string {
	if dir := os.Getenv("TALOS_MANAGER_EMULATED"); dir != "" {
		return dir
	}
	return tier.Path("bin/emulated")
}

// Paths of OVMF on Debian 12 and 13.
const (
	firmwareCode = "/usr/share/OVMF/OVMF_CODE_4M.fd"
	firmwareVars = "/usr/share/OVMF/OVMF_VARS_4M.fd"
)

// MissingParts lists the programs and files that the host lacks for emulation, or returns "".
func MissingParts() string {
	var missing []string
	if _, err := exec.LookPath("qemu-system-x86_64"); err != nil {
		missing = append(missing, "qemu-system-x86_64 (apt-get install qemu-system-x86)")
	}
	if _, err := os.Stat(firmwareCode); err != nil {
		missing = append(missing, firmwareCode+" (apt-get install ovmf)")
	}
	for _, part := range []string{"kernel/vmlinuz", "rescue/initrd", "rescue/root.squashfs"} {
		if _, err := os.Stat(filepath.Join(PartsDir(), part)); err != nil {
			missing = append(missing, part+" (bash scripts/setup.sh && bash scripts/emulated-build.sh)")
		}
	}
	return strings.Join(missing, ", ")
}

// Timeout ends a test whose machine hangs. An emulated CPU that competes with other tests needs minutes for a few boots.
const Timeout = 15 * time.Minute

// Require skips the test if the host cannot emulate a machine. In CI it fails the test instead.
func Require(t testing.TB) {
	t.Helper()
	tier.Integration(t, tier.QEMU)
	if missing := MissingParts(); missing != "" {
		tier.Missing(t, "this test needs an emulated machine; missing: %s", missing)
	}
}

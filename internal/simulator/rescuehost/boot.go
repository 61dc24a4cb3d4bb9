package rescuehost

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const kernelVersion = "6.12.67"

// boot creates the file system of a Debian 12 whose root is in memory, and finds the hardware.
func (h *Host) boot() {
	h.fs = &memFS{root: newDir(), capacity: h.machine.MemoryBytes / 2}
	if h.machine.Kind == world.Cloud && h.foreign == nil {
		h.fs.capacity = 960 << 20 // the root of a cloud server's rescue system
	}
	for _, dir := range []string{"/mnt", "/run", "/sys/block", "/tmp"} {
		h.fs.put(dir, newDir())
	}
	h.fs.put("/dev/null", &node{device: devNull})
	h.fs.put("/dev/zero", &node{device: devZero})

	h.createEtc()
	h.createProc()
	h.createSys()
	h.mountSystem()
	h.initFirmware()
	h.initDisks()
}

func (h *Host) isUEFI() bool { return h.machine.UEFI || h.machine.Arch == "arm64" }

func (h *Host) createEtc() {
	h.fs.putText("/etc/os-release", "PRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\nVERSION_ID=\"12\"\nID=debian\n")
	motd := "\n  Welcome to the Hetzner Rescue System.\n\n  This Rescue System is based on Debian GNU/Linux 12 (bookworm) with a custom kernel.\n"
	if h.foreign != nil {
		motd = h.foreign.MOTD
	}
	h.fs.putText("/etc/motd", motd)

	var keys []byte
	for _, k := range h.rescue.Keys {
		keys = append(keys, ssh.MarshalAuthorizedKey(k)...)
	}
	h.fs.putText(authorizedKeysFile, string(keys))
}

func (h *Host) createProc() {
	m := h.machine
	var cpus strings.Builder
	for i := range m.Cores {
		fmt.Fprintf(&cpus, "processor\t: %d\nmodel name\t: %s\n\n", i, m.CPU)
	}
	h.fs.putText("/proc/cpuinfo", cpus.String())

	kib := (m.MemoryBytes - m.MemoryBytes/50) >> 10 // firmware and kernel take some
	h.fs.putText("/proc/meminfo", fmt.Sprintf("MemTotal:       %8d kB\nMemAvailable:   %8d kB\n", kib, kib*9/10))
	h.fs.putText("/proc/cmdline", "BOOT_IMAGE=vmlinuz nfsroot=213.133.99.101:/nfs ip=dhcp net.ifnames=0 ramdisk_size=4096000\n")
	h.fs.putText("/proc/swaps", "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n")
	h.fs.putGenerated("/proc/mdstat", h.mdstat)
	h.fs.putGenerated("/proc/mounts", func() []byte {
		var b bytes.Buffer
		for _, m := range h.listMounts() {
			fmt.Fprintf(&b, "%s %s %s %s 0 0\n", m.source, m.target, m.fsType, m.options)
		}
		return b.Bytes()
	})
}

func (h *Host) createSys() {
	m := h.machine
	for name, value := range map[string]string{
		"class/dmi/id/product_uuid":   m.UUID,
		"class/dmi/id/product_serial": m.Serial,
		"class/dmi/id/product_name":   h.productName(),
		"class/dmi/id/sys_vendor":     m.Manufacturer,
		"class/dmi/id/board_vendor":   m.Manufacturer,
		"class/dmi/id/board_name":     h.productName(),
		"class/dmi/id/board_serial":   "M80-" + m.Serial,
		"class/net/lo/carrier":        "1",
		"class/net/eth0/carrier":      "1",
		"class/net/eth0/speed":        "1000",
		"kernel/kexec_loaded":         "0",
	} {
		h.fs.putText("/sys/"+name, value+"\n")
	}
	if h.foreign != nil {
		for _, name := range h.foreign.Ext4Entries {
			h.fs.put("/sys/fs/ext4/"+name, newDir())
		}
	}
}

func (h *Host) productName() string {
	if h.machine.Kind == world.Cloud {
		return "vServer"
	}
	return "System Product Name"
}

// mountSystem fills the mount table with the root and the kernel's file systems.
func (h *Host) mountSystem() {
	lines := []string{
		"overlay / overlay rw,relatime,lowerdir=/nfsroot,upperdir=/ramfs/root,workdir=/ramfs/work",
		"213.133.99.101:/nfs /root/.oldroot/nfs nfs ro,noatime,vers=3,addr=213.133.99.101",
	}
	if h.foreign != nil {
		lines = slices.Clone(h.foreign.Mounts)
	}
	lines = append(lines,
		"proc /proc proc rw,nosuid,nodev,noexec,relatime",
		"sysfs /sys sysfs rw,nosuid,nodev,noexec,relatime",
		"udev /dev devtmpfs rw,nosuid,relatime",
		"tmpfs /run tmpfs rw,nosuid,nodev,mode=755")
	if h.isUEFI() {
		lines = append(lines, "efivarfs "+efivarsDir+" efivarfs ro,nosuid,nodev,noexec,relatime")
	}

	for _, line := range lines {
		f := strings.Fields(line)
		h.addMount(&mount{source: f[0], target: f[1], fsType: f[2], options: f[3]})
	}
}

package emulated

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// KernelArgs turn off the kernel's hardening, accounting, self-tests and chatter. They are slow on an emulated processor, and no test
// depends on them.
const KernelArgs = "loglevel=4 mitigations=off pti=off nokaslr norandmaps init_on_alloc=0 rodata=off hardened_usercopy=off randomize_kstack_offset=off " +
	"lsm=capability audit=0 cgroup_disable=memory,pressure transparent_hugepage=never preempt=none nowatchdog tsc=reliable no_timer_check edd=off " +
	"cryptomgr.notests initcall_blacklist=jent_mod_init,tracer_init_tracefs,i8042_init loop.max_loop=1 " + clockArg

// clockArg states a typical frequency of the host's cycle counter. A kernel that measures it on a busy host can be so
// wrong that its clock runs twenty times too fast, and its timeouts expire.
const clockArg = "tsc_early_khz=3000000"

// rescueCmdline is the kernel command line of the rescue system. Hetzner's NIC is always eth0.
const rescueCmdline = "console=ttyS0 net.ifnames=0 panic=-1 " + KernelArgs

// cpuModel has no newer vector instructions, which are slower to emulate than plain code, and no CMPXCHG16B.
// In QEMU 7.2, that instruction can corrupt the flags register after an interrupt, and the kernel then panics with a
// double fault in its slab allocator.
const cpuModel = "qemu64,cx16=off"

// qemuArgs returns QEMU's arguments for the next boot. Descriptor 3 is the monitor socket.
func (m *Machine) qemuArgs(rescue bool) []string {
	o := m.options
	args := []string{
		"-name", o.Name, "-nodefaults", "-no-user-config", "-display", "none", "-serial", "stdio", "-no-reboot",
		"-chardev", "socket,id=qmp,fd=3", "-mon", "chardev=qmp,mode=control",
		"-machine", "q35,graphics=off", "-accel", "tcg,tb-size=512", "-smp", "1", "-m", strconv.Itoa(o.MemoryMB),
		"-cpu", cpuModel,
		"-device", "virtio-rng-pci",
		"-smbios", "type=0,vendor=American Megatrends Inc.,version=1.0",
		"-smbios", appendOptions("type=1", "manufacturer", o.Manufacturer, "product", o.Product, "serial", o.Serial, "uuid", o.UUID),
		"-smbios", appendOptions("type=2", "manufacturer", o.BoardManufacturer, "product", o.Board, "serial", o.BoardSerial),
		"-netdev", m.netdevArg(), "-device", "e1000e,netdev=net,romfile=,mac=" + o.MAC,
	}

	if o.RTCBase != "" {
		args = append(args, "-rtc", "base="+o.RTCBase)
	}
	if o.Firmware == UEFI {
		args = append(args, "-drive", "if=pflash,unit=0,format=raw,readonly=on,file="+firmwareCode,
			"-drive", "if=pflash,unit=1,format=raw,file="+escapeCommas(m.varsFile()))
	}

	for i := range o.Disks {
		args = append(args, m.diskArgs(i)...)
	}
	if !rescue {
		return args
	}

	parts := PartsDir()
	args = append(args, "-kernel", filepath.Join(parts, "kernel", "vmlinuz"), "-initrd", filepath.Join(parts, "rescue", "initrd"),
		"-append", rescueCmdline,
		"-fsdev", "local,id=rescue,security_model=none,readonly=on,path="+escapeCommas(filepath.Join(parts, "rescue")),
		"-device", "virtio-9p-pci,fsdev=rescue,mount_tag=rescue")
	for _, name := range []string{"authorized_keys", "test_keys", "host_ed25519", "host_ecdsa"} {
		args = append(args, "-fw_cfg", "name=opt/rescue/"+name+",file="+escapeCommas(filepath.Join(m.dir, name)))
	}
	return args
}

// netdevArg returns the -netdev value for the machine's private network. QEMU picks the host ports, so machines cannot collide.
func (m *Machine) netdevArg() string {
	out := "user,id=net,ipv6=off"
	for _, port := range m.options.Ports {
		out += fmt.Sprintf(",hostfwd=tcp:127.0.0.1:0-:%d", port)
	}
	return out
}

// diskArgs returns the QEMU arguments that attach disk i. SeaBIOS tries disks in the order of Options.Disks. OVMF gets no boot
// index, which would override the UEFI variables that a real board follows.
func (m *Machine) diskArgs(i int) []string {
	d := m.options.Disks[i]
	id, bootIndex := fmt.Sprintf("disk%d", i), ""
	if m.options.Firmware == BIOS {
		bootIndex = fmt.Sprintf(",bootindex=%d", i+1)
	}
	args := []string{"-drive", fmt.Sprintf("if=none,id=%s,format=raw,cache=unsafe,discard=unmap,file=%s", id, escapeCommas(m.DiskFile(i)))}
	serial := escapeCommas(d.Serial)
	switch d.Bus {
	case NVMe:
		namespace := fmt.Sprintf("nvme-ns,bus=ctrl%d,drive=%s,nsid=1%s", i, id, bootIndex)
		if d.WWN != "" {
			namespace += ",eui64=0x" + d.WWN
		}
		return append(args, "-device", fmt.Sprintf("nvme,id=ctrl%d,serial=%s", i, serial), "-device", namespace)
	case SATA:
		return append(args, "-device", appendOptions(fmt.Sprintf("ide-hd,bus=ide.%d,drive=%s,serial=%s%s", m.sataPort(i), id, serial, bootIndex), "model", d.Model, "wwn", formatWWN(d.WWN)))
	case SCSI:
		return append(args, "-device", fmt.Sprintf("virtio-scsi-pci,id=scsi%d", i),
			"-device", appendOptions(fmt.Sprintf("scsi-hd,bus=scsi%d.0,drive=%s,serial=%s%s", i, id, serial, bootIndex), "product", d.Model, "wwn", formatWWN(d.WWN)))
	default:
		return append(args, "-device", fmt.Sprintf("virtio-blk-pci,drive=%s,serial=%s%s", id, serial, bootIndex))
	}
}

// sataPort returns the port of disk i: the number of SATA disks before it.
func (m *Machine) sataPort(i int) int {
	port := 0
	for _, d := range m.options.Disks[:i] {
		if d.Bus == SATA {
			port++
		}
	}
	return port
}

func formatWWN(wwn string) string {
	if wwn == "" {
		return ""
	}
	return "0x" + wwn
}

// appendOptions appends ",name=value" for each pair with a non-empty value.
func appendOptions(base string, pairs ...string) string {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			base += "," + pairs[i] + "=" + escapeCommas(pairs[i+1])
		}
	}
	return base
}

// escapeCommas doubles commas, which separate QEMU's options.
func escapeCommas(value string) string { return strings.ReplaceAll(value, ",", ",,") }

func (m *Machine) varsFile() string { return filepath.Join(m.dir, "vars.fd") }

// DiskFile returns the path of the image of disk i. The file may be read at any time, but written only while the machine is off.
func (m *Machine) DiskFile(i int) string {
	if f := m.options.Disks[i].File; f != "" {
		return f
	}
	return filepath.Join(m.dir, fmt.Sprintf("disk%d.img", i))
}

// createFiles creates the disk images and the factory-default UEFI variables.
func (m *Machine) createFiles() error {
	for i, d := range m.options.Disks {
		if d.File != "" {
			continue
		}
		f, err := os.Create(m.DiskFile(i))
		if err != nil {
			return err
		}
		err = f.Truncate(d.Size)
		f.Close()
		if err != nil {
			return err
		}
	}
	if m.options.Firmware != UEFI {
		return nil
	}
	vars, err := os.ReadFile(firmwareVars)
	if err != nil {
		return err
	}
	return os.WriteFile(m.varsFile(), vars, 0o600)
}

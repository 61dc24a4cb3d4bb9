package main

import (
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// inspectHardware describes the machine as Talos' controllers would. The UUID comes from the init, because META may override it.
func inspectHardware() (resources.View, error) {
	v := resources.View{Version: "v1.14.1", Platform: resources.Platform{Name: "metal"}, Maintenance: true, Hostname: "talos"}
	table, err := os.ReadFile("/sys/firmware/dmi/tables/DMI")
	if err != nil {
		return v, err
	}

	m := &world.Machine{Spec: world.Spec{
		Name: "talos", UUID: os.Getenv("UUID"), Serial: os.Getenv("SERIAL"), Manufacturer: readSysfs("/sys/class/dmi/id", "sys_vendor"), Product: readSysfs("/sys/class/dmi/id", "product_name"),
		CPU: cpuModel(), Cores: runtime.NumCPU(), MemoryBytes: memorySize(table),
	}}
	if m.Disks, err = listDisks(); err != nil {
		return v, err
	}

	v.Machine = m
	links, err := net.Interfaces()
	if err != nil {
		return v, err
	}

	for _, l := range links {
		if l.Flags&net.FlagLoopback == 0 {
			v.Network.Links = append(v.Network.Links, resources.Link{Name: l.Name, MAC: l.HardwareAddr.String(), MTU: uint32(l.MTU)})
		}
	}
	return v, nil
}

// cpuModel returns the model name from /proc/cpuinfo.
func cpuModel() string {
	all, _ := os.ReadFile("/proc/cpuinfo") // the result is "" on error
	for line := range strings.Lines(string(all)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// memorySize sums the memory modules in an SMBIOS table, as Talos does; the kernel reports less. Source: DMTF DSP0134, "Memory
// Device (Type 17)". Each structure is followed by its strings and two zero bytes.
func memorySize(smbios []byte) (bytes int64) {
	for len(smbios) >= 4 && int(smbios[1]) >= 4 && int(smbios[1]) <= len(smbios) {
		kind, fields := smbios[0], smbios[:smbios[1]]
		if kind == 17 && len(fields) >= 14 {
			switch size := int64(binary.LittleEndian.Uint16(fields[12:])); {
			case size == 0x7fff && len(fields) >= 32:
				bytes += int64(binary.LittleEndian.Uint32(fields[28:])&0x7fffffff) << 20
			case size == 0xffff: // unknown
			case size&0x8000 != 0:
				bytes += size & 0x7fff << 10
			default:
				bytes += size << 20
			}
		}
		end := strings.Index(string(smbios[len(fields):]), "\x00\x00")
		if end < 0 {
			break
		}
		smbios = smbios[len(fields)+end+2:]
	}
	return bytes
}

// listDisks reads sysfs as Talos does (siderolabs/go-blockdevice block/device_linux.go).
func listDisks() ([]*world.Disk, error) {
	names, err := filepath.Glob("/sys/block/*")
	if err != nil {
		return nil, err
	}
	var all []*world.Disk
	for _, dir := range names {
		sectors, err := strconv.ParseInt(readSysfs(dir, "size"), 10, 64)
		if err != nil || sectors == 0 {
			continue // an empty drive
		}
		name := filepath.Base(dir)
		d := &world.Disk{
			Name: name, Model: readSysfs(dir, "device/model"), Serial: readSysfs(dir, "device/serial", "serial"), WWN: readSysfs(dir, "wwid", "device/wwid"),
			SizeBytes: sectors * world.SectorSize, Rotational: readSysfs(dir, "queue/rotational") == "1",
		}
		switch {
		case strings.HasPrefix(name, "nvme"):
			d.Transport = "nvme"
		case strings.HasPrefix(name, "vd"):
			d.Transport = "virtio"
		default:
			d.Transport = "sata"
		}
		all = append(all, d)
	}

	return all, nil
}

// readSysfs returns the content of the first named file that exists and is not empty.
func readSysfs(dir string, names ...string) string {
	for _, name := range names {
		if b, err := os.ReadFile(filepath.Join(dir, name)); err == nil && strings.TrimSpace(string(b)) != "" {
			return strings.TrimSpace(string(b))
		}
	}
	return ""
}

package rescuehost

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// blockDevice is a disk, a partition or an array.
type blockDevice interface {
	device
	Size() int64
	kernelName() string // sda, sda1, md0
}

// disk is a disk of the machine, under its name in this boot.
type disk struct {
	*world.Disk
	host       *Host
	name       string
	partitions []*partition // as the kernel last read them, which may be stale; guarded by host.mu
}

type partition struct {
	world.Partition
	disk *disk
	name string
}

func (d *disk) kernelName() string { return d.name }
func (d *disk) Size() int64        { return d.SizeBytes }

// WriteAt fails once the machine has lost power.
func (d *disk) WriteAt(p []byte, off int64) (int, error) {
	if d.host.ctx.Err() != nil {
		return 0, syscall.EIO
	}
	n, err := d.Disk.WriteAt(p, off)
	if err != nil {
		return n, syscall.EIO
	}
	return n, nil
}

// visibleWWN returns the WWN, or "" until Options.WWNDelay has passed.
func (d *disk) visibleWWN() string {
	if d.host.worldTimeSince(d.host.bootedAt) < d.host.options.WWNDelay {
		return ""
	}
	return d.WWN
}

func (p *partition) kernelName() string { return p.name }
func (p *partition) Size() int64        { return p.Partition.Size }

func (p *partition) ReadAt(b []byte, off int64) (int, error) {
	return io.NewSectionReader(p.disk, p.Start, p.Size()).ReadAt(b, off)
}

func (p *partition) WriteAt(b []byte, off int64) (int, error) { return p.disk.WriteAt(b, p.Start+off) }

// IsZeroRange reports whether a range is known to be empty. world.ReadVolume skips such ranges.
func (p *partition) IsZeroRange(off, n int64) bool { return p.disk.IsZeroRange(p.Start+off, n) }

// parentDisk returns the disk of a device, and the device's offset on it. It returns nil for an array.
func parentDisk(b blockDevice) (d *disk, offset int64) {
	switch b := b.(type) {
	case *disk:
		return b, 0
	case *partition:
		return b.disk, b.Start
	}
	return nil, 0
}

// initDisks names the machine's disks, reads their partition tables and assembles their arrays.
func (h *Host) initDisks() {
	var names []string
	for _, d := range h.machine.Disks {
		names = append(names, d.Name)
	}
	if h.options.SwapDiskNames {
		names = rotateNames(names)
	}

	for i, hardware := range h.machine.Disks {
		d := &disk{Disk: hardware, host: h, name: names[i]}
		d.partitions = d.readPartitions()
		h.disks = append(h.disks, d)
	}
	slices.SortFunc(h.disks, func(a, b *disk) int { return cmp.Compare(a.name, b.name) })
	h.assembleArrays()
}

// rotateNames gives each disk the name of the next disk with the same driver.
func rotateNames(names []string) []string {
	rotated := slices.Clone(names)
	for _, prefix := range []string{"nvme", "sd", "vd"} {
		var indexes []int
		for i, name := range names {
			if strings.HasPrefix(name, prefix) {
				indexes = append(indexes, i)
			}
		}
		for k, i := range indexes {
			rotated[i] = names[indexes[(k+1)%len(indexes)]]
		}
	}
	return rotated
}

func (d *disk) readPartitions() []*partition {
	table, err := world.ReadGPT(d.Disk, d.SizeBytes)
	if err != nil {
		return nil
	}
	prefix := d.name
	if strings.HasPrefix(d.name, "nvme") {
		prefix += "p"
	}

	var all []*partition
	for _, p := range table.Partitions {
		if p.Start+p.Size <= d.SizeBytes {
			all = append(all, &partition{Partition: p, disk: d, name: fmt.Sprint(prefix, p.Index)})
		}
	}
	return all
}

// rereadPartitions has the kernel read a partition table again. It returns EBUSY while a partition is in use.
func (h *Host) rereadPartitions(d *disk) error {
	h.mu.Lock()
	busy := slices.ContainsFunc(d.partitions, func(p *partition) bool { return h.isInUse(p) })
	if !busy {
		d.partitions = d.readPartitions()
	}
	h.mu.Unlock()

	if busy {
		return syscall.EBUSY
	}
	h.updateDeviceFiles()
	return nil
}

// isInUse reports whether a device is mounted or belongs to a running array. The caller holds h.mu.
func (h *Host) isInUse(b blockDevice) bool {
	return slices.ContainsFunc(h.mounts, func(m *mount) bool { return m.device == b }) ||
		slices.ContainsFunc(h.arrays, func(a *array) bool { return slices.Contains(a.members, b) })
}

// blockDevices returns each disk followed by its partitions, and then the arrays.
func (h *Host) blockDevices() []blockDevice {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []blockDevice
	for _, d := range h.disks {
		all = append(all, d)
		for _, p := range d.partitions {
			all = append(all, p)
		}
	}
	for _, a := range h.arrays {
		all = append(all, a)
	}
	return all
}

func (c *call) findDevice(name string) (blockDevice, error) {
	info, err := c.host.fs.stat(c.abs(name))
	if err != nil {
		return nil, err
	}
	b, ok := info.Sys().(*node).device.(blockDevice)
	if !ok {
		return nil, syscall.ENOTBLK
	}
	return b, nil
}

func (c *call) findDisk(name string) (*disk, error) {
	b, err := c.findDevice(name)
	if err != nil {
		return nil, err
	}
	d, ok := b.(*disk)
	if !ok {
		return nil, syscall.EINVAL
	}
	return d, nil
}

// updateDeviceFiles makes /dev and /sys/block show the devices that the kernel knows, as udev does.
func (h *Host) updateDeviceFiles() {
	devices := h.blockDevices()
	for _, b := range devices {
		h.fs.put("/dev/"+b.kernelName(), &node{device: b})
		if d, ok := b.(*disk); ok {
			d.createSysFiles()
		}
	}

	entries, _ := h.fs.readDir("/dev")
	for _, e := range entries {
		info, _ := e.Info()
		if b, ok := info.Sys().(*node).device.(blockDevice); ok && !slices.Contains(devices, b) {
			_ = h.fs.remove("/dev/"+e.Name(), false)
		}
	}
}

func (d *disk) createSysFiles() {
	files, dir := d.host.fs, "/sys/block/"+d.name
	files.putGenerated(dir+"/stat", func() []byte {
		return fmt.Appendf(nil, "%8d %8d %8d %8d %8d %8d %8d\n", 0, 0, 0, 0, 0, 0, d.BytesWritten()/world.SectorSize)
	})
	if d.Transport == "nvme" {
		files.putText(dir+"/device/serial", fmt.Sprintf("%-20s\n", d.Serial))
		files.putText(dir+"/wwid", d.visibleWWN()+"\n")
	} else if hex, ok := strings.CutPrefix(d.visibleWWN(), "0x"); ok {
		files.putText(dir+"/device/wwid", "naa."+hex+"\n")
	}
}

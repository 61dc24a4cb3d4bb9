package rescuehost

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// runBlkid prints what is on devices, and exits with 2 if it recognizes nothing.
func runBlkid(c *call) error {
	var lines []string
	switch {
	case c.argsMatch("-p *"):
		if tags := c.blkidTags(c.args[1]); len(tags) > 0 {
			lines = append(lines, c.args[1]+": "+strings.Join(tags, " "))
		}
	case c.argsMatch("-p -s TYPE -o value *"):
		for _, tag := range c.blkidTags(c.args[5]) {
			if value, ok := strings.CutPrefix(tag, "TYPE="); ok {
				lines = append(lines, value)
			}
		}
	case c.argsMatch("-p -o export * ..."):
		for _, name := range c.args[3:] {
			if tags := c.blkidTags(name); len(tags) > 0 {
				lines = append(append(lines, "DEVNAME="+name), tags...)
			}
		}
	default:
		return c.unsupported()
	}

	if len(lines) == 0 {
		return exitWith(2)
	}
	return c.printLines(lines)
}

// blkidTags returns the tags of a device as NAME=VALUE.
func (c *call) blkidTags(name string) []string {
	b, err := c.findDevice(name)
	if err != nil {
		return nil
	}
	contents, tableType := probeContents(b)
	tags := []string{"LABEL=" + contents.label, "UUID=" + contents.uuid, "TYPE=" + contents.kind, "PTTYPE=" + tableType}
	if p, ok := b.(*partition); ok {
		tags = append(tags, "PARTLABEL="+p.Label, "PARTUUID="+p.GUID)
	}
	return slices.DeleteFunc(tags, func(tag string) bool { return strings.HasSuffix(tag, "=") })
}

func runWipefs(c *call) error {
	switch {
	case c.argsMatch("-n -J * ..."):
		return c.listSignatures(c.args[2:])
	case c.argsMatch("-a -f *"):
		return c.eraseSignatures(c.args[2])
	}
	return c.unsupported()
}

func probeError(name string, err error) error {
	return failf(1, "error: %s: probing initialization failed: %s", name, strerror(err))
}

func (c *call) listSignatures(names []string) error {
	var found []map[string]any
	for _, name := range names {
		b, err := c.findDevice(name)
		if err != nil {
			return probeError(name, err)
		}
		for _, s := range probeSignatures(b) {
			found = append(found, map[string]any{
				"device": b.kernelName(), "offset": fmt.Sprintf("%#x", s.offset), "type": s.kind, "uuid": nullIfEmpty(s.uuid), "label": nullIfEmpty(s.label),
			})
		}
	}
	if found == nil {
		return nil
	}
	return c.printJSON(map[string]any{"signatures": found})
}

// eraseSignatures erases magic bytes until the device has no signature left: one may hide another.
func (c *call) eraseSignatures(name string) error {
	b, err := c.findDevice(name)
	if err != nil {
		return probeError(name, err)
	}
	var lines []string
	for found := probeSignatures(b); len(found) > 0; found = probeSignatures(b) {
		for _, s := range found {
			if _, err := b.WriteAt(make([]byte, s.length), s.offset); err != nil {
				return failf(1, "%s: failed to erase signatures: %s", name, strerror(err))
			}
			lines = append(lines, fmt.Sprintf("%s: %d bytes were erased at offset 0x%08x (%s)", name, s.length, s.offset, s.kind))
		}
	}
	if d, ok := b.(*disk); ok {
		_ = c.host.rereadPartitions(d) // wipefs succeeds even if the kernel keeps the old table
	}
	return c.printLines(lines)
}

func runBlockdev(c *call) error {
	if !c.argsMatch("--getsize64 *") && !c.argsMatch("--flushbufs *") && !c.argsMatch("--rereadpt *") {
		return c.unsupported()
	}
	d, err := c.findDevice(c.args[1])
	if err != nil {
		return failf(1, "cannot open %s: %s", c.args[1], strerror(err))
	}

	switch c.args[0] {
	case "--getsize64":
		return c.printf("%d\n", d.Size())
	case "--rereadpt":
		err = syscall.EINVAL
		if d, ok := d.(*disk); ok {
			err = c.host.rereadPartitions(d)
		}
		if err != nil {
			return failf(1, "ioctl error on BLKRRPART: %s", strerror(err))
		}
	}
	return nil // there is no cache to flush
}

// runFallocate punches a hole into a disk. The kernel guarantees that the hole reads as zero, and refuses if the device
// cannot do that without writing. Source: Linux block/fops.c, blkdev_fallocate.
func runFallocate(c *call) error {
	if !c.argsMatch("--punch-hole --offset 0 --length * *") {
		return c.unsupported()
	}
	h, name := c.host, c.args[5]
	d, err := c.findDisk(name)
	if err != nil {
		return failf(1, "cannot open %s: %s", name, strerror(err))
	}

	switch length, _ := strconv.ParseInt(c.args[4], 10, 64); {
	case d.Rotational || h.options.TrimIsAdvisory:
		err = syscall.EOPNOTSUPP
	case length <= 0 || length%world.SectorSize != 0 || length > d.Size():
		err = syscall.EINVAL
	case h.ctx.Err() != nil || h.machine.CurrentFaults().DiskFails && length > world.ImageSize/2:
		err = syscall.EIO
	default:
		d.Discard(0, length)
		return nil
	}
	return failf(1, "%s: fallocate failed: %s", name, strerror(err))
}

func runSgdisk(c *call) error {
	if !c.argsMatch("--zap-all *") && !c.argsMatch("-c * *") && !c.argsMatch("-i * *") {
		return c.unsupported()
	}
	name := c.args[len(c.args)-1]
	d, err := c.findDisk(name)
	if err != nil {
		return failf(2, "Problem opening %s for reading! %s", name, strerror(err))
	}
	if c.args[0] == "--zap-all" {
		return c.finishTableWrite(d, world.ZapGPT(d, d.SizeBytes))
	}

	table, err := world.ReadGPT(d.Disk, d.SizeBytes)
	if err != nil {
		table = &world.GPT{}
	}
	number, label, _ := strings.Cut(c.args[1], ":")
	i := slices.IndexFunc(table.Partitions, func(p world.Partition) bool { return strconv.Itoa(p.Index) == number })
	switch {
	case c.args[0] == "-i" && i < 0:
		return c.printf("Partition #%s does not exist.\n", number)
	case c.args[0] == "-i":
		p := table.Partitions[i]
		return c.printf("Partition GUID code: %s\nPartition unique GUID: %s\nPartition name: '%s'\n", strings.ToUpper(p.Type), strings.ToUpper(p.GUID), p.Label)
	case i < 0:
		return failf(4, "Partition #%s does not exist!", number)
	}
	table.Partitions[i].Label = label
	return c.finishTableWrite(d, table.Write(d, d.SizeBytes))
}

// finishTableWrite reports the result of writing a partition table as sgdisk does, and has the kernel read the table.
func (c *call) finishTableWrite(d *disk, err error) error {
	if err != nil {
		return failf(4, "Problem saving partition table: %s", strerror(err))
	}
	if c.host.rereadPartitions(d) != nil {
		_ = c.printf("Warning: The kernel is still using the old partition table.\n")
	}
	return c.printf("The operation has completed successfully.\n")
}

// runSfdisk prints the partition table that is on a disk, which the kernel may not have read yet.
func runSfdisk(c *call) error {
	if !c.argsMatch("-J *") {
		return c.unsupported()
	}
	name := c.args[1]
	d, err := c.findDisk(name)
	if err != nil {
		return failf(1, "cannot open %s: %s", name, strerror(err))
	}
	table, err := world.ReadGPT(d.Disk, d.SizeBytes)
	if err != nil {
		return failf(1, "%s: does not contain a recognized partition table", name)
	}

	var partitions []map[string]any
	for _, p := range d.readPartitions() {
		partitions = append(partitions, map[string]any{
			"node": "/dev/" + p.name, "start": p.Start / world.SectorSize, "size": p.Size() / world.SectorSize,
			"type": strings.ToUpper(p.Type), "uuid": strings.ToUpper(p.GUID), "name": p.Label,
		})
	}
	return c.printJSON(map[string]any{"partitiontable": map[string]any{
		"label": "gpt", "id": strings.ToUpper(table.DiskGUID), "device": name, "unit": "sectors", "sectorsize": world.SectorSize, "partitions": partitions,
	}})
}

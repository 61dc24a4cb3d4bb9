package rescuehost

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A version 1.2 superblock of Linux md (struct mdp_superblock_1) begins with raidMagic, 4 KiB into the member.
const (
	raidMagic  = 0xa92b4efc
	raidOffset = 4096
)

type raidSuperblock struct {
	uuid, label      string
	level            int
	dataOffset, size int64
}

// array is a running md array. It behaves as a mirror at every level.
type array struct {
	raidSuperblock
	name    string
	members []blockDevice
}

func (a *array) kernelName() string { return a.name }
func (a *array) Size() int64        { return a.size }

func (a *array) ReadAt(p []byte, off int64) (int, error) {
	return io.NewSectionReader(a.members[0], a.dataOffset, a.size).ReadAt(p, off)
}

func (a *array) WriteAt(p []byte, off int64) (int, error) {
	for _, m := range a.members {
		if n, err := m.WriteAt(p, a.dataOffset+off); err != nil {
			return n, err
		}
	}
	return len(p), nil
}

// WriteRAIDMember makes a range of a disk a member of an md array with count members, as installimage leaves it. The
// members of one array share a name, such as "rescue:0".
func WriteRAIDMember(d *world.Disk, off, size int64, name string, level, count int) error {
	const dataOffset = 1 << 20
	b, le := make([]byte, 256), binary.LittleEndian
	le.PutUint32(b, raidMagic)
	le.PutUint32(b[4:], 1)
	copy(b[16:32], name+"................")
	copy(b[32:64], name)
	le.PutUint32(b[72:], uint32(level))
	le.PutUint64(b[80:], uint64((size-dataOffset)/world.SectorSize))
	le.PutUint32(b[92:], uint32(count))
	le.PutUint64(b[128:], dataOffset/world.SectorSize)
	_, err := d.WriteAt(b, off+raidOffset)
	return err
}

func parseRAIDSuperblock(header []byte) (raidSuperblock, bool) {
	b, le := header[raidOffset:], binary.LittleEndian
	id := b[16:32]
	return raidSuperblock{
		uuid:       fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]),
		label:      trimPadding(b[32:64]),
		level:      int(int32(le.Uint32(b[72:]))),
		size:       int64(le.Uint64(b[80:])) * world.SectorSize,
		dataOffset: int64(le.Uint64(b[128:])) * world.SectorSize,
	}, le.Uint32(b) == raidMagic
}

// assembleArrays starts every array that is not running, as the rescue system does when it boots.
func (h *Host) assembleArrays() {
	var found []*array
	for _, b := range h.blockDevices() {
		super, ok := parseRAIDSuperblock(readHeader(b))
		if !ok {
			continue
		}
		i := slices.IndexFunc(found, func(a *array) bool { return a.uuid == super.uuid })
		if i < 0 {
			i = len(found)
			found = append(found, &array{raidSuperblock: super, name: fmt.Sprint("md", i)})
		}
		found[i].members = append(found[i].members, b)
	}

	h.mu.Lock()
	for _, a := range found {
		if !h.isInUse(a.members[0]) {
			h.arrays = append(h.arrays, a)
		}
	}
	h.mu.Unlock()
	h.updateDeviceFiles()
}

func (h *Host) listArrays() []*array {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.arrays)
}

func (h *Host) mdstat() []byte {
	var b bytes.Buffer
	b.WriteString("Personalities : [raid1] [raid0] [raid6] [raid5] [raid4] [raid10]\n")
	for _, a := range h.listArrays() {
		fmt.Fprintf(&b, "%s : active raid%d", a.name, a.level)
		for i, m := range a.members {
			fmt.Fprintf(&b, " %s[%d]", m.kernelName(), i)
		}
		n := len(a.members)
		fmt.Fprintf(&b, "\n      %d blocks super 1.2 [%d/%d] [%s]\n\n", a.size>>10, n, n, strings.Repeat("U", n))
	}
	b.WriteString("unused devices: <none>\n")
	return b.Bytes()
}

func runMdadm(c *call) error {
	switch {
	case c.argsMatch("--stop *"):
		return c.stopArray(c.args[1])
	case c.argsMatch("--assemble --scan"):
		c.host.assembleArrays()
		return nil
	case c.argsMatch("--examine --scan --verbose ..."):
		return c.examineArrays(c.args[3:])
	}
	return c.unsupported()
}

func (c *call) stopArray(name string) error {
	h := c.host
	b, _ := c.findDevice(name)
	a, ok := b.(*array)
	if !ok {
		return failf(1, "error opening %s: No such file or directory", name)
	}

	h.mu.Lock()
	busy := h.isInUse(a)
	if !busy {
		h.arrays = slices.DeleteFunc(h.arrays, func(other *array) bool { return other == a })
	}
	h.mu.Unlock()
	if busy {
		return failf(1, "Cannot get exclusive access to %s:Perhaps a running process, mounted filesystem or active volume group?", name)
	}

	h.updateDeviceFiles()
	fmt.Fprintf(c.stderr, "mdadm: stopped %s\n", name)
	return nil
}

// examineArrays prints the running arrays that have a member among the devices, or all if no device is given.
func (c *call) examineArrays(devices []string) error {
	isGiven := func(m blockDevice) bool { return slices.Contains(devices, "/dev/"+m.kernelName()) }
	var lines []string
	for _, a := range c.host.listArrays() {
		if len(devices) == 0 || slices.ContainsFunc(a.members, isGiven) {
			lines = append(lines, fmt.Sprintf("ARRAY /dev/%s level=raid%d num-devices=%d metadata=1.2 name=%s UUID=%s", a.name, a.level, len(a.members), a.label, a.uuid))
		}
	}
	return c.printLines(lines)
}

// runPvs lists the physical volumes of LVM. A filter in --config only decides whether a hung disk is read.
func runPvs(c *call) error {
	const form = "--noheadings --nosuffix --separator | -o pv_name,vg_name,vg_uuid,vg_missing_pv_count"
	if !c.argsMatch(form) && !c.argsMatch("--config * "+form) {
		return c.unsupported()
	}
	var lines []string
	for _, b := range c.host.blockDevices() {
		if header := readHeader(b); isLVMMember(header) {
			group, _, _ := strings.Cut(trimPadding(header[lvmNameOffset:]), " ")
			lines = append(lines, fmt.Sprintf("  /dev/%s|%s|%s|0", b.kernelName(), group, memberUUID(LVM, group)))
		}
	}
	return c.printLines(lines)
}

// The simulated kernel has no logical volumes, open LUKS volumes or swap. The next tools answer as the real ones do then.

func runVgchange(c *call) error {
	if !c.argsMatch("-ay") {
		return c.unsupported()
	}
	return nil
}

func runDmsetup(c *call) error {
	if !c.argsMatch("remove *") {
		return c.unsupported()
	}
	return failf(1, "remove ioctl on %s failed: No such device or address", c.args[1])
}

func runCryptsetup(c *call) error {
	if !c.argsMatch("close *") {
		return c.unsupported()
	}
	return failf(4, "Device %s is not active.", c.args[1])
}

func runSwapoff(c *call) error {
	if !c.argsMatch("*") {
		return c.unsupported()
	}
	return failf(4, "%s: swapoff failed: Invalid argument", c.args[0])
}

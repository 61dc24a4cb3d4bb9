package rescuehost

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// mount is an entry of the mount table. The mount of a device shows the files of its world.Volume, and writes them back
// on sync and umount.
type mount struct {
	source, target, fsType, options string

	device  blockDevice // nil for other mounts, as are the fields below
	volume  *world.Volume
	root    *node // shared by all mounts of the device
	covered *node // the directory that the mount covers
}

func hasOption(options, name string) bool { return slices.Contains(strings.Split(options, ","), name) }

func (m *mount) isReadOnly() bool { return hasOption(m.options, "ro") }

func (h *Host) addMount(m *mount) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mounts = append(h.mounts, m)
}

// listMounts returns a copy of the mount table, oldest first.
func (h *Host) listMounts() []mount {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]mount, len(h.mounts))
	for i, m := range h.mounts {
		all[i] = *m
	}
	return all
}

func (h *Host) mountsOf(b blockDevice) []mount {
	return slices.DeleteFunc(h.listMounts(), func(m mount) bool { return m.device != b })
}

func runMount(c *call) error {
	if c.argsMatch("") {
		var lines []string
		for _, m := range c.host.listMounts() {
			lines = append(lines, fmt.Sprintf("%s on %s type %s (%s)", m.source, m.target, m.fsType, m.options))
		}
		return c.printLines(lines)
	}
	if c.argsMatch("-o remount,rw *") || c.argsMatch("-o remount,ro *") {
		return c.host.remount(c.abs(c.args[2]), strings.TrimPrefix(c.args[1], "remount,"))
	}

	flags := newFlags()
	fsType := flags.StringP("types", "t", "", "")
	options := flags.StringP("options", "o", "rw", "")
	if flags.Parse(c.args) != nil || flags.NArg() != 2 || !areKnownMountOptions(*options) {
		return c.unsupported()
	}
	m := &mount{source: flags.Arg(0), target: c.abs(flags.Arg(1)), fsType: *fsType, options: *options + ",relatime"}
	if !c.host.fs.isDir(m.target) || m.target == "/" {
		return failf(32, "%s: mount point does not exist.", m.target)
	}
	if m.fsType == "tmpfs" { // its files stay in the root, which is in memory too
		c.host.addMount(m)
		return nil
	}
	return c.mountDevice(m)
}

func areKnownMountOptions(options string) bool {
	for option := range strings.SplitSeq(options, ",") {
		name, _, _ := strings.Cut(option, "=")
		if !slices.Contains([]string{"ro", "rw", "noload", "norecovery", "size", "mode"}, name) {
			return false
		}
	}
	return true
}

// mountDevice mounts m.source. As in Linux 6, all mounts of a device show the same files, and either all or none are
// writable. mount(8) only warns when it falls back to read-only.
func (c *call) mountDevice(m *mount) (err error) {
	h := c.host
	if m.device, err = c.findDevice(m.source); err != nil {
		return failf(32, "%s: special device %s does not exist.", m.target, m.source)
	}
	m.volume, err = world.ReadVolume(m.device, 0, m.device.Size())
	if err != nil && !errors.Is(err, world.ErrNoVolume) {
		return failf(32, "%s: mount(2) system call failed: Structure needs cleaning.", m.target)
	}
	if err != nil || cmp.Or(m.fsType, m.volume.Kind) != m.volume.Kind {
		return failf(32, "%s: wrong fs type, bad option, bad superblock on %s, missing codepage or helper program, or other error.", m.target, m.source)
	}
	m.fsType = m.volume.Kind

	others := h.mountsOf(m.device)
	if len(others) > 0 {
		first := others[0]
		if m.isReadOnly() && !first.isReadOnly() || slices.ContainsFunc(others, func(o mount) bool { return o.target == m.target }) {
			return failf(32, "%s: %s already mounted on %s.", m.target, m.source, first.target)
		}
		if first.isReadOnly() && !m.isReadOnly() {
			fmt.Fprintf(c.stderr, "mount: %s: WARNING: source write-protected, mounted read-only.\n", m.target)
		}
		m.options, m.volume, m.root = first.options, first.volume, first.root
	}

	h.fs.attach(m)
	h.addMount(m)
	return nil
}

// attach puts the files of a mount over its target, and loads them from the volume on the device's first mount.
func (m *memFS) attach(mnt *mount) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if mnt.root == nil {
		mnt.root = newDir()
		for name, data := range mnt.volume.Files {
			mnt.root.put(name, &node{data: slices.Clone(data)})
		}
		m.used += mnt.root.size()
	}
	mnt.covered, _, _ = m.lookup(mnt.target)
	m.root.put(mnt.target, mnt.root)
}

// detach uncovers the target of a mount. isLast is true if the device has no other mounts.
func (m *memFS) detach(mnt *mount, isLast bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isLast {
		m.used -= mnt.root.size()
	}
	m.root.put(mnt.target, mnt.covered)
}

// remount changes a mount to mode, which is "rw" or "ro".
func (h *Host) remount(target, mode string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.mounts {
		if m.target == target {
			_, rest, _ := strings.Cut(m.options, ",")
			m.options = mode + "," + rest
			return nil
		}
	}
	return failf(32, "%s: mount point not mounted or bad option.", target)
}

func runUmount(c *call) error {
	if !c.argsMatch("*") {
		return c.unsupported()
	}
	h := c.host
	m := h.removeMount(c.abs(c.args[0]))
	if m == nil {
		return failf(32, "%s: not mounted.", c.args[0])
	}
	if m.device == nil {
		return nil
	}

	err := h.writeBack(m)
	h.fs.detach(m, len(h.mountsOf(m.device)) == 0)
	if err != nil {
		return fileError(32, c.args[0], err)
	}
	return nil
}

// removeMount removes and returns the newest mount with that target or device, or returns nil.
func (h *Host) removeMount(name string) *mount {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, m := range slices.Backward(h.mounts) {
		if m.target == name || m.source == name && m.device != nil {
			h.mounts = slices.Delete(h.mounts, i, i+1)
			return m
		}
	}
	return nil
}

// writeBack writes the files of a mount to its device if they have changed.
func (h *Host) writeBack(m *mount) error {
	if m.device == nil || m.isReadOnly() {
		return nil
	}
	files := map[string][]byte{}
	h.fs.mu.RLock()
	collectFiles(m.root, "", files)
	h.fs.mu.RUnlock()
	if maps.EqualFunc(files, m.volume.Files, bytes.Equal) {
		return nil
	}

	m.volume.Files = files
	d, offset := parentDisk(m.device)
	if d == nil || h.ctx.Err() != nil {
		return syscall.EIO
	}
	return m.volume.Write(d.Disk, offset, m.device.Size())
}

func collectFiles(dir *node, dirName string, files map[string][]byte) {
	for name, child := range dir.children {
		if child.children != nil {
			collectFiles(child, path.Join(dirName, name), files)
		} else {
			files[path.Join(dirName, name)] = slices.Clone(child.data)
		}
	}
}

func (h *Host) syncMounts() {
	for _, m := range h.listMounts() {
		_ = h.writeBack(&m) // sync(2) reports no errors
	}
}

func runSync(c *call) error {
	if !c.argsMatch("") && !c.argsMatch("*") {
		return c.unsupported()
	}
	c.host.syncMounts()
	return nil
}

func runMountpoint(c *call) error {
	if !c.argsMatch("-q *") {
		return c.unsupported()
	}
	if !slices.ContainsFunc(c.host.listMounts(), func(m mount) bool { return m.target == c.abs(c.args[1]) }) {
		return exitWith(32)
	}
	return nil
}

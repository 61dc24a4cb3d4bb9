package rescue

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Servers from other sources have all kinds of rescue systems: other providers', live systems on a USB stick, network boots. No
// greeting or hostname distinguishes them from an installed system. They are recognized by running in memory, with nothing on a
// disk except their boot medium.

// openGeneric is like Open, but tries each host key algorithm. A pin that an operator copied may be any of the machine's keys,
// and sshd presents only the type that the client asks for.
func openGeneric(ctx context.Context, o Options) (*Session, error) {
	s, err := openSession(ctx, o)
	if len(o.HostKeyPins) == 0 {
		return s, err
	}
	for _, algorithms := range [][]string{{ssh.KeyAlgoED25519}, {ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}, {ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521}} {
		if !errors.Is(err, ErrHostKey) {
			break
		}
		o.hostKeyAlgorithms = algorithms
		if retried, retryErr := openSession(ctx, o); retryErr == nil {
			return retried, nil
		} else if errors.Is(retryErr, ErrHostKey) || fleet.KindOf(retryErr) == fleet.Unauthorized {
			err = retryErr
		}
	}
	return s, err
}

// mount is a line of /proc/mounts.
type mount struct{ source, target, fsType, options string }

func parseMounts(text string) []mount {
	var all []mount
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 4 {
			all = append(all, mount{f[0], f[1], f[2], f[3]})
		}
	}
	return all
}

// isOnDisk reports whether the mount is backed by one of the machine's disks.
func (m mount) isOnDisk() bool {
	if m.fsType == "zfs" || m.fsType == "bcachefs" {
		return true
	}
	dev, ok := strings.CutPrefix(m.source, "/dev/")
	if !ok {
		return false
	}
	return !slices.ContainsFunc([]string{"loop", "ram", "zram", "sr", "nbd", "fd"}, func(kind string) bool {
		return strings.HasPrefix(dev, kind) && strings.Trim(dev[len(kind):], "0123456789p") == ""
	})
}

// checkRunsInMemory rejects a system that does not certainly run from memory.
func (s *Session) checkRunsInMemory(sections map[string]string) error {
	reason := installedSystemReason(parseMounts(sections["mounts"]), strings.Fields(sections["filesystems"]))
	if reason == "" {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s: the host identifies as %q and is not a rescue system: %s", s.server, sections["hostname"], reason).
		WithCause(fleet.Cause{Code: fleet.CodeNoRescue}).
		WithHint("boot its rescue system or an in-memory live system, and authorize the key from `%s` for root", fleet.Command("ssh-key show", ""))
}

// installedSystemReason returns why a system looks installed, or "" if it runs in memory. openDevices have a file system that
// the kernel has open, even if no mount shows it.
func installedSystemReason(mounts []mount, openDevices []string) string {
	mountAt := func(target string) mount {
		for _, m := range slices.Backward(mounts) { // the last mount hides earlier ones
			if m.target == target {
				return m
			}
		}
		return mount{}
	}
	root := mountAt("/")
	switch kind := root.fsType; {
	case kind == "":
		return "it does not report its root file system"
	case root.isOnDisk():
		return fmt.Sprintf("its root is on %s", root.source)
	case kind == "overlay" || kind == "aufs" || strings.HasPrefix(root.source, "/dev/"):
		if reason := diskBackedRootReason(root, mounts, openDevices); reason != "" {
			return reason
		}
	case !slices.Contains([]string{"rootfs", "tmpfs", "ramfs", "squashfs", "erofs", "iso9660", "nfs", "nfs4"}, kind):
		return fmt.Sprintf("its root is a %s that is not known to be in memory", kind)
	}

	for _, m := range mounts { // a root in memory with other directories on a disk is also an installed system
		if m.isOnDisk() && !isAllowedDiskMount(m.target) {
			return fmt.Sprintf("its %s is on %s", m.target, m.source)
		}
	}
	return ""
}

// diskBackedRootReason returns why an overlay or virtual-device root may be backed by a disk, or "". The backing mount may since
// have been hidden, but the kernel still has it open.
func diskBackedRootReason(root mount, mounts []mount, openDevices []string) string {
	for _, dir := range overlayDirs(root, "lowerdir=") {
		if m := mountContaining(dir, mounts); m.isOnDisk() && m.target == path.Clean(dir) {
			return fmt.Sprintf("its root is an overlay on %s", m.source)
		}
	}
	for _, dir := range overlayDirs(root, "upperdir=") {
		if m := mountContaining(dir, mounts); m.isOnDisk() {
			return fmt.Sprintf("writes to its root go to %s", m.source)
		} else if m.fsType == "tmpfs" || m.fsType == "ramfs" {
			return ""
		}
	}
	for _, dev := range openDevices {
		if (mount{source: "/dev/" + dev}).isOnDisk() && !slices.Contains([]string{"features", "stats", "debug", "tuning"}, dev) {
			return fmt.Sprintf("its root is a %s, and a file system on %s is in use", root.fsType, dev)
		}
	}
	return ""
}

// overlayDirs returns the directories of an overlay's lowerdir= or upperdir= option.
func overlayDirs(root mount, optionPrefix string) []string {
	for option := range strings.SplitSeq(root.options, ",") {
		if dirs, ok := strings.CutPrefix(option, optionPrefix); ok {
			return strings.Split(dirs, ":")
		}
	}
	return nil
}

// mountContaining returns the mount that holds p. It ignores the root mount, because p may date from before that became the root.
func mountContaining(p string, mounts []mount) mount {
	for p = path.Clean(p); p != "/" && p != "."; p = path.Dir(p) {
		for _, m := range slices.Backward(mounts) {
			if m.target == p {
				return m
			}
		}
	}
	return mount{}
}

// isAllowedDiskMount reports whether an in-memory system may have a disk mounted at target: its boot medium, or a disk that a
// person is inspecting.
func isAllowedDiskMount(target string) bool {
	return isLiveMediumPath(target) || slices.ContainsFunc([]string{"/mnt", "/media", "/tmp", "/root", "/target"}, func(dir string) bool {
		return target == dir || strings.HasPrefix(target, dir+"/")
	})
}

// isLiveMediumPath reports whether live systems (Debian, Ubuntu, Arch, Fedora and similar) mount their boot medium at target.
func isLiveMediumPath(target string) bool {
	return slices.ContainsFunc([]string{"/run", "/lib/live", "/usr/lib/live", "/cdrom", "/isodevice", "/livecd", "/initrd"}, func(dir string) bool {
		return target == dir || strings.HasPrefix(target, dir+"/")
	})
}

// bootMedia returns the devices that a live system booted from. They must not be installed on.
func bootMedia(mounts []mount) []string {
	var all []string
	for _, m := range mounts {
		if m.isOnDisk() && isLiveMediumPath(m.target) {
			all = append(all, strings.TrimPrefix(m.source, "/dev/"))
		}
	}
	return all
}

// withoutBootMedia removes the disks that a live system booted from.
func withoutBootMedia(disks []fleet.Disk, mounts []mount) []fleet.Disk {
	media := bootMedia(mounts)
	return slices.DeleteFunc(slices.Clone(disks), func(d fleet.Disk) bool {
		return slices.ContainsFunc(media, func(dev string) bool { return dev == d.Name || isPartitionOf(dev, d.Name) })
	})
}

// isPartitionOf reports, from the kernel's names, whether device is a partition of disk: sda1, nvme0n1p1.
func isPartitionOf(device, disk string) bool {
	if disk == "" {
		return false
	}
	if last := disk[len(disk)-1]; last >= '0' && last <= '9' {
		disk += "p"
	}
	number, ok := strings.CutPrefix(device, disk)
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}

package rescuehost

import "github.com/talos-manager/talos-manager/internal/simulator/world"

// Foreign describes another provider's rescue system, or a live system. It has the same tools as Hetzner's.
type Foreign struct {
	Hostname    string
	MOTD        string   // /etc/motd
	Mounts      []string // as in /proc/mounts, the root first
	Port        uint16   // sshd's port; 0 means 22
	Ext4Entries []string // the entries of /sys/fs/ext4: devices whose file system the kernel has open
}

// OVH returns another provider's rescue system, which has the same hostname as Hetzner's.
func OVH() *Foreign {
	return &Foreign{
		Hostname: "rescue", MOTD: "rescue mode: your data is on the disks, mount them to look at it\n",
		Mounts: []string{
			"overlay / overlay rw,relatime,lowerdir=/run/rescue/lower,upperdir=/run/rescue/rw/upper,workdir=/run/rescue/rw/work",
			"tmpfs /run/rescue/rw tmpfs rw,relatime",
			"/dev/loop0 /run/rescue/lower squashfs ro,relatime",
		},
	}
}

// DebianLive returns a live system from a USB stick or an ISO, with the mounts of Debian's live-boot.
func DebianLive() *Foreign {
	return &Foreign{
		Hostname: "debian", MOTD: "The programs included with the Debian GNU/Linux system are free software\n",
		Mounts: []string{
			"overlay / overlay rw,noatime,lowerdir=/run/live/rootfs/filesystem.squashfs/,upperdir=/run/live/overlay/rw,workdir=/run/live/overlay/work",
			"/dev/sr0 /run/live/medium iso9660 ro,noatime",
			"/dev/loop0 /run/live/rootfs/filesystem.squashfs squashfs ro,noatime",
			"tmpfs /run/live/overlay tmpfs rw,noatime,mode=755",
		},
		Ext4Entries: []string{"features"},
	}
}

// ImpermanentNixOS returns an installed NixOS with its root in memory and everything else on a disk.
func ImpermanentNixOS() *Foreign {
	return &Foreign{
		Hostname: "nixos", MOTD: "Welcome to NixOS\n",
		Mounts: []string{
			"tmpfs / tmpfs rw,relatime,mode=755",
			"/dev/sda2 /nix ext4 rw,relatime",
			"/dev/sda1 /boot vfat rw,relatime",
		},
		Ext4Entries: []string{"features", "sda2"},
	}
}

// NewForeign returns a rescue system that is not Hetzner's. Logins and host keys are as for New.
func NewForeign(m *world.Machine, r world.Rescue, o Options, f *Foreign) world.System {
	h := newHost(m, r, o)
	h.hostname, h.foreign = f.Hostname, f
	return h
}

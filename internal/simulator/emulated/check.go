package emulated

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
)

// CheckRescueSystem verifies that the running rescue system has the features by which scripts recognize Hetzner's. Tests that
// boot one anyway call it, which saves a separate boot.
func (m *Machine) CheckRescueSystem(ctx context.Context, t testing.TB) {
	t.Helper()
	c := checker{t, ctx, m}
	c.checkResemblesHetzner()
	c.checkDial()
	c.checkOutput("grep -w cx16 /proc/cpuinfo || echo CMPXCHG16B is off", "CMPXCHG16B is off") // see cpuModel
}

// checker runs test commands in a machine's rescue system.
type checker struct {
	testing.TB
	ctx context.Context
	m   *Machine
}

// CheckKexec makes the rescue system kexec into itself. It verifies that this does not count as a boot, that the host keys stay,
// and that the arrays are assembled automatically, as in Hetzner's.
func (m *Machine) CheckKexec(ctx context.Context, t testing.TB, arrays ...string) {
	t.Helper()
	c, boots := checker{t, ctx, m}, len(m.Boots())
	c.checkOutput("cd /root/.oldroot/nfs; kexec -l vmlinuz --initrd=initrd --reuse-cmdline && (sleep 0.2; systemctl kexec) >/dev/null 2>&1 </dev/null &")
	for range 2 {
		if _, err := m.Console().Await(ctx, "rescue: up"); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.AwaitRescue(ctx); err != nil {
		t.Fatal(err)
	}
	c.checkOutput("cat /proc/mdstat", arrays...)
	if b := m.Boots(); len(b) != boots {
		t.Errorf("a kexec counted as a boot: %v", b)
	}
}

// checkOutput runs a script and checks that its output contains each wanted string.
func (c checker) checkOutput(script string, wanted ...string) {
	c.Helper()
	out, err := c.m.Run(c.ctx, script)
	if err != nil {
		c.Fatal(err)
	}
	for _, w := range wanted {
		if !strings.Contains(out, w) {
			c.Errorf("%s\nprints no %q but\n%s", script, w, out)
		}
	}
}

// checkResemblesHetzner checks the features by which our scripts and others recognize Hetzner's rescue system.
func (c checker) checkResemblesHetzner() {
	c.Helper()
	c.checkOutput("hostname; cat /etc/motd", "rescue\n", "Welcome to the Hetzner Rescue System.")
	c.checkOutput("cat /proc/mounts", "overlay / overlay rw,relatime,lowerdir=/nfsroot,upperdir=/ramfs/root,workdir=/ramfs/work", " /root/.oldroot/nfs ")
	c.checkOutput("ip -o -4 addr show eth0; ip route", "10.0.2.15/24", "default via 10.0.2.2 dev eth0")
	c.checkOutput(`for tool in bash curl wget zstd xz bzip2 gzip dd cmp sha256sum sgdisk sfdisk parted partprobe wipefs blkdiscard blockdev blkid lsblk \
		udevadm mdadm lvm vgchange cryptsetup dmsetup smartctl nvme dmidecode lspci lscpu ethtool ip efibootmgr mkfs.vfat mkfs.xfs mkfs.ext4 \
		kexec perl nohup setsid ps pgrep pkill fuser mount umount awk flock timeout tac od truncate mktemp chroot reboot systemctl sshd; do
			command -v $tool >/dev/null || echo "no $tool"
		done; echo checked`, "checked")
	c.checkOutput("cat <(echo through /dev/fd) 2>&1; echo out >/dev/stdout", "through /dev/fd", "out")
	if out, err := c.m.Run(c.ctx, "set -e; curl --version; wget --version; lvm version; mdadm --version 2>&1; awk 'BEGIN{print 6*7}'"); err != nil {
		c.Errorf("%v: %s", err, out)
	}
}

// checkDial checks that Dial distinguishes a closed port from an open one.
func (c checker) checkDial() {
	c.Helper()
	conn, err := c.m.Dial(c.ctx, "tcp", "203.0.113.10:22")
	if err != nil {
		c.Fatal(err)
	}
	conn.Close()
	if conn, err := c.m.Dial(c.ctx, "tcp", "203.0.113.10:50000"); !errors.Is(err, syscall.ECONNREFUSED) {
		c.Errorf("nothing listens on port 50000, and dialling it gives %v, %v", conn, err)
	}
}

// Package rescuehost simulates the systems other than Talos that answer SSH on a machine: Hetzner's rescue system, other
// live systems, and a Debian that an earlier owner left. A real SSH server runs real bash scripts. mvdan.cc/sh interprets
// them on a file system that lives in memory for one boot, and the tools are written in Go on top of the world's sparse
// disks. No tool reads or writes a file of the real machine, and no real program runs.
//
// It is not a general Linux. It has the tools, options and shell features that internal/remote/rescue uses, and the commands that the
// docs and hints tell people to type. Anything else fails with an error and is never ignored.
//
//	Run: DHCP, sshd --------> sessions, jobs ------> reboot | kexec | power cut
//	     (sshDelay)           mounts, file system    everything of this boot is gone
package rescuehost

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Options configure a rescue system. The zero value is ready to use.
type Options struct {
	// DialExternal dials addresses that the world does not know. If it is nil, they are unreachable.
	DialExternal func(ctx context.Context, network, addr string) (net.Conn, error)
	// WWNDelay is how long after the boot the disks begin to report their WWNs.
	WWNDelay time.Duration
	// SwapDiskNames gives the disks each other's names in this boot, as kernels sometimes do.
	SwapDiskNames bool
	// TrimIsAdvisory makes the disks unable to guarantee that a discarded range reads as zero.
	TrimIsAdvisory bool
	// OnCommand is called with the command of every SSH session.
	OnCommand func(command string)
	// BootEntries are the UEFI entries of earlier installs. The last one is first in the boot order.
	BootEntries []BootEntry
}

// sshDelay is the time from the start of a rescue system, when Robot publishes its host keys, until sshd listens.
const sshDelay = 4 * time.Second

// Host is a system that answers SSH. It implements world.System and world.CtrlAltDelHandler.
type Host struct {
	machine   *world.Machine
	world     *world.World
	rescue    world.Rescue
	options   Options
	hostname  string
	installed bool     // an earlier owner's Debian, not a rescue system
	foreign   *Foreign // nil for Hetzner's rescue system
	bootedAt  time.Time

	ctx     context.Context // ends with this boot
	cancel  context.CancelFunc
	halted  chan world.Halt
	workers sync.WaitGroup

	tools     map[string]tool
	fs        *memFS
	processes processTable
	tempDirs  atomic.Int64 // counts the directories of mktemp

	mu           sync.Mutex
	disks        []*disk
	arrays       []*array
	mounts       []*mount
	efiEntries   []efiEntry
	bootOrder    []string
	loadedKernel *world.BootInfo
}

// New returns Hetzner's rescue system.
func New(m *world.Machine, r world.Rescue, o Options) world.System {
	return newHost(m, r, o)
}

// NewOldSystem returns the Debian that an earlier owner installed. Its sshd has host keys of its own and rejects every login.
func NewOldSystem(m *world.Machine, o Options) world.System {
	h := newHost(m, world.Rescue{}, o)
	h.installed = true
	return h
}

func newHost(m *world.Machine, r world.Rescue, o Options) *Host {
	h := &Host{
		machine: m, world: m.World, rescue: r, options: o, hostname: "rescue", bootedAt: time.Now(),
		halted: make(chan world.Halt, 1), tools: allTools(),
	}
	h.ctx, h.cancel = context.WithCancel(m.World.Context())
	return h
}

// Run boots the system, and returns when it reboots, is powered off, or ctx ends.
func (h *Host) Run(ctx context.Context) world.Halt {
	defer h.cancel()
	defer context.AfterFunc(ctx, h.cancel)()

	h.boot()
	h.world.Net.SetUp(h.machine.Addresses()...)
	defer h.world.Net.SetDown(h.machine.Addresses()...)
	if !h.installed && !h.world.Sleep(ctx, sshDelay) {
		return world.PowerOff
	}

	h.workers.Go(func() {
		if h.options.WWNDelay > 0 && h.world.Sleep(h.ctx, h.options.WWNDelay) {
			h.updateDeviceFiles()
		}
	})
	stopSSHD := h.startSSHD()

	mode := h.waitForHalt(ctx)
	stopSSHD()
	h.cancel()
	h.workers.Wait()
	return mode
}

// waitForHalt waits for the system to end. A clean shutdown writes the mounted file systems back; a power cut does not.
func (h *Host) waitForHalt(ctx context.Context) world.Halt {
	select {
	case mode := <-h.halted:
		h.syncMounts()
		return mode
	case <-h.machine.PowerButton():
		h.syncMounts()
		return world.PowerOff
	case <-ctx.Done():
		return world.PowerOff
	}
}

// CtrlAltDel reboots the system.
func (h *Host) CtrlAltDel() { h.halt(world.Reboot) }

// halt ends the system. Only the first call has an effect.
func (h *Host) halt(mode world.Halt) {
	select {
	case h.halted <- mode:
	default:
	}
}

// realTimeout converts a timeout from the world's time to real time. Work takes its real time however fast the world's
// clock runs, so a timeout of a minute or more, which should never expire, lasts at least 20 s.
func (h *Host) realTimeout(d time.Duration) time.Duration {
	if d >= time.Minute {
		return max(h.world.RealDuration(d), 20*time.Second)
	}
	return max(h.world.RealDuration(d), time.Millisecond)
}

// worldTimeSince returns how much of the world's time has passed since a real time.
func (h *Host) worldTimeSince(t time.Time) time.Duration {
	return time.Duration(float64(time.Since(t)) / float64(h.world.RealDuration(time.Hour)) * float64(time.Hour))
}

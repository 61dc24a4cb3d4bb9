// Package talosnode simulates a Talos node as the system of a world.Machine. The node boots from a disk, gets its machine config
// as Talos does, serves the real API, joins etcd, runs a kubelet, and goes through Talos' sequences until it reboots, powers off
// or loses power. It is an independent implementation of Talos 1.13 and 1.14, based on recordings of real nodes.
//
//	power on --> initialize --> [maintenance <--> ApplyConfiguration] --> boot --> running
//	                ^                                                                |
//	                +------------- reboot, upgrade, reset, a fatal error ------------+--> off
//
// It rejects the same requests as a real node, with the same messages. It has no kernel: addresses, routes and ingress rules
// filter new connections, but sysctls and modules only appear in the API. Durations follow the world's clock.
package talosnode

import (
	"context"
	"net"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Env is a node's environment outside its machine. Only Clusters is required.
type Env struct {
	Clusters   *Clusters        // shared by all nodes of a world
	Kubernetes world.Kubernetes // nil: clusters without Kubernetes
	// Outside dials addresses outside the world; nil means that there are none.
	Outside func(ctx context.Context, network, addr string) (net.Conn, error)
	// UserData returns a Cloud server's user data.
	UserData func(*world.Machine) []byte
	// Schematic looks up a schematic ID in the factory. If nil, every ID has no extensions and no kernel arguments.
	Schematic func(id string) (Schematic, bool)
}

// Schematic lists the additions that a schematic's installer image installs along with Talos.
type Schematic struct {
	Extensions []string // siderolabs/qemu-guest-agent
	KernelArgs []string
}

// system is Talos on one machine, across kexec reboots, until the machine loses power or goes through its firmware.
type system struct {
	machine    *world.Machine
	env        Env
	bootInfo   world.BootInfo
	ctrlAltDel chan struct{}
}

// New returns the system for a boot entry that the firmware found (world.FindBootDisk).
func New(m *world.Machine, boot world.BootInfo, env Env) world.System {
	return &system{machine: m, env: env, bootInfo: boot, ctrlAltDel: make(chan struct{}, 1)}
}

// Run implements world.System. A kexec reboot starts the kernel from disk without the firmware, so, as on a real machine, an
// armed rescue boot is not taken.
func (s *system) Run(ctx context.Context) world.Halt {
	for cold := s.bootInfo.Loader != ""; ; cold = false {
		faults := s.machine.CurrentFaults()
		if faults.WrongTalosVersion != "" {
			s.bootInfo.Version = faults.WrongTalosVersion
		}
		if v := s.bootInfo.Version; v == faults.KernelHangsVersion || cold && v == faults.ColdBootHangsVersion || s.bootInfo.Rejected && faults.SecureBoot {
			<-ctx.Done() // hang until the power is cut
			return world.PowerOff
		}
		if s.bootInfo.InitError != "" || faults.OwnExtensionsBreakBoot && len(s.bootInfo.OwnExtensions) > 0 {
			return s.failInit(ctx)
		}
		switch newNode(s).run(ctx) {
		case haltKexec:
			_, next, err := world.FindBootDisk(s.machine)
			if err != nil {
				return world.Reboot
			}
			s.bootInfo = next
		case haltPowerOff:
			return world.PowerOff
		default:
			return world.Reboot
		}
	}
}

// failInit reboots as Talos' init does when it cannot mount the root file system. machined has not started, so nothing reverts
// the upgrade.
func (s *system) failInit(ctx context.Context) world.Halt {
	s.machine.World.Log.Debug("talos init failed", "machine", s.machine.Name, "error", s.bootInfo.InitError)
	s.machine.World.Sleep(ctx, kernelTime+fatalRebootDelay)
	return world.Reboot
}

// CtrlAltDel implements world.CtrlAltDelHandler with a forced reboot.
func (s *system) CtrlAltDel() {
	select {
	case s.ctrlAltDel <- struct{}{}:
	default:
	}
}

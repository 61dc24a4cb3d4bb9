package rescuehost

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// runReboot starts a loaded kernel instead of rebooting, as newer versions of systemd do, unless that is switched off.
func runReboot(c *call) error {
	if !c.argsMatch("") {
		return c.unsupported()
	}
	if kernel := c.host.kexecKernel(); kernel != nil && !slices.Contains(c.env, "SYSTEMCTL_SKIP_AUTO_KEXEC=1") {
		return c.startKernel(kernel)
	}
	return c.haltAndWait(world.Reboot)
}

// haltAndWait ends the system. The SSH connection breaks without an exit status.
func (c *call) haltAndWait(mode world.Halt) error {
	c.host.halt(mode)
	<-c.host.ctx.Done()
	return exitWith(statusKilled)
}

func runKexec(c *call) error {
	if c.argsMatch("-e -x") {
		kernel := c.host.kexecKernel()
		if kernel == nil {
			return failf(255, "Nothing has been loaded!")
		}
		return c.startKernel(kernel)
	}

	flags := newFlags()
	kernel := flags.StringP("load", "l", "", "")
	initrd := flags.String("initrd", "", "")
	commandLine := flags.String("command-line", "", "")
	if flags.Parse(c.args) != nil || flags.NArg() > 0 || *kernel == "" || *initrd == "" {
		return c.unsupported()
	}
	return c.loadKernel(*kernel, *initrd, *commandLine)
}

// loadKernel also rejects a kernel whose initramfs lacks its modules. The real kexec would load it, and the machine would hang.
func (c *call) loadKernel(kernelFile, initrdFile, commandLine string) error {
	h := c.host
	kernel, err := h.fs.readFile(c.abs(kernelFile))
	if err != nil {
		return failf(255, "Cannot open `%s': %s", kernelFile, strerror(err))
	}
	initrd, err := h.fs.readFile(c.abs(initrdFile))
	if err != nil {
		return failf(255, "Cannot open `%s': %s", initrdFile, strerror(err))
	}
	boot, err := world.ReadKernel(kernel, initrd, commandLine)
	if err != nil || boot.Arch != h.machine.Arch {
		return failf(255, "Cannot determine the file type of %s", kernelFile)
	}

	h.mu.Lock()
	h.loadedKernel = &boot
	h.mu.Unlock()
	h.fs.putText("/sys/kernel/kexec_loaded", "1\n")
	return nil
}

// kexecKernel returns the kernel that kexec has loaded, or nil.
func (h *Host) kexecKernel() *world.BootInfo {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.loadedKernel
}

func (c *call) startKernel(kernel *world.BootInfo) error {
	c.host.syncMounts()
	c.host.machine.LoadKexec(*kernel)
	return c.haltAndWait(world.Kexec)
}

package talosnode

import (
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// boot runs the three sequences that every boot begins with.
func (q *sequencer) boot() {
	n := q.node
	if q.run(n.ctx, "initialize", false, n.beginInitialize) != nil {
		return
	}
	if q.run(n.ctx, "install", false, n.installPhases) != nil {
		return
	}
	_ = q.run(n.ctx, "boot", false, n.bootPhases)
}

func (q *sequencer) reboot(ctx context.Context, mode machine.RebootRequest_Mode, force bool) {
	_ = q.run(ctx, "reboot", force, func() []phase { return q.node.beginReboot(mode) })
}

func (q *sequencer) shutdown(ctx context.Context, skipDrain bool) {
	_ = q.run(ctx, "shutdown", true, func() []phase { return q.node.beginShutdown(skipDrain) })
}

func singleTaskPhase(name, taskName string, run func(context.Context) error) phase {
	return phase{name, []task{{taskName, run}}}
}

// beginInitialize starts bringing up the network and returns the phases that end when the node has a config.
func (n *node) beginInitialize() []phase {
	early := phase{name: "earlyServices"}
	for _, d := range n.earlyServices() {
		early.tasks = append(early.tasks, task{startTaskName(d.id), func(ctx context.Context) error { return n.startEarlyService(ctx, d) }})
	}
	n.spawn(n.bringUpNetwork)
	return []phase{
		singleTaskPhase("systemRequirements", "enforceKSPPRequirements", n.enforceRequirements),
		early,
		singleTaskPhase("usb", "waitForUSB", n.briefDelayTask),
		singleTaskPhase("meta", "reloadMeta", n.reloadLiveMeta),
		singleTaskPhase("dashboard", "startDashboard", func(ctx context.Context) error { n.services.start(dashboardService()); return nil }),
		singleTaskPhase("config", "loadConfig", n.waitForConfig),
	}
}

// bootPhases returns the sequence that mounts the disks and starts the services of a configured node.
func (n *node) bootPhases() []phase {
	return []phase{
		singleTaskPhase("memorySizeCheck", "memorySizeCheck", noopTask),
		singleTaskPhase("diskSizeCheck", "diskSizeCheck", noopTask),
		{"env", []task{{"waitForCARoots", noopTask}, {"setUserEnvVars", noopTask}}},
		singleTaskPhase("dbus", "startDBus", noopTask),
		singleTaskPhase("ephemeral", "mountEphemeralPartition", n.mountEphemeral),
		singleTaskPhase("udevSetup", "writeUdevRules", noopTask),
		singleTaskPhase("userDisks", "mountUserDisks", n.mountUserDisks),
		singleTaskPhase("userSetup", "writeUserFiles", noopTask),
		singleTaskPhase("startEverything", "startAllServices", n.startAllServices),
	}
}

// beginReboot notifies Kubernetes of the shutdown and returns the phases of a reboot. FORCE skips the notification and the graceful steps.
func (n *node) beginReboot(mode machine.RebootRequest_Mode) []phase {
	if mode == machine.RebootRequest_FORCE {
		return []phase{singleTaskPhase("reboot", "reboot", n.haltTask(haltReboot))}
	}
	kexec := mode == machine.RebootRequest_DEFAULT
	n.notifyShutdown(false)
	return append(append([]phase{
		singleTaskPhase("cleanup", "stopAllPods", n.stopAllPods),
		singleTaskPhase("dbus", "stopDBus", noopTask),
	}, n.stopPhases(kexec)...), singleTaskPhase("reboot", "reboot", n.haltTask(rebootKind(kexec))))
}

// beginShutdown notifies Kubernetes and returns the phases of a shutdown. The power button sets skipDrain.
func (n *node) beginShutdown(skipDrain bool) []phase {
	n.notifyShutdown(true)
	list := []phase{singleTaskPhase("storeShutdown", "storeShutdownEmergency", noopTask)}
	if !skipDrain {
		list = append(list, singleTaskPhase("drain", "cordonAndDrainNode", n.drain))
	}
	list = append(list, singleTaskPhase("cleanup", "stopAllPods", n.stopAllPods), singleTaskPhase("dbus", "stopDBus", noopTask))
	list = append(list, n.stopPhases(false)...)
	return append(list, singleTaskPhase("shutdown", "shutdown", func(ctx context.Context) error {
		n.sleep(ctx, lastUnmountTime)
		return n.haltTask(haltPowerOff)(ctx)
	}))
}

// lastUnmountTime is the time from the API's end to power-off, in which machined unmounts and syncs the rest.
const lastUnmountTime = 9 * time.Second

// beginLegacyUpgrade notifies Kubernetes of the shutdown and returns the phases of MachineService.Upgrade: drain, install,
// reboot. Before Talos 1.8 they wipe EPHEMERAL unless preserve is set.
func (n *node) beginLegacyUpgrade(in *machine.UpgradeRequest) []phase {
	n.notifyShutdown(true)
	kexec := in.GetRebootMode() == machine.UpgradeRequest_DEFAULT
	image, wipes := in.GetImage(), minorVersion(n.bootInfo.Version) < 8 && !in.GetPreserve()
	list := []phase{
		singleTaskPhase("drain", "cordonAndDrainNode", n.drain),
		singleTaskPhase("cleanup", "stopAllPods", n.stopAllPods),
		singleTaskPhase("dbus", "stopDBus", noopTask),
		singleTaskPhase("stopServices", "stopServicesForUpgrade", n.stopEphemeralServices),
		singleTaskPhase("unmount", "unmountPodMounts", noopTask),
		singleTaskPhase("unmountBind", "unmountSystemDiskBindMounts", noopTask),
		singleTaskPhase("unmountSystem", "unmountEphemeralPartition", noopTask),
		singleTaskPhase("volumeFinalize", "teardownLifecycle", noopTask),
		singleTaskPhase("upgrade", "upgrade", func(ctx context.Context) error { return n.runLegacyInstaller(ctx, image) }),
		singleTaskPhase("meta", "reloadMeta", n.reloadMetaFromDisk),
	}
	if wipes {
		list = append(list, singleTaskPhase("reset", "resetSystemDiskPartitions", n.wipePartitionsTask([]string{ephemeralLabel})))
	}
	if kexec {
		list = append(list, singleTaskPhase("kexec", "kexecPrepare", n.briefDelayTask))
	}
	return append(list, singleTaskPhase("stopEverything", "stopAllServices", n.stopAllServices), singleTaskPhase("reboot", "reboot", n.haltTask(rebootKind(kexec))))
}

// stopPhases returns the common phases of the sequences that take the node down.
func (n *node) stopPhases(kexec bool) []phase {
	list := []phase{
		singleTaskPhase("stopServices", "stopServicesForUpgrade", n.stopEphemeralServices),
		singleTaskPhase("umount", "unmountPodMounts", noopTask),
		singleTaskPhase("unmountBind", "unmountSystemDiskBindMounts", noopTask),
		singleTaskPhase("unmountSystem", "unmountEphemeralPartition", noopTask),
		singleTaskPhase("volumeFinalize", "teardownLifecycle", noopTask),
	}
	if kexec {
		list = append(list, singleTaskPhase("kexec", "kexecPrepare", n.briefDelayTask))
	}
	return append(list, singleTaskPhase("stopEverything", "stopAllServices", n.stopAllServices))
}

func rebootKind(kexec bool) haltKind {
	if kexec {
		return haltKexec
	}
	return haltReboot
}

func noopTask(context.Context) error { return nil }

func (n *node) briefDelayTask(ctx context.Context) error { return n.sleepOrErr(ctx, stepTime) }

// sleepOrErr sleeps for a simulated duration and returns ctx's error if it is cancelled.
func (n *node) sleepOrErr(ctx context.Context, d time.Duration) error {
	n.sleep(ctx, d)
	return ctx.Err()
}

// ignoreTaskError wraps a task so that only cancellation fails it.
func ignoreTaskError(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		_ = run(ctx)
		return ctx.Err()
	}
}

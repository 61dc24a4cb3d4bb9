package talosnode

//lint:file-ignore SA1019 the section machine.install is all that older versions have

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/meta"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A Talos that was started by kexec runs in memory until its config names an install disk: in machine.install, or since 1.14 in
// UnattendedInstallConfig. The installer then writes the disk, Talos saves its config to STATE and its META values to META, and
// it kexecs into the installed system. Source: talos v1alpha1_sequencer.go (Install), controllers/runtime/unattended_install.go.

// loadLiveMeta returns the META values of a system that runs in memory. Without a META partition they come from the kernel
// command line (talos ReloadMeta).
func (n *node) loadLiveMeta() (map[uint8]string, error) {
	if n.bootDisk != nil { // the META of another Talos installation takes precedence
		return world.ReadMeta(n.bootDisk)
	}
	values := map[uint8]string{}
	for arg := range strings.FieldsSeq(n.bootInfo.Cmdline) {
		encoded, ok := strings.CutPrefix(arg, constants.KernelParamEnvironment+"="+constants.MetaValuesEnvVar+"=")
		if !ok {
			continue
		}
		all, err := meta.DecodeValues(encoded)
		if err != nil {
			return nil, fmt.Errorf("error decoding meta values: %w", err)
		}
		for _, v := range all {
			values[v.Key] = v.Value
		}
	}
	return values, nil
}

// reloadLiveMeta loads META for a system that was not started from a disk.
func (n *node) reloadLiveMeta(ctx context.Context) error {
	if n.bootInfo.Meta == nil {
		values, err := n.loadLiveMeta()
		if err != nil {
			return err
		}
		n.mu.Lock()
		n.meta = values
		n.mu.Unlock()
	}
	return n.briefDelayTask(ctx)
}

// installPhases returns the install sequence. It is empty for an installed system without a staged upgrade.
func (n *node) installPhases() []phase {
	if n.installDisk() != nil {
		return n.stagedUpgradePhases()
	}
	return []phase{
		singleTaskPhase("install", "install", n.installToDisk),
		singleTaskPhase("meta", "reloadMeta", noopTask),
		singleTaskPhase("saveMeta", "flushMeta", noopTask),
		singleTaskPhase("stopEverything", "stopAllServices", n.stopAllServices),
		singleTaskPhase("kexec", "kexecPrepare", n.briefDelayTask),
		singleTaskPhase("reboot", "reboot", n.haltTask(haltKexec)),
	}
}

// installToDisk installs Talos on the config's disk. If the config names no disk it waits forever, like Talos, which starts
// nothing before it is installed.
func (n *node) installToDisk(ctx context.Context) error {
	image, disk, err := n.installTarget()
	if errors.Is(err, errNoInstallDisk) {
		n.log("machined", "install: %v", err)
		<-ctx.Done()
		return ctx.Err()
	}

	if err != nil {
		return err
	}
	spec, err := n.resolveInstallerImage(image)
	if err != nil {
		return err
	}

	if err := n.sleepOrErr(ctx, upgradeTime); err != nil {
		return err
	}
	spec.Loader = world.LoaderGRUB
	if n.machine.UEFI || spec.Arch == "arm64" {
		spec.Loader = world.LoaderSDBoot
	}

	if err := world.InstallImage(disk, spec); err != nil {
		return err
	}
	n.mu.Lock()
	n.bootDisk = disk
	values := cloneMeta(n.meta)
	n.mu.Unlock()

	if err := world.WriteMeta(disk, values); err != nil {
		return err
	}
	return n.persistConfig(n.config())
}

var errNoInstallDisk = errors.New("no disk matched the selector")

// installTarget returns the installer image and the disk that the config specifies.
func (n *node) installTarget() (image string, disk *world.Disk, err error) {
	cfg := n.config()
	if cfg == nil {
		return "", nil, errNoInstallDisk
	}
	if doc := cfg.UnattendedInstallConfig(); doc != nil {
		match := doc.VolumeSelector()
		disk, err = n.firstMatchingDisk(&match)
		return doc.InstallerImage(), disk, err
	}

	if cfg.RawV1Alpha1() == nil || cfg.RawV1Alpha1().MachineConfig == nil || cfg.RawV1Alpha1().MachineConfig.MachineInstall == nil {
		return "", nil, errNoInstallDisk
	}
	install := cfg.RawV1Alpha1().MachineConfig.MachineInstall
	match, err := install.DiskMatchExpression()
	switch {
	case err != nil:
		return "", nil, err
	case match != nil:
		disk, err = n.firstMatchingDisk(match)
	default:
		if disk = resources.FindDiskByPath(n.machine, install.InstallDisk); disk == nil {
			err = errNoInstallDisk
		}
	}

	return install.InstallImage, disk, err
}

func (n *node) firstMatchingDisk(match *cel.Expression) (*world.Disk, error) {
	for i, d := range n.machine.Disks {
		matches, err := match.EvalBool(celenv.DiskLocator(), map[string]any{"disk": resources.DiskCELValue(i, d), "system_disk": false})
		if err == nil && matches {
			return d, nil
		}
	}
	return nil, errNoInstallDisk
}

package machineconfig

//lint:file-ignore SA1019 machine.install is all that Talos before 1.14 has

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (in *Input) installTarget() string { return cmp.Or(in.InstallSelector, in.InstallDisk) }

func isDevicePath(target string) bool { return strings.HasPrefix(target, "/dev/") }

// diskExpression returns the CEL expression for a WWID, "serial:…" or a path in /dev.
func diskExpression(target string) string {
	switch serial, isSerial := strings.CutPrefix(target, "serial:"); {
	case isSerial:
		return fmt.Sprintf("disk.serial == %q", serial)
	case strings.HasPrefix(target, "/dev/disk/"):
		return fmt.Sprintf("%q in disk.symlinks", target)
	case isDevicePath(target):
		return fmt.Sprintf("disk.dev_path == %q", target)
	}
	return fmt.Sprintf("disk.wwid == %q", target)
}

// DiskChoice is the install disk among the disks of a server.
type DiskChoice struct {
	Chosen fleet.Disk
	Disks  []fleet.Disk
	// SelfInstall means that Talos wipes the first disk that matches. Otherwise it only validates the selector.
	SelfInstall bool
	// Reboots means that another kernel starts first, which may name the disks differently.
	Reboots bool
}

// SelectorProblem returns why a machine config does not select exactly the chosen disk, or "".
func (choice DiskChoice) SelectorProblem(machineConfig []byte) (string, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return "", err
	}
	selector, err := choice.selectorOf(c)
	if err != nil || selector == "" {
		return "", err
	}
	problem := func(what string, d fleet.Disk) string {
		return fmt.Sprintf("the install disk selector (%s) %s %s", selector, what, fleet.DescribeDisks([]fleet.Disk{d}))
	}

	if choice.match(selector, choice.Chosen) == matchNo {
		return problem("does not match the chosen disk", choice.Chosen), nil
	}
	for _, d := range choice.Disks {
		match := choice.match(selector, d)
		isAtRisk := match == matchYes || match == matchMaybe && choice.SelfInstall
		if d.Name != choice.Chosen.Name && isAtRisk {
			return problem("can also match disk", d), nil
		}
	}
	return "", nil
}

// selectorOf returns the install disk setting as a CEL expression, or "" if Talos does not evaluate any.
func (choice DiskChoice) selectorOf(c config.Provider) (string, error) {
	if doc := c.UnattendedInstallConfig(); doc != nil && choice.SelfInstall {
		return doc.VolumeSelector().String(), nil
	}
	raw := c.RawV1Alpha1()
	if raw == nil || raw.MachineConfig == nil || raw.MachineConfig.MachineInstall == nil {
		return "", nil
	}

	install := raw.MachineConfig.MachineInstall
	switch expression, err := install.DiskMatchExpression(); {
	case err != nil:
		return "", err
	case expression != nil:
		return expression.String(), nil
	case choice.SelfInstall && install.InstallDisk != "":
		return diskExpression(install.InstallDisk), nil
	}
	return "", nil
}

func (choice DiskChoice) match(selector string, d fleet.Disk) selectorMatch {
	for _, linked := range choice.Disks { // a diskView knows no links
		if linked.Link == "" || selector != diskExpression(linked.Link) {
			continue
		}
		if d.Link == linked.Link {
			return matchYes
		}
		return matchNo
	}

	view := newDiskView(&d, false)
	isVirtioSCSI := strings.HasPrefix(d.Name, "sd") && (d.Transport == "" || d.Transport == "virtio")
	if isVirtioSCSI {
		view.variants = view.variants[1:] // Talos sees only what sysfs has
	}
	if choice.Reboots {
		view.unknown = slices.Concat(view.unknown, unknownFields("dev_path"))
	}
	match, _ := view.matches(selector) // a selector that fails matches nothing
	return match
}

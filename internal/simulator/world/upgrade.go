package world

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// A disk holds up to two systems, one of them the default. GRUB keeps them in the folders A and B of BOOT and names the default
// in grub.cfg. systemd-boot keeps them as unified kernel images on EFI, and a firmware variable names the default. An upgrade
// writes the other slot and makes it the default. It ignores which system is running, so a second upgrade before a reboot
// overwrites the running one. Source: talos internal/app/machined/pkg/runtime/v1alpha1/bootloader/{grub,sdboot}.

// UpgradeImage installs a second system, makes it the default, and returns the entry of the previous default. META, STATE,
// EPHEMERAL and the loader are unchanged. With GRUB, a non-empty cmdline replaces the image's own.
func UpgradeImage(d *Disk, s ImageSpec, cmdline string) (previous string, err error) {
	if cmdline == "" {
		cmdline = s.Cmdline()
	}
	err = d.updateBootVolume(func(boot *Volume) error {
		menu := parseGrubMenu(boot.Files[grubFile])
		previous = menu.flipDefault()
		menu.entries[menu.defaultLabel] = grubEntry{version: s.Version, cmdline: grubQuote(cmdline)}
		boot.Files[menu.defaultLabel+"/vmlinuz"] = s.Kernel()
		boot.Files[menu.defaultLabel+"/initramfs.xz"] = s.Initramfs()
		boot.Files[grubFile] = menu.encode()
		return nil
	}, func(efi *Volume) error {
		names := listUKIs(efi)
		previous = selectUKI(names, d.loaderDefault())
		next := nextUKIName(s.Version, names)
		for _, name := range names {
			if name != previous {
				delete(efi.Files, path.Join(ukiDir, name))
			}
		}
		efi.Files[path.Join(ukiDir, next)] = s.UKI()
		d.setLoaderDefault(next)
		return nil
	})
	return previous, err
}

// RevertImage makes the disk's other system the default.
func RevertImage(d *Disk) error {
	return d.updateBootVolume(func(boot *Volume) error {
		menu := parseGrubMenu(boot.Files[grubFile])
		menu.flipDefault()
		if _, ok := menu.entries[menu.defaultLabel]; !ok {
			return errors.New(`cannot rollback to "", label does not exist`)
		}
		boot.Files[grubFile] = menu.encode()
		return nil
	}, func(efi *Volume) error {
		names := listUKIs(efi)
		current := selectUKI(names, d.loaderDefault())
		i := slices.IndexFunc(names, func(name string) bool { return name != current })
		if i < 0 {
			return errors.New("previous UKI not found")
		}
		d.setLoaderDefault(names[i])
		return nil
	})
}

// updateBootVolume modifies the partition that holds the disk's systems. It calls updateGRUB on BOOT, or updateUKIs on EFI for
// systemd-boot.
func (d *Disk) updateBootVolume(updateGRUB, updateUKIs func(*Volume) error) error {
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		return err
	}
	if g.Find("EFI") == nil {
		return ErrNoTalos
	}
	v, rec, err := readSystemVolume(d, g, "EFI")
	if err != nil {
		return err
	}

	label, change := "EFI", updateUKIs
	if rec.usesGRUB(d.isUEFI()) {
		if label, change = "BOOT", updateGRUB; g.Find(label) == nil {
			return fmt.Errorf("no partition %s: %w", label, ErrCorrupt)
		}
		if v, _, err = readSystemVolume(d, g, label); err != nil {
			return err
		}
	}

	if err := change(v); err != nil {
		return err
	}
	p := g.Find(label)
	return v.Write(d, p.Start, p.Size)
}

// listUKIs returns the unified kernel images on EFI, sorted by name, which puts the oldest version first.
func listUKIs(efi *Volume) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(efi.Files)) {
		if path.Dir(name) == ukiDir && strings.HasSuffix(name, ".efi") {
			names = append(names, path.Base(name))
		}
	}
	return names
}

// selectUKI returns the image that boots: the default if it exists, or else the newest.
func selectUKI(names []string, defaultEntry string) string {
	for _, name := range names {
		if strings.EqualFold(name, defaultEntry) {
			return name
		}
	}
	if len(names) == 0 {
		return ""
	}
	return names[len(names)-1]
}

// nextUKIName returns an unused name for an image of a version: Talos-v1.14.1.efi, then Talos-v1.14.1~1.efi.
func nextUKIName(version string, names []string) string {
	highest := -1
	for _, name := range names {
		nameVersion, index, hasIndex := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(name, "Talos-"), ".efi"), "~")
		if nameVersion != version {
			continue
		}
		n := 0
		if hasIndex {
			n, _ = strconv.Atoi(index)
		}
		highest = max(highest, n)
	}
	if highest < 0 {
		return "Talos-" + version + ".efi"
	}
	return fmt.Sprintf("Talos-%s~%d.efi", version, highest+1)
}

// isUEFI reports whether the disk's machine boots by UEFI.
func (d *Disk) isUEFI() bool {
	return d.machine != nil && (d.machine.UEFI || d.machine.Arch == "arm64")
}

// loaderDefault returns the firmware variable LoaderEntryDefault. It belongs to the machine, so writing another image to the
// disk does not change it.
func (d *Disk) loaderDefault() string {
	if d.machine == nil {
		return ""
	}
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	return d.machine.defaultEntry
}

func (d *Disk) setLoaderDefault(name string) {
	if d.machine == nil {
		return
	}
	d.machine.mu.Lock()
	defer d.machine.mu.Unlock()
	d.machine.defaultEntry = name
}

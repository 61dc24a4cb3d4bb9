package world

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// ErrNoTalos means that a disk has no Talos installation.
var ErrNoTalos = errors.New("no Talos on the disk")

// BootInfo describes the system that the firmware and boot loader find on a disk.
type BootInfo struct {
	Version, Arch, Platform, Schematic string
	Extensions                         []string
	Loader                             string // grub or sd-boot, depending on the firmware
	Entry                              string // loader entry: A, B, or Talos-v1.14.1.efi
	Cmdline                            string
	Meta                               map[uint8]string // nil if META is invalid
	Installed
}

// KernelArg returns the value of the last name=value argument on the kernel command line.
func (b BootInfo) KernelArg(name string) (string, bool) {
	value, found := "", false
	for arg := range strings.FieldsSeq(b.Cmdline) {
		if k, v, _ := strings.Cut(arg, "="); k == name {
			value, found = v, true
		}
	}
	return value, found
}

// FindBootDisk returns the machine's first disk that boots Talos.
func FindBootDisk(m *Machine) (*Disk, BootInfo, error) {
	lastErr := ErrNoTalos
	for _, d := range m.Disks {
		info, err := ReadBoot(d)
		if err == nil {
			return d, info, nil
		}
		if !errors.Is(err, ErrNoTalos) {
			lastErr = err
		}
	}
	return nil, BootInfo{}, lastErr
}

// ReadBoot returns the system that the machine's firmware would boot from d. BIOS runs GRUB, which takes the command line from
// grub.cfg. UEFI runs systemd-boot, which takes it from the UKI and its addons.
//
// The error is ErrNoTalos if the disk has no Talos. It is ErrCorrupt if the image is incomplete, damaged, mixed with another
// image, or written over unwiped data.
func ReadBoot(d *Disk) (BootInfo, error) {
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		return BootInfo{}, fmt.Errorf("%s: %w: %w", d.Name, ErrNoTalos, err)
	}
	if g.Find("EFI") == nil || g.Find("META") == nil {
		return BootInfo{}, fmt.Errorf("%s: %w", d.Name, ErrNoTalos)
	}
	info, err := readBootPartitions(d, g, d.isUEFI())
	if err != nil {
		return BootInfo{}, fmt.Errorf("%s: %w", d.Name, err)
	}
	if d.machine != nil && d.machine.Arch != info.Arch {
		return BootInfo{}, fmt.Errorf("%s: %w: an image for %s on %s", d.Name, ErrNoTalos, info.Arch, d.machine.Arch)
	}
	info.Meta, _ = ReadMeta(d)
	return info, nil
}

func readBootPartitions(d *Disk, g *GPT, uefi bool) (BootInfo, error) {
	efi, rec, err := readSystemVolume(d, g, "EFI")
	if err != nil {
		return BootInfo{}, err
	}
	var boot *Volume
	if g.Find("BOOT") != nil {
		var bootRec imageRecord
		if boot, bootRec, err = readSystemVolume(d, g, "BOOT"); err != nil {
			return BootInfo{}, err
		}
		if bootRec.Build != rec.Build {
			return BootInfo{}, fmt.Errorf("EFI and BOOT are of different images: %w", ErrCorrupt)
		}
		if err := checkGRUBCore(d, g); err != nil {
			return BootInfo{}, err
		}
	}

	grub := rec.usesGRUB(uefi)
	switch {
	case grub && boot != nil:
		return readGrubBoot(boot)
	case !grub && uefi:
		return readUKIBoot(efi, d.loaderDefault(), rec.Arch)
	}
	return BootInfo{}, fmt.Errorf("%w: its loader %s does not suit this firmware", ErrNoTalos, rec.Loader)
}

func (r imageRecord) usesGRUB(uefi bool) bool {
	return r.Loader == LoaderGRUB || r.Loader == LoaderDual && !uefi
}

// readSystemVolume reads the EFI or BOOT partition and its image record.
func readSystemVolume(d *Disk, g *GPT, label string) (*Volume, imageRecord, error) {
	p := g.Find(label)
	if p.Start+p.Size > d.SizeBytes {
		return nil, imageRecord{}, fmt.Errorf("%s ends behind the disk: %w", label, ErrCorrupt)
	}
	v, err := ReadVolume(d, p.Start, p.Size)
	if errors.Is(err, ErrNoVolume) {
		err = fmt.Errorf("%s: %w: %w", label, ErrCorrupt, err)
	}
	if err != nil {
		return nil, imageRecord{}, err
	}
	var rec imageRecord
	if err := json.Unmarshal(v.Files[recordFile], &rec); err != nil {
		return nil, imageRecord{}, fmt.Errorf("%s: %w: %w", label, ErrCorrupt, err)
	}
	return v, rec, nil
}

func checkGRUBCore(d *Disk, g *GPT) error {
	p := g.Find("BIOS")
	if p == nil {
		return fmt.Errorf("BIOS is missing: %w", ErrCorrupt)
	}
	core := make([]byte, coreSize+sha256.Size)
	if _, err := d.ReadAt(core, p.Start); err != nil {
		return err
	}
	if sum := sha256.Sum256(core[:coreSize]); !bytes.Equal(sum[:], core[coreSize:]) {
		return fmt.Errorf("BIOS: %w", ErrCorrupt)
	}
	return nil
}

// InstallImage wipes the disk and writes an image to it, like the Talos installer with wipe.
func InstallImage(d *Disk, s ImageSpec) error {
	img, err := BuildImage(s)
	if err != nil {
		return err
	}
	d.Discard(0, d.SizeBytes)
	for _, p := range img.parts {
		if _, err := d.WriteAt(p.data, p.off); err != nil {
			return err
		}
	}
	return MoveBackupGPT(d)
}

// MoveBackupGPT moves the backup partition table to the end of the disk, as the first boot does.
func MoveBackupGPT(d *Disk) error {
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		return err
	}
	return g.Write(d, d.SizeBytes)
}

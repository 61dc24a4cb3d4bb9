package world

import (
	"bytes"
	"debug/pe"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// ukiDir is the directory in which systemd-boot searches for unified kernel images.
const ukiDir = "EFI/Linux"

// readUKIBoot returns what systemd-boot would start from an EFI partition. The command line is the image's, followed by its
// addons' in name order (systemd src/boot/stub.c).
func readUKIBoot(efi *Volume, defaultEntry, arch string) (BootInfo, error) {
	entry := selectUKI(listUKIs(efi), defaultEntry)
	name := path.Join(ukiDir, entry)
	image := efi.Files[name]
	cmdline, ok := ukiSection(image, ukiCmdline)
	if entry == "" || !ok {
		return BootInfo{}, fmt.Errorf("EFI has no kernel: %w", ErrCorrupt)
	}

	kernel, _ := ukiSection(image, ".linux")
	initramfs, _ := ukiSection(image, ".initrd")
	info, err := ReadKernel(kernel, initramfs, strings.Join(append([]string{string(cmdline)}, addonCmdlines(efi, name, arch)...), " "))
	if err != nil {
		return BootInfo{}, fmt.Errorf("%s: %w: %w", entry, ErrCorrupt, err)
	}
	info.Loader, info.Entry = LoaderSDBoot, entry
	return info, nil
}

// addonCmdlines returns the command lines of an image's addons. Like the firmware and the stub, it skips files that are not
// executables for this machine or that contain a kernel.
func addonCmdlines(efi *Volume, image, arch string) []string {
	machine := map[string]uint16{"amd64": pe.IMAGE_FILE_MACHINE_AMD64, "arm64": pe.IMAGE_FILE_MACHINE_ARM64}[arch]
	var all []string
	for _, name := range slices.Sorted(maps.Keys(efi.Files)) {
		if path.Dir(name) != image+".extra.d" || !strings.HasSuffix(name, ".addon.efi") {
			continue
		}
		f, err := pe.NewFile(bytes.NewReader(efi.Files[name]))
		if err != nil || f.Machine != machine || f.Section(".linux") != nil || f.Section(".cmdline") == nil {
			continue
		}
		o, ok := f.OptionalHeader.(*pe.OptionalHeader64)
		if !ok || o.Subsystem != pe.IMAGE_SUBSYSTEM_EFI_APPLICATION {
			continue
		}
		s := f.Section(".cmdline")
		data, err := s.Data()
		if err != nil || int(s.VirtualSize) > len(data) {
			continue
		}
		text, _, _ := strings.Cut(string(data[:s.VirtualSize]), "\x00")
		all = append(all, strings.TrimSpace(text))
	}

	return all
}

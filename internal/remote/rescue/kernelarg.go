package rescue

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Image is a Talos image that was written to a disk.
type Image struct {
	Disk         fleet.Disk
	Architecture fleet.Architecture
	Firmware     string // "bios" or "uefi": how the rescue system was booted
	// CodelessArgPrefix is the start of a talos.config argument without a one-time code that an image may have sealed in, as images
	// made for the Rails application do. "" allows none.
	CodelessArgPrefix string
}

// KernelArgumentResult is the outcome of AddKernelArgument.
type KernelArgumentResult struct {
	Location string // where the argument is stored, for display
	// HasCodelessArg is set if the kernel that this machine boots has its own sealed argument, which begins with Image.CodelessArgPrefix.
	HasCodelessArg bool
}

// AddKernelArgument adds talos.config=… to every boot path of an image, replacing an earlier one: to grub.cfg, and in an addon
// beside each unified kernel image, whose own command line is sealed. The error is fleet.Refused if the image would boot without
// the argument on this firmware.
func (s *Session) AddKernelArgument(ctx context.Context, image Image, argument string) (KernelArgumentResult, error) {
	if err := checkConfigArgument(argument); err != nil {
		return KernelArgumentResult{}, err
	}
	all, err := s.readPartitionTable(ctx, image.Disk)
	if err != nil {
		return KernelArgumentResult{}, err
	}
	nodes := map[string]string{}
	for _, p := range all {
		nodes[p.Name] = p.Node
	}
	if err := s.writeFile(ctx, "addon.efi", buildAddon(image.Architecture, argument)); err != nil {
		return KernelArgumentResult{}, err
	}
	out, err := s.runScript(ctx, "kernel-argument.sh", argument, nodes["BOOT"], nodes["EFI"])
	if err != nil {
		return KernelArgumentResult{}, fleet.Errorf(fleet.Refused, "set the kernel argument of the image on disk %s: %w", image.Disk.ID(), err)
	}
	return parseKernelArgumentResult(image, argument, out)
}

// checkConfigArgument rejects anything but a single, well-formed talos.config argument.
func checkConfigArgument(argument string) error {
	value, ok := strings.CutPrefix(argument, "talos.config=")
	for _, c := range value {
		ok = ok && c > ' ' && c < 0x7f && c != '"' && c != '\''
	}
	if !ok || value == "" {
		return fleet.Errorf(fleet.Invalid, "%q is not a valid talos.config kernel argument", argument)
	}
	return nil
}

// parseKernelArgumentResult checks from the output of kernel-argument.sh that this machine will boot with the argument. BIOS
// runs GRUB. UEFI runs a unified kernel image, or GRUB if there is none (Talos before 1.10).
func parseKernelArgumentResult(image Image, argument, out string) (result KernelArgumentResult, err error) {
	var locations []string
	grub, unified := false, false
	uefi := image.Firmware == "uefi" || image.Architecture == fleet.ARM64
	for line := range strings.Lines(out) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, sealed, _ := strings.Cut(rest, " ")
		switch kind {
		case "grub":
			grub, locations = true, append(locations, "grub.cfg")
		case "uki":
			unified, locations = true, append(locations, "an addon beside "+name)
		case "sealed":
			// The sealed text may run on into the file's next section.
			switch ours := strings.HasPrefix(sealed, argument); {
			case !ours && strings.HasPrefix(sealed, image.CodelessArgPrefix) && image.CodelessArgPrefix != "" && !strings.Contains(sealed, "code="):
				result.HasCodelessArg = uefi
			case !ours:
				return result, fleet.Errorf(fleet.Refused, "the image's %s has a built-in kernel argument, %s, which cannot be changed", name, sealed).
					WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("build the image without talos.config, or with exactly %s", argument)
			}
			unified, locations = true, append(locations, name+" itself")
		}
	}

	if boots := grub || uefi && unified; !boots {
		return result, fleet.Errorf(fleet.Refused, "the image on disk %s cannot boot with %s: it has %s", image.Disk.ID(), image.Firmware, describeLoaders(locations)).
			WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("use an image for this firmware, such as the factory's metal image")
	}
	result.Location = strings.Join(locations, " and ")
	return result, nil
}

func describeLoaders(locations []string) string {
	if len(locations) == 0 {
		return "neither grub.cfg nor a unified kernel image"
	}
	return "only " + strings.Join(locations, " and ")
}

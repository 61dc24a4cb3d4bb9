package imagefactory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// validateValues rejects values that the factory accepts but no server could use.
func (d *document) validateValues() error {
	c := d.Customization
	for i, arg := range c.ExtraKernelArgs {
		if err := checkKernelArg(fmt.Sprintf("schematic: extraKernelArgs[%d]", i), arg); err != nil {
			return err
		}
	}

	names := c.SystemExtensions.OfficialExtensions
	for i, name := range names {
		location := fmt.Sprintf("schematic: officialExtensions[%d]", i)
		switch {
		case !strings.Contains(name, "/") || strings.ContainsAny(name, ":@ "):
			return fleet.Errorf(fleet.Invalid, "%s: %q is not a valid extension name", location, name).
				WithHint("use a name like siderolabs/gvisor, without a version: the factory matches it to the Talos version")
		case slices.Contains(names[:i], name):
			return fleet.Errorf(fleet.Invalid, "%s: %s is listed twice", location, name).WithHint("remove one")
		}
	}

	for i, m := range c.Meta {
		location := fmt.Sprintf("schematic: meta[%d]", i)
		switch {
		case m.Key == 0:
			return fleet.Errorf(fleet.Invalid, "%s: META has no key 0", location).WithHint("keys are 0x6 to 0xff; 0xc to 0xe are reserved for users")
		case slices.ContainsFunc(c.Meta[:i], func(other metaValue) bool { return other.Key == m.Key }):
			return fleet.Errorf(fleet.Invalid, "%s: key %#x is listed twice", location, m.Key).WithHint("remove one")
		}
	}

	if o := c.SecureBoot.EnrollKeys; !slices.Contains([]string{"", "off", "manual", "if-safe", "force"}, o) {
		return fleet.Errorf(fleet.Invalid, "schematic: invalid enrollKeys %q", o).WithHint("use off, manual, if-safe or force")
	}
	if s := c.DiskImage.SectorSize; !slices.Contains([]uint{0, 512, 4096}, s) {
		return fleet.Errorf(fleet.Invalid, "schematic: invalid sectorSize %d", s).WithHint("use 512 or 4096")
	}

	if d.Overlay.Name == "" && (d.Overlay.Image != "" || len(d.Overlay.Options) > 0) {
		return fleet.Errorf(fleet.Invalid, "schematic: the overlay has no name").WithHint("set the name that the factory lists, like name: rpi_generic")
	}
	return nil
}

// checkKernelArg checks that arg is exactly one kernel argument.
func checkKernelArg(location, arg string) error {
	quoted, several := false, strings.ContainsAny(arg, "\n\r")
	for _, r := range arg {
		quoted = quoted != (r == '"')
		several = several || r == ' ' && !quoted || r == '\t' && !quoted
	}
	switch {
	case strings.TrimLeft(arg, "-") == "":
		return fleet.Errorf(fleet.Invalid, "%s: must not be empty", location).WithHint("remove it")
	case quoted:
		return fleet.Errorf(fleet.Invalid, "%s: %q has an unclosed quote", location, arg).WithHint("close it")
	case several:
		return fleet.Errorf(fleet.Invalid, "%s: %q is several arguments", location, arg).WithHint("list each as a separate item; put values with spaces in double quotes")
	}
	return nil
}

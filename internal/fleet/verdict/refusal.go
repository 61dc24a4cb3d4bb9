package verdict

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// refusals returns the reasons why an install on d would stop halfway or fail to boot.
func (in *Input) refusals(d fleet.Disk) []error {
	if in.InMaintenanceMode { // Talos handles all of this itself
		return nil
	}
	var all []error
	for _, err := range []error{in.checkDiskResponds(d), in.checkTools(d), in.checkSectorSize(d)} {
		if err != nil {
			all = append(all, err)
		}
	}
	return all
}

func (in *Input) checkDiskResponds(d fleet.Disk) error {
	if !d.Unresponsive {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "disk %s of server %s is not responding", DiskAnswerName(d), in.Server.Name).
		WithCause(fleet.Cause{Code: fleet.CodeDiskFailing, Disks: []fleet.Disk{d}}).
		WithHint("ask Hetzner to replace it, or install on another one: %s", fleet.Command("server assign", in.Server.Ref(), "--disk", "WWID"))
}

// checkTools rejects up front an install that would stop halfway for lack of a program. Facts from before tools were recorded pass.
func (in *Input) checkTools(d fleet.Disk) error {
	f := in.Server.Facts
	needs := []string{"curl", "flock", "setsid", "lsblk", "wipefs", "blockdev", "sfdisk", "mount", "umount", "cmp"}
	file, _, _ := strings.Cut(in.Image.File, "?")
	if decompressor, ok := map[string]string{".zst": "zstd", ".xz": "xz", ".gz": "gzip"}[path.Ext(file)]; ok {
		needs = append(needs, decompressor)
	}

	if in.Image.Kexec {
		needs = append(needs, "kexec")
	}
	for _, a := range f.ArraysOn(d) {
		if a.Active {
			needs = append(needs, map[string][]string{"md": {"mdadm"}, "lvm": {"dmsetup"}, "ceph": {"dmsetup"}, "luks": {"cryptsetup"}}[a.Kind]...)
		}
	}

	if slices.ContainsFunc(FindBootConflicts(f, d, ""), func(conflict BootConflict) bool { return conflict.Label != "" }) {
		needs = append(needs, "sgdisk")
	}
	var missing []string
	for _, name := range needs {
		if slices.Contains(f.MissingTools, name) && !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}

	if len(missing) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "the rescue system of server %s lacks %s%s", in.Server.Name, strings.Join(missing, ", "), in.omitInPreview(": nothing was changed")).
		WithCause(fleet.Cause{Code: fleet.CodeTools}).
		WithHint("log in to it (%s) and install the missing tools: apt-get install %s; then %s", fleet.Command("server ssh", in.Server.Ref()), strings.Join(debianPackages(missing), " "), in.retryAdvice())
}

// omitInPreview returns text for a real install, and "" for a preview, where "nothing was done" goes without saying.
func (in *Input) omitInPreview(text string) string {
	if in.RetryHint == "" {
		return ""
	}
	return text
}

// retryAdvice tells the user how to have the machine inspected again.
func (in *Input) retryAdvice() fleet.Advice {
	switch {
	case in.RetryHint != "":
		return fleet.Advicef("%s", in.RetryHint)
	case in.Server.Provider == fleet.Manual:
		return fleet.Advicef("check it first: %s", fleet.Command("server probe", in.Server.Ref()))
	}
	return fleet.Advicef("check it first: %s", fleet.Command("server rescue", in.Server.Ref()))
}

// checkSectorSize rejects a disk whose sector size differs from the image's, because the partition table would be at the wrong offset.
func (in *Input) checkSectorSize(d fleet.Disk) error {
	if in.Image.SectorBytes == 0 || d.SectorBytes == 0 || d.SectorBytes == in.Image.SectorBytes {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "disk %s of server %s has %d-byte sectors, but its image is for %d: it would not boot%s", d.ID(), in.Server.Name, d.SectorBytes, in.Image.SectorBytes, in.omitInPreview(". Nothing was changed")).
		WithCause(fleet.Cause{Code: fleet.CodeImage, Disks: []fleet.Disk{d}}).
		WithHint("use a schematic for such disks (%s), or let Talos install itself: %s",
			fleet.Command("schematic create", fleet.NamePlaceholder, "--sector-size", strconv.Itoa(d.SectorBytes)), fleet.Command("server install", in.Server.Ref(), "--boot", "kexec"))
}

// debianPackages returns the Debian packages that provide the programs.
func debianPackages(programs []string) []string {
	var all []string
	for _, name := range programs {
		p := name
		switch name {
		case "flock", "setsid", "lsblk", "wipefs", "blockdev":
			p = "util-linux"
		case "sfdisk":
			p = "fdisk"
		case "umount":
			p = "mount"
		case "cmp":
			p = "diffutils"
		case "xz":
			p = "xz-utils"
		case "sgdisk":
			p = "gdisk"
		case "cryptsetup":
			p = "cryptsetup-bin"
		}
		if !slices.Contains(all, p) {
			all = append(all, p)
		}
	}

	return all
}

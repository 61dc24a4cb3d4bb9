package verdict

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// refusals returns the reasons why an install on d would stop halfway or fail to boot.
func (i *Input) refusals(d fleet.Disk) []error {
	if i.Maintenance { // Talos handles all of this itself
		return nil
	}
	var all []error
	for _, err := range []error{i.checkDiskResponds(d), i.checkTools(d), i.checkSectorSize(d)} {
		if err != nil {
			all = append(all, err)
		}
	}
	return all
}

func (i *Input) checkDiskResponds(d fleet.Disk) error {
	if !d.Unresponsive {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "disk %s of server %s does not answer", AnswerName(d), i.Server.Name).
		WithCause(fleet.Cause{Code: fleet.CodeDiskFailing, Disks: []fleet.Disk{d}}).
		WithHint("ask Hetzner to exchange it, or install on another one: %s", fleet.Command("server assign", i.Server.Name, "--disk", "WWID"))
}

// checkTools rejects up front an install that would stop halfway for lack of a program. Facts from before tools were recorded pass.
func (i *Input) checkTools(d fleet.Disk) error {
	f := i.Server.Facts
	needs := []string{"curl", "flock", "setsid", "lsblk", "wipefs", "blockdev", "sfdisk", "mount", "umount", "cmp"}
	file, _, _ := strings.Cut(i.Image.File, "?")
	if packer, ok := map[string]string{".zst": "zstd", ".xz": "xz", ".gz": "gzip"}[path.Ext(file)]; ok {
		needs = append(needs, packer)
	}

	if i.Image.Kexec {
		needs = append(needs, "kexec")
	}
	for _, a := range f.ArraysOn(d) {
		if a.Active {
			needs = append(needs, map[string][]string{"md": {"mdadm"}, "lvm": {"dmsetup"}, "ceph": {"dmsetup"}, "luks": {"cryptsetup"}}[a.Kind]...)
		}
	}

	if slices.ContainsFunc(FindBootConflicts(f, d, ""), func(r BootConflict) bool { return r.Label != "" }) {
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
	return fleet.Errorf(fleet.Refused, "the rescue system of server %s lacks %s%s", i.Server.Name, strings.Join(missing, ", "), i.ifInstalling(": nothing was done")).
		WithCause(fleet.Cause{Code: fleet.CodeTools}).
		WithHint("log in to it (%s) and install the missing programs: apt-get install %s; then %s", fleet.Command("server ssh", i.Server.Name), strings.Join(debianPackages(missing), " "), i.retryAdvice())
}

// ifInstalling returns text for a real install, and "" for a preview, where "nothing was done" goes without saying.
func (i *Input) ifInstalling(text string) string {
	if i.RetryHint == "" {
		return ""
	}
	return text
}

// retryAdvice tells the user how to have the machine inspected again.
func (i *Input) retryAdvice() fleet.Advice {
	switch {
	case i.RetryHint != "":
		return fleet.Advicef("%s", i.RetryHint)
	case i.Server.Provider == fleet.Manual:
		return fleet.Advicef("check it first: %s", fleet.Command("server probe", i.Server.Name))
	}
	return fleet.Advicef("check it first: %s", fleet.Command("server rescue", i.Server.Name))
}

// checkSectorSize rejects a disk whose sector size differs from the image's, because the partition table would be at the wrong offset.
func (i *Input) checkSectorSize(d fleet.Disk) error {
	if i.Image.SectorBytes == 0 || d.SectorBytes == 0 || d.SectorBytes == i.Image.SectorBytes {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "disk %s of server %s has sectors of %d bytes, and its image is for %d: it would not boot%s", d.ID(), i.Server.Name, d.SectorBytes, i.Image.SectorBytes, i.ifInstalling(". Nothing was done")).
		WithCause(fleet.Cause{Code: fleet.CodeImage, Disks: []fleet.Disk{d}}).
		WithHint("use a schematic for such disks (%s), or let Talos install itself: %s",
			fleet.Command("schematic create", fleet.NamePlaceholder, "--sector-size", strconv.Itoa(d.SectorBytes)), fleet.Command("server install", i.Server.Name, "--boot", "kexec"))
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

package verdict

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// refusals are why an install on a disk would stop half way, or boot nothing.
func (c *Case) refusals(d fleet.Disk) []error {
	if c.Maintenance { // Talos sees to all of it itself
		return nil
	}
	var all []error
	for _, err := range []error{c.silent(d), c.missingTools(d), c.otherSectors(d)} {
		if err != nil {
			all = append(all, err)
		}
	}
	return all
}

// silent refuses a disk that fails.
func (c *Case) silent(d fleet.Disk) error {
	if !d.Unresponsive {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "disk %s of server %s does not answer", AnswerName(d), c.Server.Name).
		WithCause(fleet.Cause{Code: fleet.CodeDiskFailing, Disks: []fleet.Disk{d}}).
		WithHint("ask Hetzner to exchange it, or install on another one: %s", fleet.Command("server assign", c.Server.Name, "--disk", "WWID"))
}

// missingTools refuses, before anything is done, an install that would stop half way for want of a program. Facts of
// before it was asked for programs are not held against a machine.
func (c *Case) missingTools(d fleet.Disk) error {
	f := c.Server.Facts
	needs := []string{"curl", "flock", "setsid", "lsblk", "wipefs", "blockdev", "sfdisk", "mount", "umount", "cmp"}
	file, _, _ := strings.Cut(c.Image.File, "?")
	if packer, ok := map[string]string{".zst": "zstd", ".xz": "xz", ".gz": "gzip"}[path.Ext(file)]; ok {
		needs = append(needs, packer)
	}

	if c.Image.Kexec {
		needs = append(needs, "kexec")
	}
	for _, a := range f.ArraysOn(d) {
		if a.Active {
			needs = append(needs, map[string][]string{"md": {"mdadm"}, "lvm": {"dmsetup"}, "ceph": {"dmsetup"}, "luks": {"cryptsetup"}}[a.Kind]...)
		}
	}

	if slices.ContainsFunc(Rivals(f, d, ""), func(r Rival) bool { return r.Label != "" }) {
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
	return fleet.Errorf(fleet.Refused, "the rescue system of server %s lacks %s%s", c.Server.Name, strings.Join(missing, ", "), c.undone(": nothing was done")).
		WithCause(fleet.Cause{Code: fleet.CodeTools}).
		WithHint("log in to it (%s) and install the missing programs: apt-get install %s; then %s", fleet.Command("server ssh", c.Server.Name), strings.Join(packages(missing), " "), c.again())
}

// undone is that of an install that stops: who only asks what one would do knows that nothing is done.
func (c *Case) undone(words string) string {
	if c.Again == "" {
		return ""
	}
	return words
}

// again is what has a machine looked at once more.
func (c *Case) again() fleet.Advice {
	switch {
	case c.Again != "":
		return fleet.Advicef("%s", c.Again)
	case c.Server.Provider == fleet.Manual:
		return fleet.Advicef("check it first: %s", fleet.Command("server probe", c.Server.Name))
	}
	return fleet.Advicef("check it first: %s", fleet.Command("server rescue", c.Server.Name))
}

// otherSectors refuses a disk with other sectors than an image was made for: its partition table would not be found where
// it is written.
func (c *Case) otherSectors(d fleet.Disk) error {
	if c.Image.Sector == 0 || d.SectorBytes == 0 || d.SectorBytes == c.Image.Sector {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "disk %s of server %s has sectors of %d bytes, and its image is for %d: it would not boot%s", d.ID(), c.Server.Name, d.SectorBytes, c.Image.Sector, c.undone(". Nothing was done")).
		WithCause(fleet.Cause{Code: fleet.CodeImage, Disks: []fleet.Disk{d}}).
		WithHint("use a schematic for such disks (%s), or let Talos install itself: %s",
			fleet.Command("schematic create", fleet.NamePlaceholder, "--sector-size", strconv.Itoa(d.SectorBytes)), fleet.Command("server install", c.Server.Name, "--boot", "kexec"))
}

// packages are those of Debian that have the programs.
func packages(programs []string) []string {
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

package fleet

import "strings"

const diskByIDDir = "/dev/disk/by-id/"

// ResolveDiskID converts a disk name that a user typed to the disk's ID. It accepts a WWID in any case, a bare serial number, or
// a link in /dev/disk/by-id, which udev builds from either (60-persistent-storage.rules). A name that matches no known disk is
// returned unchanged.
func (f *Facts) ResolveDiskID(name string) string {
	link, isLink := strings.CutPrefix(name, diskByIDDir)
	wwid := strings.TrimPrefix(link, "nvme-")
	if wwn, ok := strings.CutPrefix(link, "wwn-"); ok {
		wwid = TalosWWID(wwn)
	}

	serial := strings.TrimPrefix(link, "serial:")
	var found []string
	for _, d := range f.Disks {
		switch {
		case d.WWID != "" && strings.EqualFold(d.WWID, wwid):
			return d.WWID
		case d.Serial == "":
		case strings.EqualFold(d.Serial, serial), isLink && strings.Contains("_"+link+"_", "_"+strings.ReplaceAll(d.Serial, " ", "_")+"_"):
			found = append(found, "serial:"+d.Serial)
		}
	}

	if len(found) == 1 {
		return found[0]
	}
	if isLink && (strings.HasPrefix(wwid, "eui.") || strings.HasPrefix(wwid, "naa.")) {
		return wwid // the server's disks may not have been read yet
	}
	return name
}

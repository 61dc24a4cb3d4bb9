package fleet

import (
	"slices"
	"strings"
)

// SerialLink returns the udev link that names a SCSI, SATA or USB disk by its serial number, or "". It ignores the links from
// additional udev rules, which Talos lacks.
func SerialLink(links []string) string {
	for _, link := range slices.Sorted(slices.Values(links)) {
		for _, bus := range []string{"scsi-0", "ata-", "usb-"} {
			if strings.HasPrefix(link, diskByIDDir+bus) {
				return link
			}
		}
	}
	return ""
}

// DiskSelector returns a WWID or a path in /dev for a disk that Talos cannot find by id, and "" for any other disk. Talos reads
// serial numbers from sysfs, where the sd driver publishes none. That affects all virtio-scsi disks, as in Hetzner Cloud.
func (f *Facts) DiskSelector(id string) string {
	d, found := f.Disk(id)
	if !found || id == d.WWID || !strings.HasPrefix(d.Name, "sd") {
		return ""
	}
	sharesWWID := func(other Disk) bool { return other.Name != d.Name && other.WWID == d.WWID }
	switch {
	case d.WWID != "" && !slices.ContainsFunc(f.Disks, sharesWWID):
		return d.WWID
	case d.Link != "":
		return d.Link
	}
	return "/dev/" + d.Name
}

// InstallSelector returns what replaces InstallDisk in the server's machine config, or "". The selector of an install stays
// until the next one, so that neither new facts nor a new release change a node's config.
func (s *Server) InstallSelector() string {
	id := s.InstallDisk()
	if !s.IsNode() && s.Facts.At.After(s.Installed.At) {
		return s.Facts.DiskSelector(id)
	}
	if id == "serial:"+s.Installed.Serial {
		return s.Installed.Selector
	}
	return ""
}

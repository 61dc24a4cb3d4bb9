package fleet

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// ChooseDisk returns the disk to install on. wanted is a WWID in Talos' notation, "serial:…" or "rule:…"; if it is empty,
// exactly one disk must be large enough. The error is Refused, and lists the disks, if no disk or several disks match.
func ChooseDisk(server, wanted string, disks []Disk) (Disk, error) {
	if wanted == "" {
		return chooseOnlyDisk(server, disks)
	}
	if strings.HasPrefix(wanted, DiskRulePrefix) {
		return chooseDiskByRule(server, wanted, disks)
	}

	found := lists.Filter(disks, func(d Disk) bool { return d.MatchesID(wanted) })

	switch {
	case len(found) == 0:
		return Disk{}, Errorf(Refused, "server %s has no disk %s", server, wanted).
			WithCause(Cause{Code: CodeNoDisk, Disks: disks}).
			WithHint("its disks are %s; assign one of them: %s", DescribeDisks(disks), Command("server assign", server, "--disk", "WWID"))
	case len(found) > 1:
		return Disk{}, Errorf(Refused, "server %s has %d disks with the same name %s", server, len(found), wanted).
			WithCause(Cause{Code: CodeNoDisk, Disks: disks}).
			WithHint("its disks are %s; choose another one, or ask Hetzner to replace one of these", DescribeDisks(disks))
	case found[0].SizeBytes < MinDiskBytes:
		return Disk{}, Errorf(Refused, "disk %s of server %s is smaller than 10 GB", wanted, server).
			WithCause(Cause{Code: CodeNoDisk, Disks: disks}).WithHint("its disks are %s", DescribeDisks(disks))
	}

	return found[0], nil
}

// chooseDiskByRule applies a disk rule and checks that the chosen disk's ID is unique, because the ID identifies the disk from then on.
func chooseDiskByRule(server, rule string, disks []Disk) (Disk, error) {
	r, err := ParseDiskRule(rule)
	if err != nil {
		return Disk{}, err
	}
	d, err := r.Choose(server, disks)
	if err != nil || d.ID() == "" {
		return d, err
	}
	return ChooseDisk(server, d.ID(), disks)
}

func chooseOnlyDisk(server string, disks []Disk) (Disk, error) {
	fit := lists.Filter(disks, func(d Disk) bool { return d.SizeBytes >= MinDiskBytes })
	switch {
	case len(fit) == 1:
		return fit[0], nil
	case len(fit) == 0:
		return Disk{}, Errorf(Refused, "server %s has no disk of 10 GB or more", server).
			WithCause(Cause{Code: CodeNoDisk, Disks: disks}).WithHint("its disks are %s", DescribeDisks(disks))
	}
	return Disk{}, Errorf(Refused, "server %s has %d disks and none was selected", server, len(fit)).
		WithCause(Cause{Code: CodeNoDisk, Disks: disks}).
		WithHint("assign one by its WWID: %s; its disks are %s", Command("server assign", server, "--disk", "WWID"), DescribeDisks(disks))
}

package verdict

import (
	"cmp"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A new Cloud server carries the system that it was ordered with. That holds no user data, and is overwritten without asking if
// all of this is true: the provider reports that the last image was a stock image and not a snapshot; the disk has only what
// such images have; and the system's logs and files reach back to its first boot and show no workload and no login (facts.sh).

// unusedStockSystemName returns the name of the provider's stock system on d, if that is certainly unused and the disk's only
// content. Otherwise it returns "".
func unusedStockSystemName(f fleet.Facts, d fleet.Disk) string {
	s := findSoleOS(f, d)
	if s == nil || s.SignOfUse != "" || f.Image == "" {
		return ""
	}
	return s.Name
}

// stockSystemConfirmReason explains why a system that looks like a stock image still needs confirmation. It returns "" if d has no such system.
func stockSystemConfirmReason(f fleet.Facts, d fleet.Disk) string {
	s := findSoleOS(f, d)
	if s == nil {
		return ""
	}
	return fmt.Sprintf("disk %s has %s, but %s", DiskAnswerName(d), s.Name, cmp.Or(s.SignOfUse, "its provider does not report it as a stock image"))
}

// findSoleOS returns the operating system on a disk that is laid out like a stock image, or nil.
func findSoleOS(f fleet.Facts, d fleet.Disk) (found *fleet.InstalledOS) {
	if d.Talos != nil || len(f.ArraysOn(d)) > 0 {
		return nil
	}
	for _, p := range d.Partitions {
		switch {
		case p.System != nil && p.System.Name != "" && found == nil:
			found = p.System
		case p.IsEFI(), p.Type == fleet.PartitionTypeBIOS && p.FSType == "":
		default:
			return nil
		}
	}
	return found
}

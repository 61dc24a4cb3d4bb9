package verdict

import (
	"cmp"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A new Cloud server carries the system that it was ordered with. That is nobody's data, and lost without a question, if all
// of this is so: the provider says that the last image it put there is its own, not somebody's snapshot; the disk has what
// such images have, and nothing else; and the system's own logs and files reach back to its first boot and show that nobody
// gave it anything to do, or ever logged in (facts.sh).

// provided is the name of the provider's system on a disk that nobody has worked with; "" if that is not certainly all of
// it.
func provided(f fleet.Facts, d fleet.Disk) string {
	s := system(f, d)
	if s == nil || s.SignOfUse != "" || f.Image == "" {
		return ""
	}
	return s.Name
}

// touched says why a system that may be the provider's is asked about; "" if there is none such.
func touched(f fleet.Facts, d fleet.Disk) string {
	s := system(f, d)
	if s == nil {
		return ""
	}
	return fmt.Sprintf("disk %s has %s, but %s", AnswerName(d), s.Name, cmp.Or(s.SignOfUse, "its provider does not say that this is an image of its own"))
}

// system is what stands on a disk that has no more than one of the provider's images puts there.
func system(f fleet.Facts, d fleet.Disk) (found *fleet.InstalledOS) {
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

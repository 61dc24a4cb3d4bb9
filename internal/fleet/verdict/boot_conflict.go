package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// BootConflict is a partition on another disk that would be booted, or used by Talos, instead of the install disk.
type BootConflict struct {
	Disk          string `json:"disk,omitempty"`   // fleet.Disk.ID
	Serial        string `json:"serial,omitempty"` // the disk's name for display: its serial number, if it has one
	PartitionUUID string `json:"part"`
	// Label is the label of an earlier Talos' partition, which the new Talos would take for its own. It is "" for an EFI system
	// partition with boot loaders.
	Label      string `json:"label,omitempty"`
	Unreadable bool   `json:"unreadable,omitempty"` // its file system could not be mounted
	Text       string `json:"text"`                 // for display
}

// isOn reports whether the conflict is on d. It compares partitions too, because not every disk has an ID.
func (c BootConflict) isOn(d fleet.Disk) bool {
	if c.PartitionUUID == "" && len(d.Partitions) == 0 {
		return d.ID() == c.Disk
	}
	return d.ID() == c.Disk && slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.UUID == c.PartitionUUID })
}

// conflictingLabels are the partitions that Talos looks for by label on every disk of a machine. Source: talos
// internal/app/machined/pkg/controllers/block (system_disk.go, volumeconfig/system_volumes.go).
var conflictingLabels = []string{"META", "STATE", "EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG"}

// FindBootConflicts lists what on the other disks would take precedence over a Talos on chosen. keepWWID may name a disk whose
// volumes the new Talos should find; on it, only META and STATE conflict, because they make it a system disk.
func FindBootConflicts(f fleet.Facts, chosen fleet.Disk, keepWWID string) []BootConflict {
	var all []BootConflict
	for _, d := range f.Disks {
		if d.Name == chosen.Name {
			continue
		}
		if d.Talos != nil && len(d.Partitions) == 0 { // fleet.Server.CurrentFacts has no partitions for it
			all = append(all, BootConflict{Disk: d.ID(), Serial: cmp.Or(d.Serial, d.ID(), d.Name), Label: "META", Text: fmt.Sprintf("META and STATE on disk %s, of %s", cmp.Or(d.ID(), d.Name), d.Talos)})
		}
		for _, p := range d.Partitions {
			conflict := BootConflict{Disk: d.ID(), Serial: cmp.Or(d.Serial, d.ID(), d.Name), PartitionUUID: p.UUID}
			where := fmt.Sprintf("partition %d of disk %s", p.Number, cmp.Or(d.ID(), d.Name))
			switch {
			case f.Firmware == "uefi" && p.IsEFI() && (len(p.Loaders) > 0 || p.Unreadable && p.FSType != ""):
				conflict.Unreadable = p.Unreadable
				conflict.Text = fmt.Sprintf("boot loaders on %s (%s)", where, cmp.Or(strings.Join(p.Loaders, ", "), "which cannot be read"))
			case d.Talos != nil && slices.Contains(conflictingLabels, p.Label) && (keepWWID == "" || d.WWID != keepWWID || p.Label == "META" || p.Label == "STATE"):
				conflict.Label, conflict.Text = p.Label, fmt.Sprintf("%s on %s, of %s", p.Label, where, d.Talos)
			default:
				continue
			}
			all = append(all, conflict)
		}
	}

	return all
}

package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Rival is something on another disk than the one that is installed on, which would be booted, or used, in its place.
type Rival struct {
	Disk   string `json:"disk,omitempty"`   // fleet.Disk.ID
	Serial string `json:"serial,omitempty"` // what a person calls the disk
	Part   string `json:"part"`             // UUID of the partition
	// Label of a partition of an earlier Talos: the new one would take it for its own. "": an EFI system partition with
	// boot loaders.
	Label      string `json:"label,omitempty"`
	Unreadable bool   `json:"unreadable,omitempty"` // its file system could not be mounted
	Text       string `json:"text"`                 // for people
}

// on says whether a disk has the rival on it: not every disk has a name of its own.
func (r Rival) on(d fleet.Disk) bool {
	if r.Part == "" && len(d.Partitions) == 0 {
		return d.ID() == r.Disk
	}
	return d.ID() == r.Disk && slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.UUID == r.Part })
}

// rivalLabels are the partitions that Talos looks for by label on every disk of a machine. Source: talos
// internal/app/machined/pkg/controllers/block (system_disk.go, volumeconfig/system_volumes.go).
var rivalLabels = []string{"META", "STATE", "EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG"}

// Rivals lists what on the other disks would win over a Talos on the chosen one. keep is a disk (its WWID, "" for none)
// whose volumes the new Talos is meant to find: only its META and STATE, which make a system disk, are rivals.
func Rivals(f fleet.Facts, chosen fleet.Disk, keep string) []Rival {
	var all []Rival
	for _, d := range f.Disks {
		if d.Name == chosen.Name {
			continue
		}
		if d.Talos != nil && len(d.Partitions) == 0 { // fleet.Server.Today knows no more of it
			all = append(all, Rival{Disk: d.ID(), Serial: cmp.Or(d.Serial, d.ID(), d.Name), Label: "META", Text: fmt.Sprintf("META and STATE on disk %s, of %s", cmp.Or(d.ID(), d.Name), d.Talos)})
		}
		for _, p := range d.Partitions {
			r := Rival{Disk: d.ID(), Serial: cmp.Or(d.Serial, d.ID(), d.Name), Part: p.UUID}
			where := fmt.Sprintf("partition %d of disk %s", p.Number, cmp.Or(d.ID(), d.Name))
			switch {
			case f.Firmware == "uefi" && p.IsEFI() && (len(p.Loaders) > 0 || p.Unreadable && p.FSType != ""):
				r.Unreadable = p.Unreadable
				r.Text = fmt.Sprintf("boot loaders on %s (%s)", where, cmp.Or(strings.Join(p.Loaders, ", "), "which cannot be read"))
			case d.Talos != nil && slices.Contains(rivalLabels, p.Label) && (keep == "" || d.WWID != keep || p.Label == "META" || p.Label == "STATE"):
				r.Label, r.Text = p.Label, fmt.Sprintf("%s on %s, of %s", p.Label, where, d.Talos)
			default:
				continue
			}
			all = append(all, r)
		}
	}

	return all
}

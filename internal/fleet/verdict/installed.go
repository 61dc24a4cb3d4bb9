package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos in maintenance mode installs itself only if no disk has a META partition. Otherwise it uses the first such disk as it
// is, regardless of its config, and deletes nothing there. Resets leave META in place. Source: talos
// internal/app/machined/pkg/controllers/block/system_disk.go, and Installed in pkg/runtime/v1alpha1/v1alpha1_state.go.

// SystemDisk returns the disk that a Talos in maintenance mode considers itself installed on.
func SystemDisk(f fleet.Facts) (fleet.Disk, bool) {
	for _, d := range f.Disks {
		written := d.Talos != nil && len(d.Partitions) == 0 // written since the facts were read; see fleet.Server.CurrentFacts
		if written || slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.Label == "META" }) {
			return d, true
		}
	}
	return fleet.Disk{}, false
}

// decideInstalled returns the verdict for a Talos in maintenance mode that is already installed on a disk.
func (in *Input) decideInstalled(system fleet.Disk) (v Verdict) {
	s, name := in.Server, DiskAnswerName(system)
	s.Assignment.InstallDisk = cmp.Or(s.Assignment.InstallDisk, system.ID())
	if assigned, err := fleet.ChooseDisk(s.Ref(), s.Assignment.InstallDisk, s.Facts.Disks); err != nil || assigned.Name != system.Name {
		v.Refusals = []error{fleet.Errorf(fleet.Refused, "Talos in maintenance mode on server %s is installed on disk %s, and cannot install itself on another disk", s.Name, name).
			WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: []fleet.Disk{system}}).
			WithHint("use that disk: %s. Or boot the server's rescue system, which can install to any disk; then %s", fleet.Command("server assign", s.Ref(), "--disk", system.ID()), in.retryAdvice())}
		return v
	}
	if _, err := InstallDisk(s); err != nil {
		v.Refusals = []error{err}
		return v
	}

	v.Disk, v.AlreadyInstalled = system, true
	v.Summary = "Talos is already installed: nothing is deleted, and the node is upgraded if its version or schematic differs"
	var keptData []string
	for _, p := range system.Partitions {
		if (p.Label == "EPHEMERAL" || p.Label == "ETCD") && p.FSType != "" {
			keptData = append(keptData, "partition "+describePartition(p)+" is not emptied, and the node starts with its data")
		}
	}
	if len(keptData) == 0 {
		return v
	}

	v.Losses = []DiskLoss{{Name: name, Effects: keptData}}
	v.Summary += " (" + strings.Join(keptData, "; ") + ")"
	if in.Policy != fleet.WipeAll {
		title := fmt.Sprintf("Installing server %s on disk %s keeps the data of an earlier node", s.Name, fleet.DescribeDisks([]fleet.Disk{system}))
		v.ToConfirm, v.Question = v.Losses, diskListQuestion(title, s.Facts, "", v.Losses)
	}
	return v
}

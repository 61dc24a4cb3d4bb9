// Package verdict decides what an install of a server would find, lose or be refused for: which disk Talos goes to, what happens
// to the data there, what a person is asked, and what stands in the way. It is pure. The install and every preview of it use
// this package, so they cannot disagree.
//
//	the disk ──▶ refused? ──▶ what is lost ──▶ what the policy, an earlier install or a stock image allows ──▶ the question
package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Input is everything that a verdict depends on.
type Input struct {
	Server  fleet.Server     // with its latest facts
	Cluster string           // name of its cluster
	Policy  fleet.DiskPolicy // in effect for this install
	Image   Image
	// InMaintenanceMode is set if a Talos in maintenance mode answers. It installs itself, unless it is already installed.
	InMaintenanceMode bool
	// LastClusterID is Talos' own ID of the cluster of the server's last install, and ClusterID the same for this install.
	// Either is "" if unknown or irrelevant.
	LastClusterID, ClusterID string
	// WrittenDisk is the disk that an earlier attempt of this install wrote to, or nil.
	WrittenDisk *fleet.Disk
	RetryHint   string // what to do after a fix; "" in a preview, where the advice is to inspect the server again
}

// Image is what is known about the image that Talos is installed from.
type Image struct {
	File        string // URL, whose extension gives the compression; "" if unknown or unused
	SectorBytes int    // of the disks that it is built for; 0: unknown
	Kexec       bool   // the install must boot by kexec
}

// Verdict is the predicted outcome of an install.
type Verdict struct {
	Disk     fleet.Disk // the install disk; zero if it is refused or must be chosen
	Refusals []error    // empty if the install may proceed; each has a hint
	// Question asks a person to choose a disk (Question.IsDiskChoice) or to confirm the losses. Its Text is "" if there is no question.
	Question      fleet.Question
	BootConflicts []BootConflict // on other disks
	Losses        []DiskLoss     // every affected disk
	ToConfirm     []DiskLoss     // the losses that a person must confirm
	Notes         []string       // why a disk does not count as ours or as a stock image
	Summary       string         // one sentence about the disk; "" if it is refused
	// StockSystem names the provider's unused stock system on the chosen disk, or is "".
	StockSystem string
	// AlreadyInstalled is set if the Talos in maintenance mode is already installed on Disk, and stays there.
	AlreadyInstalled bool
}

// Decide returns the verdict for an install, from the server's facts as given.
func Decide(in Input) (v Verdict) {
	f := in.Server.Facts
	if system, ok := SystemDisk(f); ok && in.InMaintenanceMode {
		return in.decideInstalled(system)
	}
	disk, err := InstallDisk(in.Server)
	if err != nil {
		if question, ok := diskChoiceQuestion(in.Server, err); ok {
			v.Question, v.Summary = question, "no disk is selected: needs input"
			return v
		}
		v.Refusals = []error{explainNamelessDisks(in.Server, err)}
		return v
	}

	v.Disk, v.Refusals = disk, in.refusals(disk)
	v.BootConflicts = FindBootConflicts(f, disk, in.Server.Assignment.EphemeralWWID())
	v.StockSystem = unusedStockSystemName(f, disk)
	v.Losses = listLosses(f, disk, v.BootConflicts, allowNone)
	v.ToConfirm = listLosses(f, disk, v.BootConflicts, func(d fleet.Disk) bool {
		allowed, reason := in.mayOverwrite(d)
		if reason != "" && !slices.Contains(v.Notes, reason) {
			v.Notes = append(v.Notes, reason)
		}
		return allowed
	})

	if len(v.ToConfirm) > 0 {
		v.Question = overwriteQuestion(in.Server, disk, v.ToConfirm)
	}
	v.Summary = v.summarize(in.Policy)
	return v
}

// Predict returns the verdict for an install that has not started, from what is known now. The install will read the facts again.
func Predict(in Input) Verdict {
	in.Server.Facts = in.Server.CurrentFacts()
	for _, d := range in.Server.Facts.Disks {
		if d.Talos != nil && len(d.Partitions) == 0 { // written by the last install; see fleet.Server.CurrentFacts
			d.Talos.ClusterID = in.LastClusterID
		}
	}
	return Decide(in)
}

// InstallDisk returns the disk that an install of s would use. It rejects the disk meant for EPHEMERAL, which the assignment may
// name differently.
func InstallDisk(s fleet.Server) (fleet.Disk, error) {
	d, err := fleet.ChooseDisk(s.Ref(), s.Assignment.InstallDisk, s.Facts.Disks)
	if ephemeralWWID := s.Assignment.EphemeralWWID(); err == nil && ephemeralWWID != "" && d.WWID == ephemeralWWID {
		return fleet.Disk{}, fleet.Errorf(fleet.Refused, "disk %s of server %s is both the install disk and the disk for EPHEMERAL (wwid:%s)", DiskAnswerName(d), s.Name, ephemeralWWID).
			WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: []fleet.Disk{d}}).
			WithHint("install on another disk, or leave EPHEMERAL on the install disk: %s", fleet.Command("server assign", s.Ref(), "--ephemeral-disk", "''"))
	}
	return d, err
}

// mayOverwrite reports whether the contents of d may be overwritten or hidden without asking. If not, reason may explain why.
func (in *Input) mayOverwrite(d fleet.Disk) (ok bool, reason string) {
	f := in.Server.Facts
	switch {
	case in.Policy == fleet.WipeAll, unusedStockSystemName(f, d) != "":
		return true, ""
	case in.WrittenDisk != nil && d.ID() == in.WrittenDisk.ID() && d.SizeBytes == in.WrittenDisk.SizeBytes:
		only, reason := HoldsOnlyTalos(f, d, in.Cluster, in.ClusterID) // it may have been used since
		if !only && !d.IsBlank() {
			return false, fmt.Sprintf("disk %s was written by an earlier attempt, but %s", DiskAnswerName(d), reason)
		}
		return only, ""
	case in.Policy != fleet.WipeOurs:
		return false, stockSystemConfirmReason(f, d)
	}
	ours, reason := IsOurInstall(f, d, in.Server.Installed, in.LastClusterID)
	if !ours && !d.IsBlank() {
		return false, fmt.Sprintf("disk %s is not recognized as the manager's: %s", DiskAnswerName(d), reason)
	}
	return ours, ""
}

func allowNone(fleet.Disk) bool { return false }

// summarize describes what happens to the chosen disk.
func (v *Verdict) summarize(policy fleet.DiskPolicy) string {
	text := "the disk is blank: nothing is lost"
	switch {
	case len(v.ToConfirm) > 0:
		text = fmt.Sprintf("the policy %s does not allow this: needs confirmation", policy)
	case v.StockSystem != "" && policy != fleet.WipeAll:
		text = fmt.Sprintf("it contains only the provider's stock %s: it is overwritten without confirmation", v.StockSystem)
	case len(v.Losses) > 0:
		text = fmt.Sprintf("the policy %s allows this: it is overwritten without confirmation", policy)
	case v.Disk.Stale:
		text = "the disk was blank before the last install, which did not write to it: nothing is lost unless it was used since"
	}
	if len(v.Notes) > 0 {
		text += " (" + strings.Join(v.Notes, "; ") + ")"
	}
	return text
}

// DiskNames returns the names by which an answer refers to these disks.
func DiskNames(losses []DiskLoss) []string {
	var names []string
	for _, l := range losses {
		names = append(names, l.Name)
	}
	return names
}

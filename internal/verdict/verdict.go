// Package verdict decides what an install of a server would find, lose or be refused for: which disk Talos goes to, what
// becomes of what is there, what a person is asked, and what stands in the way. It is pure. The install itself asks it,
// and so does everybody who says beforehand what an install would do: they cannot differ.
//
//	the disk ──▶ refused? ──▶ what is lost ──▶ what the policy, an earlier install or the provider answers for ──▶ the question
package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Case is all that a verdict is made of.
type Case struct {
	Server  fleet.Server     // with what it said of itself last
	Cluster string           // name of its cluster
	Policy  fleet.DiskPolicy // that the install goes by
	Image   Image
	// Maintenance says that a Talos in maintenance mode answers: it installs itself, unless it is installed already.
	Maintenance bool
	// LastID is what Talos itself calls the cluster of the server's last install, OwnID the one of this; "" if that is not
	// known, or does not matter.
	LastID, OwnID string
	// Written is the disk that an earlier attempt of this install wrote to; nil: none was.
	Written *fleet.Disk
	Again   string // what to do once something was mended, for hints; "": have the server looked at
}

// Image is what is known of what Talos is installed from.
type Image struct {
	File   string // its address, which says how it is packed; "" if it is not known, or none is written
	Sector int    // bytes, of the disks that it is for; 0: unknown
	Kexec  bool   // Talos' kernel is to be started, whatever comes
}

// Verdict is what an install comes to.
type Verdict struct {
	Disk     fleet.Disk // that Talos goes to; zero if that is refused, or asked for
	Refusals []error    // none: it may go on. Each has a next step
	// Question is what a person is asked: on which disk (Question.Choice), or whether the losses may be. Its Text is "" if
	// nothing is asked.
	Question fleet.Question
	Rivals   []Rival  // on other disks
	Losses   []Loss   // of every disk that changes, with or without a question
	Asked    []Loss   // those that a person is asked about
	Notes    []string // why a disk is not taken for what it may look like
	Text     string   // one sentence of the disk; "" if it is refused
	// Provided is the system of the provider's own image on the chosen disk, if nobody has worked with it; "" if there is
	// none.
	Provided string
	// Installed says that the Talos in maintenance mode is installed on Disk already, and stays there.
	Installed bool
}

// Of decides a case.
func Of(c Case) (v Verdict) {
	f := c.Server.Facts
	if system, ok := SystemDisk(f); ok && c.Maintenance {
		return c.ofInstalled(system)
	}
	disk, err := InstallDisk(c.Server)
	if err != nil {
		var ok bool
		if v.Question, ok = diskQuestion(c.Server, err); ok {
			v.Text = "no disk is chosen: it asks"
			return v
		}
		v.Refusals = []error{err}
		return v
	}

	v.Disk, v.Refusals = disk, c.refusals(disk)
	v.Rivals = Rivals(f, disk, c.Server.Assignment.EphemeralWWID())
	v.Provided = provided(f, disk)
	v.Losses = losses(f, disk, v.Rivals, never)
	v.Asked = losses(f, disk, v.Rivals, func(d fleet.Disk) bool {
		may, why := c.may(d)
		if why != "" && !slices.Contains(v.Notes, why) {
			v.Notes = append(v.Notes, why)
		}
		return may
	})

	if len(v.Asked) > 0 {
		v.Question = overwriteQuestion(c.Server, disk, v.Asked)
	}
	v.Text = v.sentence(c.Policy)
	return v
}

// Foresee decides the case of an install that is not begun: by what is known today, which the install will read anew.
func Foresee(c Case) Verdict {
	c.Server.Facts = c.Server.CurrentFacts()
	for _, d := range c.Server.Facts.Disks {
		if d.Talos != nil && len(d.Partitions) == 0 { // what was written, see fleet.Server.Today
			d.Talos.ClusterID = c.LastID
		}
	}
	return Of(c)
}

// InstallDisk is the disk that an install of the server takes. It may be called otherwise than the one that is meant for
// EPHEMERAL, and be the same.
func InstallDisk(s fleet.Server) (fleet.Disk, error) {
	d, err := fleet.ChooseDisk(s.Name, s.Assignment.InstallDisk, s.Facts.Disks)
	if keep := s.Assignment.EphemeralWWID(); err == nil && keep != "" && d.WWID == keep {
		return fleet.Disk{}, fleet.Errorf(fleet.Refused, "disk %s of server %s is the one to install on, and is meant for EPHEMERAL, too (wwid:%s)", AnswerName(d), s.Name, keep).
			WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: []fleet.Disk{d}}).
			WithHint("install on another disk, or leave EPHEMERAL on the install disk: %s", fleet.Command("server assign", s.Name, "--ephemeral-disk", "''"))
	}
	return d, err
}

// may says whether what is on a disk may be overwritten, or hidden, without a question; if not, perhaps why not.
func (c *Case) may(d fleet.Disk) (may bool, why string) {
	f := c.Server.Facts
	switch {
	case c.Policy == fleet.WipeAll, provided(f, d) != "":
		return true, ""
	case c.Written != nil && d.ID() == c.Written.ID() && d.SizeBytes == c.Written.SizeBytes:
		only, why := OnlyTalos(f, d, c.Cluster, c.OwnID) // somebody may have used it since
		if !only && !d.IsBlank() {
			return false, fmt.Sprintf("disk %s was written by an earlier attempt, but %s", AnswerName(d), why)
		}
		return only, ""
	case c.Policy != fleet.WipeOurs:
		return false, touched(f, d)
	}
	ours, why := Recognise(f, d, c.Server.Installed, c.LastID)
	if !ours && !d.IsBlank() {
		return false, fmt.Sprintf("disk %s is not taken for ours: %s", AnswerName(d), why)
	}
	return ours, ""
}

func never(fleet.Disk) bool { return false }

// sentence says what becomes of the chosen disk.
func (v *Verdict) sentence(policy fleet.DiskPolicy) string {
	text := "the disk is blank: nothing is lost"
	switch {
	case len(v.Asked) > 0:
		text = fmt.Sprintf("the policy %s does not allow this: it asks", policy)
	case v.Provided != "" && policy != fleet.WipeAll:
		text = fmt.Sprintf("only %s is on it, as its provider put it there: it is overwritten without a question", v.Provided)
	case len(v.Losses) > 0:
		text = fmt.Sprintf("the policy %s allows this: it is overwritten without a question", policy)
	case v.Disk.Stale:
		text = "the disk was blank before the last install, which did not write to it: nothing is lost unless it was used since"
	}
	if len(v.Notes) > 0 {
		text += " (" + strings.Join(v.Notes, "; ") + ")"
	}
	return text
}

// Names are what an answer calls these disks by.
func Names(all []Loss) []string {
	var names []string
	for _, l := range all {
		names = append(names, l.Name)
	}
	return names
}

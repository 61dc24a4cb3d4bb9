package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// overwriteQuestion asks to confirm the losses. The answer must name every affected disk.
func overwriteQuestion(s fleet.Server, disk fleet.Disk, losses []DiskLoss) fleet.Question {
	effect := "hides what would boot from other disks"
	if slices.Contains(DiskNames(losses), DiskAnswerName(disk)) {
		effect = "overwrites what is on it"
	}
	title := fmt.Sprintf("Installing server %s on disk %s %s", s.Name, fleet.DescribeDisks([]fleet.Disk{disk}), effect)
	return diskListQuestion(title, s.Facts, DiskAnswerName(disk), losses)
}

// diskListQuestion lists what happens to some disks, and requires all their names as the answer. overwritten names the disk that
// loses everything, if any.
func diskListQuestion(title string, f fleet.Facts, overwritten string, losses []DiskLoss) fleet.Question {
	q := fleet.Question{Title: title, RequireAll: true}
	var b strings.Builder
	b.WriteString(q.Title + ":\n")
	for _, l := range losses {
		entry := fleet.QuestionDisk{Name: l.Name, Disk: diskByAnswerName(f, l.Name), LosesData: l.Name == overwritten, Effects: l.Effects}
		q.Disks, q.Answers = append(q.Disks, entry), append(q.Answers, l.Name)
		lost := ""
		if entry.LosesData {
			lost = " is not blank, everything on it will be lost"
		}
		fmt.Fprintf(&b, "disk %s%s: %s.\n", l.Name, lost, strings.Join(l.Effects, "; "))
	}
	q.Text = b.String() + "To continue, answer with " + q.ExampleAnswer()
	return q
}

func diskByAnswerName(f fleet.Facts, name string) fleet.Disk {
	for _, d := range f.Disks {
		if DiskAnswerName(d) == name {
			return d
		}
	}
	return fleet.Disk{}
}

// diskChoiceQuestion asks which disk to install on, if the records name none or a missing one. It shows what each choice would
// lose. ok is false if there is no candidate.
func diskChoiceQuestion(s fleet.Server, cause error) (q fleet.Question, ok bool) {
	q.Title = fmt.Sprintf("On which disk should Talos be installed? %s", fleet.AsSentence(cause.Error()))
	var b strings.Builder
	b.WriteString(q.Title + "\n")
	for _, d := range candidateDisks(s) {
		name := DiskAnswerName(d)
		entry := fleet.QuestionDisk{Name: name, Disk: d, LosesData: !d.IsBlank()}
		for _, l := range listLosses(s.Facts, d, nil, allowNone) {
			for _, line := range l.Effects {
				if l.Name != name {
					line = "on disk " + l.Name + ": " + line
				}
				entry.Effects = append(entry.Effects, line)
			}
		}
		q.Disks, q.Answers = append(q.Disks, entry), append(q.Answers, name)
		contents := "it is blank"
		if entry.LosesData {
			contents = "all of this is lost: " + strings.Join(entry.Effects, "; ")
		}
		fmt.Fprintf(&b, "%s: %s.\n", fleet.DescribeDisks([]fleet.Disk{d}), contents)
	}
	q.Text = b.String() + "Answer with " + strings.Join(q.Answers, " or ")

	return q, len(q.Disks) > 0
}

// candidateDisks lists the disks that are large enough for Talos and that a config can name.
func candidateDisks(s fleet.Server) (all []fleet.Disk) {
	for _, d := range s.Facts.Disks {
		ambiguous := slices.ContainsFunc(s.Facts.Disks, func(other fleet.Disk) bool {
			return other.Name != d.Name && (other.MatchesID(d.ID()) || DiskAnswerName(other) == DiskAnswerName(d))
		})
		if d.SizeBytes >= fleet.MinDiskBytes && d.ID() != "" && !ambiguous && (d.WWID == "" || d.WWID != s.Assignment.EphemeralWWID()) {
			all = append(all, d)
		}
	}
	return all
}

// explainNamelessDisks replaces the advice of err, which is to assign a disk, if no disk that is large enough can be named.
func explainNamelessDisks(s fleet.Server, err error) error {
	large := slices.DeleteFunc(slices.Clone(s.Facts.Disks), func(d fleet.Disk) bool { return d.SizeBytes < fleet.MinDiskBytes })
	if len(large) == 0 || slices.ContainsFunc(large, func(d fleet.Disk) bool { return d.ID() != "" }) {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%w, and no disk can be selected: none has a WWID or a serial number", err).
		WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: s.Facts.Disks}).
		WithHint("set a serial number on the virtual disk, or attach a disk that has one")
}

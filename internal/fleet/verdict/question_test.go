package verdict

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func twoDiskFacts() fleet.Facts {
	return fleet.Facts{
		Disks: []fleet.Disk{
			{
				Name: "nvme0n1", Serial: "S64G NX0T", WWID: "eui.01", SizeBytes: 512e9, Contents: []string{"gpt"},
				Partitions: []fleet.Partition{{Number: 1, Name: "nvme0n1p1", SizeBytes: 500e9, FSType: "linux_raid_member"}},
			},
			{Name: "nvme1n1", WWID: "eui.02", SizeBytes: 512e9, Contents: []string{"gpt"}, Partitions: []fleet.Partition{{Number: 1, Name: "nvme1n1p1", SizeBytes: 500e9}}},
		},
		Arrays: []fleet.Array{{Kind: "md", Name: "md0", Level: "raid1", Members: []string{"nvme0n1p1", "nvme1n1p1"}}},
	}
}

func TestAQuestionAboutDisksListsTheEffectsOnEach(t *testing.T) {
	f := twoDiskFacts()
	s := fleet.Server{Name: "db-1", Facts: f}
	q := overwriteQuestion(s, f.Disks[0], listLosses(f, f.Disks[0], nil, allowNone))
	if len(q.Disks) != 2 {
		t.Fatalf("%d disks in %q", len(q.Disks), q.Text)
	}
	own, other := q.Disks[0], q.Disks[1]
	if own.Name != "S64G NX0T" || own.Disk.Name != "nvme0n1" || !own.LosesData || len(own.Effects) != 2 {
		t.Errorf("the disk itself is %+v", own)
	}
	if want := []string{"RAID array md0 raid1 loses a member: it is degraded"}; other.Name != "eui.02" || other.LosesData || cmp.Diff(want, other.Effects) != "" {
		t.Errorf("the other disk is %+v", other)
	}
	if got, want := q.ExampleAnswer(), "S64G NX0T eui.02"; got != want {
		t.Errorf("the answer is %q, want %q", got, want)
	}
	for answer, want := range map[string]bool{"eui.02, S64G NX0T": true, "S64G NX0T eui.02": true, "S64G NX0T": false, "yes": false, "": false, "S64G NX0T eui.02 eui.03": false} {
		if (q.CheckAnswer(answer) == nil) != want {
			t.Errorf("answer %q: %v", answer, q.CheckAnswer(answer))
		}
	}
}

// Only disks that are large enough and that a config can name are offered, and none that is meant for data.
func TestAChoiceOfDisksOffersThoseThatCanBeInstalledOn(t *testing.T) {
	f := twoDiskFacts()
	f.Disks = append(
		f.Disks, fleet.Disk{Name: "sda", SizeBytes: 512e9}, fleet.Disk{Name: "sdb", Serial: "USB", SizeBytes: 4e9},
		fleet.Disk{Name: "sdc", WWID: "naa.9", Serial: "DATA", SizeBytes: 8e12}, fleet.Disk{Name: "sdd", Serial: "TWIN", SizeBytes: 1e12}, fleet.Disk{Name: "sde", Serial: "TWIN", SizeBytes: 1e12},
	)
	s := fleet.Server{Name: "db-1", Facts: f, Assignment: fleet.Assignment{EphemeralDisk: "wwid:naa.9"}}
	q, ok := diskChoiceQuestion(s, fleet.Errorf(fleet.Refused, "none was chosen"))
	if want := []string{"S64G NX0T", "eui.02"}; !ok || cmp.Diff(want, q.Answers) != "" || !q.IsDiskChoice() {
		t.Errorf("offered are %v", q.Answers)
	}
	if q.CheckAnswer("eui.02") != nil || q.CheckAnswer("S64G NX0T eui.02") == nil {
		t.Error("one disk is to be chosen, and not both")
	}
	if _, ok := diskChoiceQuestion(fleet.Server{}, fleet.Errorf(fleet.Refused, "no disk")); ok {
		t.Error("it asks although there is nothing to choose")
	}
}

func TestTheTitleOfAQuestionSaysWhatHappens(t *testing.T) {
	f := twoDiskFacts()
	s := fleet.Server{Name: "db-1", Facts: f}
	for disk, want := range map[string]string{"S64G NX0T": "overwrites what is on it", "eui.02": "hides what would boot from other disks"} {
		if q := overwriteQuestion(s, f.Disks[0], []DiskLoss{{Name: disk}}); !strings.HasSuffix(q.Title, want) {
			t.Errorf("a change of disk %s has the title %q", disk, q.Title)
		}
	}
}

func TestDisksWithoutANameAreNeitherOfferedNorRecommended(t *testing.T) {
	for _, assigned := range []string{"", "eui.01"} {
		s := fleet.Server{Name: "vm-1", Assignment: fleet.Assignment{InstallDisk: assigned}}
		s.Facts.Disks = []fleet.Disk{{Name: "vda", SizeBytes: 40e9}, {Name: "vdb", SizeBytes: 80e9}}
		v := Decide(Input{Server: s})
		if v.Question.Text != "" || len(v.Refusals) != 1 {
			t.Fatalf("it asks %q, and refuses with %v", v.Question.Text, v.Refusals)
		}
		if hint := fleet.HintOf(v.Refusals[0]); strings.Contains(hint, "--disk") || !strings.Contains(hint, "serial number") {
			t.Errorf("the hint of %q is %q", v.Refusals[0], hint)
		}
	}
}

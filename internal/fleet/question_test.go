package fleet_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A bulk answer is accepted only where no server loses data by it.
func TestABulkAnswerLosesNoData(t *testing.T) {
	disk := func(name string, gb int64, becomes ...string) fleet.QuestionDisk {
		return fleet.QuestionDisk{Name: name, Disk: fleet.Disk{Name: name, SizeBytes: gb * 1e9}, Effects: becomes}
	}
	full := func(name string, gb int64) fleet.QuestionDisk {
		d := disk(name, gb, "ext4")
		d.LosesData = true
		return d
	}
	for _, tc := range []struct {
		why         string
		all         bool
		disks       []fleet.QuestionDisk
		word, meant string
		shared      string
		refusal     fleet.Kind
	}{
		{why: "the smallest is blank", disks: []fleet.QuestionDisk{full("S1", 2000), disk("S2", 500)}, word: "smallest", meant: "S2", shared: "smallest"},
		{why: "of equal ones a blank one", disks: []fleet.QuestionDisk{full("S1", 500), disk("S2", 500), disk("S3", 500)}, word: " Smallest ", meant: "S2", shared: "smallest"},
		{why: "the smallest holds data, though another is blank", disks: []fleet.QuestionDisk{full("S1", 500), disk("S2", 2000)}, word: "smallest", refusal: fleet.Refused},
		{why: "an array loses the smallest", disks: []fleet.QuestionDisk{disk("S1", 500, "RAID array md0 loses a member"), disk("S2", 2000)}, word: "smallest", refusal: fleet.Refused},
		{why: "leftovers are hidden", all: true, disks: []fleet.QuestionDisk{disk("S1", 500, "boot loaders are hidden"), disk("S2", 500, "META is hidden")}, word: "hide", meant: "S1 S2", shared: "hide"},
		{why: "leftovers, and a disk that is lost", all: true, disks: []fleet.QuestionDisk{disk("S1", 500, "boot loaders are hidden"), full("S2", 500)}, word: "hide", refusal: fleet.Refused},
		{why: "the other question's word", disks: []fleet.QuestionDisk{disk("S1", 500)}, word: "hide", shared: "smallest", refusal: fleet.Invalid},
		{why: "a disk that is called so is meant itself", disks: []fleet.QuestionDisk{full("smallest", 2000), disk("S2", 500)}, word: "smallest", meant: "smallest", shared: "smallest"},
		{why: "a serial number stays what it is", disks: []fleet.QuestionDisk{full("S1", 500), disk("S2", 2000)}, word: "S1", meant: "S1"},
	} {
		q := fleet.Question{Text: "?", RequireAll: tc.all, Disks: tc.disks}
		for _, d := range tc.disks {
			q.Answers = append(q.Answers, d.Name)
		}
		meant, err := q.ResolveAnswer(tc.word)
		if tc.refusal == "" && (err != nil || meant != tc.meant) || tc.refusal != "" && fleet.KindOf(err) != tc.refusal {
			t.Errorf("%s: it means %q, %v", tc.why, meant, err)
		}
		if got := q.BulkAnswer(); got != tc.shared {
			t.Errorf("%s: shared is %q, want %q", tc.why, got, tc.shared)
		}
	}

	if _, err := (&fleet.Question{Text: "wipe it?", Answers: []string{"S1"}, RequireAll: true}).ResolveAnswer("hide"); err == nil {
		t.Error("a question that an earlier release asked, without facts, takes a word for all")
	}
}

func TestAWipedTalosHoldsNoData(t *testing.T) {
	system := []fleet.Partition{{Label: "EFI", FSType: "vfat"}, {Label: "META"}, {Label: "STATE", FSType: "xfs"}}
	for _, tc := range []struct {
		why   string
		talos *fleet.ExistingTalos
		more  fleet.Partition
		want  bool
	}{
		{"wiped", &fleet.ExistingTalos{}, fleet.Partition{Label: "EPHEMERAL"}, false},
		{"only STATE was wiped", &fleet.ExistingTalos{}, fleet.Partition{Label: "EPHEMERAL", FSType: "xfs"}, true},
		{"a user volume stayed", &fleet.ExistingTalos{}, fleet.Partition{Label: "u-db", FSType: "xfs"}, true},
		{"a member of an array", &fleet.ExistingTalos{}, fleet.Partition{Label: "BOOT", FSType: "linux_raid_member"}, true},
		{"a node", &fleet.ExistingTalos{Cluster: "prod"}, fleet.Partition{Label: "BIOS"}, true},
		{"encrypted", &fleet.ExistingTalos{Encrypted: true}, fleet.Partition{Label: "BIOS"}, true},
		{"another system", nil, fleet.Partition{Label: "BIOS"}, true},
	} {
		d := fleet.QuestionDisk{LosesData: true, Disk: fleet.Disk{Talos: tc.talos, Partitions: append([]fleet.Partition{tc.more}, system...)}}
		if got := d.HoldsData(); got != tc.want {
			t.Errorf("%s: holds data: %t", tc.why, got)
		}
	}
}

package node

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Some cheap or virtual disks share one serial number.
func TestADiskIsWipedOnlyIfItsNameIsUnique(t *testing.T) {
	t.Parallel()
	const same = "0123456789ABCDEF"
	all := []fleet.Disk{{Name: "sdb", Serial: same, SizeBytes: 4 << 40}, {Name: "sdc", Serial: same, SizeBytes: 1 << 40}, {Name: "sdd", Serial: "own"}}
	paths, err := resolveDisks(fleet.Server{Name: "db-1"}, []string{"serial:" + same}, all)
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "2 disks with the same name") {
		t.Errorf("it wipes %q, %v", paths, err)
	}
	if paths, err = resolveDisks(fleet.Server{Name: "db-1"}, []string{"serial:own"}, all); err != nil || len(paths) != 1 || paths[0] != "/dev/sdd" {
		t.Errorf("it wipes %q, %v", paths, err)
	}
}

func TestAWipeDeletesOnlyWhatWasNamed(t *testing.T) {
	t.Parallel()
	volumes := []talos.Volume{{Name: "EPHEMERAL", Disk: "/dev/sdb"}, {Name: "STATE", Disk: "/dev/sda"}, {Name: "u-data", Disk: "/dev/sdc", LockedToState: true}}
	others := []fleet.Disk{{Name: "sdb", Serial: "B", Partitions: []fleet.Partition{{Name: "sdb1", Label: "EPHEMERAL"}, {Name: "sdb2", Label: "ceph"}}}, {Name: "sdc"}}
	for _, tc := range []struct {
		why  string
		wipe talos.ResetOptions
		want string // in the error, or else in the question
	}{
		{"Talos wipes the disk of EPHEMERAL with its own", talos.ResetOptions{SystemDisk: true}, "as well as sdb2: to keep that partition, omit --whole-disk. To wipe it, specify its disk: --disks serial:B"},
		{"both disks are named", talos.ResetOptions{SystemDisk: true, Disks: []string{"/dev/sdb", "/dev/sdc"}}, "including itself: EPHEMERAL, STATE, u-data."},
		{"the key of a volume is on STATE", talos.ResetOptions{Volumes: []string{"EPHEMERAL", "STATE"}}, "server reset db-1 --volumes=EPHEMERAL,STATE,u-data"},
		{"a volume goes with its disk", talos.ResetOptions{Disks: []string{"/dev/sdc"}}, "Talos deletes u-data. It wipes the disks /dev/sdc. These volumes are kept: EPHEMERAL, STATE."},
	} {
		p := wipePlan{ResetOptions: tc.wipe, volumes: volumes, otherDisks: others}
		got := p.String()
		if err := p.check(operation.Request{Server: fleet.Server{Name: "db-1"}}); err != nil {
			got = err.Error() + ": " + fleet.HintOf(err)
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: %s", tc.why, got)
		}
	}

	l := encryptPlan{volumes: volumes, changes: []diff.EncryptionChange{{Volume: "STATE", RecreateReason: "it is not encrypted"}}}
	if err := (&Operations{}).checkEncryptPlan(t.Context(), operation.Request{}, l); err == nil || !strings.Contains(err.Error(), "it has the key of u-data") {
		t.Errorf("encrypting STATE anew deletes %q: %v", l.volumesToRecreate(), err)
	}
}

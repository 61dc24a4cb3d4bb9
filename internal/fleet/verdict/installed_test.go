package verdict

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAnInstalledTalosInMaintenanceModeStaysOnItsDisk(t *testing.T) {
	boot := []fleet.Partition{{Number: 1, Label: "EFI", FSType: "vfat"}, {Number: 2, Label: "META"}}
	for _, c := range []struct {
		why, named    string
		more          fleet.Partition
		asks, refusal string
	}{
		{why: "nothing is lost, and no disk has to be chosen", more: fleet.Partition{Number: 3, Label: "u-data", FSType: "xfs"}},
		{why: "an emptied partition", named: "eui.02", more: fleet.Partition{Number: 3, Label: "EPHEMERAL"}},
		{why: "old data would be used", more: fleet.Partition{Number: 3, Label: "EPHEMERAL", FSType: "xfs"}, asks: "the node starts with its data"},
		{why: "another disk was named", named: "eui.01", refusal: "is installed on disk eui.02, and cannot install itself"},
	} {
		f := twoDiskFacts()
		f.Arrays, f.Disks[1].Partitions = nil, append(boot[:2:2], c.more)
		v := Decide(Input{Server: fleet.Server{Name: "db-1", Facts: f, Assignment: fleet.Assignment{InstallDisk: c.named}}, Policy: fleet.CleanOnly, InMaintenanceMode: true})
		if c.refusal != "" {
			if len(v.Refusals) != 1 || !strings.Contains(v.Refusals[0].Error(), c.refusal) {
				t.Errorf("%s: refusals %v", c.why, v.Refusals)
			}
			continue
		}
		q := v.Question.Text
		if !v.AlreadyInstalled || v.Disk.WWID != "eui.02" || (q == "") != (c.asks == "") || !strings.Contains(q, c.asks) || strings.Contains(q, "lost") {
			t.Errorf("%s: disk %q, question %q, refusals %v", c.why, v.Disk.WWID, q, v.Refusals)
		}
	}
}
